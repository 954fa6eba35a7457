/**
 * The error classes of servers and supervisors. In OTP a failed call or start exits the caller, so `CallError` and
 * `StartError` carry an exit reason: a process that does not catch one exits with that reason.
 * The codes are explained in docs/reference/errors.md.
 */
import {
  addExplanation,
  ATOM_CHARACTERS_MAX,
  describeCopies,
  describeValue,
  errorFactory,
  explainReason,
  nameAtom,
  nameOf,
  renderError,
  textOf,
  type ErrorFactory,
  type ErrorFields,
  type Explained,
  type Explanation,
  type PlainError,
} from '../runtime/internal.ts';
import {
  Exit,
  isPid,
  isTagged,
  isTuple,
  ProcessExit,
  QuorateError,
  type Atom,
  type ErrorDetails,
  type Pid,
} from '../runtime/index.ts';
import {
  BAD_RETURN,
  BAD_RETURN_VALUE,
  BAD_START_SPEC,
  CHILD,
  FAILED_TO_START_CHILD,
  START_SPEC,
  SUPERVISOR_DATA,
  TOO_MANY_RESTARTS,
} from './atoms.ts';
import { OTP_ERRORS } from './error-messages.ts';

type Table = typeof OTP_ERRORS;

export const otpError: ErrorFactory<Table> = errorFactory(OTP_ERRORS);

export function renderOtpError<K extends keyof Table>(
  condition: K,
  fields: ErrorFields<Table, K>,
): PlainError<Table[K][0]> {
  return renderError(OTP_ERRORS, condition, fields);
}

/**
 * The reason why a call got no reply.
 *
 * - `noproc`: the server does not exist.
 * - `timeout`: no reply arrived in time.
 * - `noconnection`: the server's node is unreachable.
 * - `calling_self`: the process called itself.
 * - `exit`: the server exited before it replied.
 */
export type CallErrorCode = 'noproc' | 'timeout' | 'noconnection' | 'calling_self' | 'exit';

/**
 * A call got no reply. After `timeout`, `noconnection` and `exit`, the server may or may not have handled the request.
 *
 * Source: OTP 25, the exit reasons of `gen_server:call/3`.
 */
export class CallError extends ProcessExit {
  /** The error code. */
  override readonly code: CallErrorCode;
  /** The facts in the message, as fields. */
  readonly details: ErrorDetails;
  readonly #why: unknown;

  /** `reason` is the exit reason for the caller: `{Why, {gen_server, call, [Server, Request]}}`. @internal */
  constructor({ code, message, details }: PlainError<CallErrorCode>, why: unknown, reason: unknown, cause?: Error) {
    super(reason, message, cause);
    this.name = 'CallError';
    this.code = code;
    this.details = details;
    this.#why = why;
  }

  /**
   * The cause as a term, without the `{gen_server, call, ...}` wrapper: `noproc`, `timeout`, `{nodedown, Node}` or the
   * server's exit reason.
   */
  get why(): unknown {
    return this.#why;
  }
}

/**
 * The reason why a process did not start.
 *
 * - `already_started`: the name is taken.
 * - `ignore`: `init` returned `ignore`.
 * - `timeout`: `init` did not finish within `timeoutMs`.
 * - `start_failed`: `init` failed, or the process exited.
 */
export type StartErrorCode = 'already_started' | 'ignore' | 'timeout' | 'start_failed';

const ALREADY_STARTED: Atom = nameAtom('already_started');
const TIMEOUT: Atom = nameAtom('timeout');

/** A server or supervisor did not start. `reason` is the `Reason` of OTP's `{error, Reason}`, or the atom `ignore`. */
export class StartError extends ProcessExit {
  /** The error code. */
  override readonly code: StartErrorCode;
  /** The facts in the message, as fields. */
  readonly details: ErrorDetails;
  /** For `already_started`, the process that has the name. */
  declare readonly pid?: Pid;

  /** @internal */
  constructor(what: string, reason: unknown, ignored = false) {
    const { text, error } = explainReason(reason);
    const { code, message, details } = ignored
      ? renderOtpError('start_ignored', { server: what })
      : describeStartFailure(what, reason, text);
    super(reason, message, error);
    this.name = 'StartError';
    this.code = code;
    this.details = details;
    if (isTagged(reason, ALREADY_STARTED, 2) && isPid(reason[1])) this.pid = reason[1];
  }
}

function describeStartFailure(server: string, reason: unknown, why: string): PlainError<StartErrorCode> {
  if (isTagged(reason, ALREADY_STARTED, 2))
    return renderOtpError('start_name_taken', { server, pid: textOf(reason[1]) });
  return renderOtpError(reason === TIMEOUT ? 'start_timeout' : 'start_failed', { server, why });
}

/** A child spec (`bad_child_spec`) or a supervisor flag (`bad_supervisor_flags`) is invalid. */
export class ChildSpecError extends QuorateError {
  /** The name of the invalid field. */
  readonly field: string;
  /** The term that OTP would return for this error. */
  readonly reason: unknown;

  /** @internal */
  constructor({ code, message, details }: PlainError<'bad_child_spec' | 'bad_supervisor_flags'>, reason: unknown) {
    super(code, message, { details });
    this.name = 'ChildSpecError';
    this.field = String(details['field']);
    this.reason = reason;
  }
}

export type Refusal = 'request_refused' | 'not_a_supervisor' | 'needs_child_arguments' | 'needs_child_spec';

/**
 * A supervisor or registry refused a request. `code` is OTP's reason, such as `not_found`, `running`, `restarting` or
 * `already_present`. Any other reason has the code `start_failed`.
 */
export class SupervisorError extends QuorateError {
  readonly #reason: unknown;
  /** For `already_started` and `already_registered`, the existing process. */
  declare readonly pid?: Pid;

  /** @internal */
  constructor(code: string, condition: Refusal, operation: string, reason: unknown, pid?: Pid) {
    const { text, error } = explainReason(reason);
    const { message, details } =
      pid === undefined
        ? renderOtpError(condition, { operation, why: text })
        : renderOtpError(code === 'already_registered' ? code : 'already_running', { operation, pid: pid.toString() });
    super(code, message, { details, cause: error });
    this.name = 'SupervisorError';
    this.#reason = reason;
    if (pid !== undefined) this.pid = pid;
  }

  /** The `Reason` of OTP's `{error, Reason}`. */
  get reason(): unknown {
    return this.#reason;
  }
}

const DUPLICATE_CHILD = nameAtom('duplicate_child_name');
const UNKNOWN_FIELD = nameAtom('unknown_field');
const NEXT =
  'a result of Next (init: ok, ignore, fail; other callbacks: noreply, stop; handleCall also: reply, stopReply), ' +
  'whose optional last argument is { timeoutMs }, { continue } or { hibernate: true }';
/** Recognizes the exit reason `[Class, Callback, Message]` of a callback that a class does not implement. */
const CALLBACK = /^handle[A-Z]\w+$/;
/** Limits how many elements of a reason are shown, because the reason may come from another node. */
const PARTS_MAX = 4;
const CALLS: ReadonlySet<unknown> = new Set([nameAtom('gen_server'), nameAtom('gen_statem')]);

/** The valid values of each flag. OTP's reasons contain only the invalid value. */
const FLAG_HINTS: ReadonlyMap<string, string> = new Map([
  ['invalid_strategy', "use 'oneForOne'; a Supervisor also accepts 'oneForAll', 'restForOne' and 'simpleOneForOne'"],
  ['invalid_intensity', 'intensity must be an integer >= 0'],
  ['invalid_period', 'periodMs must be a number of milliseconds > 0'],
  ['invalid_auto_shutdown', "autoShutdown must be 'never', 'anySignificant' or 'allSignificant'"],
  ['invalid_max_children', 'maxChildren must be an integer >= 0, or Infinity'],
  ['invalid_extra_arguments', 'extraArguments must be an array'],
]);

const about = (what: string, why: Explained): Explained => ({ ...why, text: `${what}: ${why.text}` });

/**
 * Explains the exit reason of a server or supervisor by unwrapping OTP terms such as `{shutdown,
 * {failed_to_start_child, Id, Why}}` down to the original cause.
 */
const explainBehavior: Explanation = (reason, explain) => {
  if (reason === TOO_MANY_RESTARTS) return 'its children were restarted more often than its intensity allows';
  if (Array.isArray(reason) && reason.length === 3 && CALLBACK.test(textOf(reason[1])))
    return `${nameOf(reason[0])} has no ${textOf(reason[1])}, but received ${describeValue(reason[2])}`;
  if (isTagged(reason, FAILED_TO_START_CHILD, 3))
    return about(`child ${nameOf(reason[1])} did not start`, explain(reason[2]));
  if (!isTuple(reason) || reason.length !== 2) return undefined;
  const [first, second] = reason;
  if (first === BAD_RETURN_VALUE)
    return `a callback returned or threw ${describeValue(second)}; it must return ${NEXT}, or throw an Error${describeCopies()}`;
  if (first === Exit.shutdown && second instanceof Error) return explain(second);
  const refused = explainRefusedInit(first, second);
  if (refused !== undefined || !isTuple(second)) return refused;
  if (first === Exit.shutdown && second[0] === FAILED_TO_START_CHILD) return explain(second);
  if (second[0] === CHILD) return about(`child ${nameOf(second[2])} did not start`, explain(first));
  if (second.length === 3 && CALLS.has(second[0]) && Array.isArray(second[2]))
    return { ...about(`call of ${nameOf(second[2][0])} failed`, explain(first)), root: reason };
  return undefined;
};

addExplanation(explainBehavior);

/** Explains why a supervisor rejected the return value of its `init`. */
function explainRefusedInit(tag: unknown, why: unknown): string | undefined {
  if (tag === BAD_START_SPEC)
    return "a 'simpleOneForOne' supervisor must have exactly one child spec, which is its template";
  if (tag === BAD_RETURN && isTuple(why) && why.length === 3)
    return `a supervisor's argument, or the result of its init, must be { children: [...] }, not ${describeValue(why[2])}`;
  if (tag !== START_SPEC && tag !== SUPERVISOR_DATA) return undefined;
  if (isTagged(why, DUPLICATE_CHILD, 2)) return `there are two children with the id ${nameOf(why[1])}`;
  const what = tag === START_SPEC ? 'a child spec is invalid' : 'its flags are invalid';
  if (isTagged(why, UNKNOWN_FIELD, 2)) return `${what}: ${nameOf(why[1])}`;
  const [label, ...found] = isTuple(why) ? why.slice(0, PARTS_MAX) : [why];
  const text = [
    nameOf(label).slice(0, ATOM_CHARACTERS_MAX).replaceAll('_', ' '),
    ...found.map((part) => describeValue(part)),
  ].join(' ');
  if (tag === START_SPEC) return `${what}: ${text}; call Supervisor.checkChildSpecs(children) for details`;
  const hint = FLAG_HINTS.get(nameOf(label));
  return `${what}: ${text}${hint === undefined ? '' : `; ${hint}`}`;
}
