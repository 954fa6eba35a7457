/**
 * The error classes of servers and supervisors. In OTP a failed call or start exits the caller, so `CallError` and
 * `StartError` carry an exit reason: a process that does not catch one exits with that reason.
 * The codes are explained in docs/errors.md.
 */
import {
  errorFactory,
  QuorateError,
  renderError,
  type ErrorDetails,
  type ErrorFactory,
  type ErrorFields,
  type PlainError,
} from '../runtime/errors.ts';
import { OTP_ERRORS } from './error-messages.ts';
import { ProcessExit } from '../runtime/process/exit.ts';
import { nameAtom, type Atom } from '../runtime/term/atom.ts';
import { textOf } from '../runtime/term/describe-value.ts';
import { addExplanation, explainReason } from '../runtime/term/explain.ts';
import { isPid, type Pid } from '../runtime/term/pid.ts';
import { isTagged } from '../runtime/term/tuple.ts';
import { explainBehaviour } from './explain.ts';

addExplanation(explainBehaviour);

type Table = typeof OTP_ERRORS;

export const otpError: ErrorFactory<Table> = errorFactory(OTP_ERRORS);

export function renderOtpError<K extends keyof Table>(
  condition: K,
  fields: ErrorFields<Table, K>,
): PlainError<Table[K][0]> {
  return renderError(OTP_ERRORS, condition, fields);
}

export type CallErrorCode = 'noproc' | 'timeout' | 'noconnection' | 'calling_self' | 'exit';

/** A call got no reply. After `timeout`, `noconnection` and `exit` the server may or may not have acted on it. */
export class CallError extends ProcessExit {
  override readonly code: CallErrorCode;
  readonly details: ErrorDetails;
  readonly #why: unknown;

  /** `reason` is the exit reason for the caller: `{Why, {gen_server, call, [Server, Request]}}`. */
  constructor({ code, message, details }: PlainError<CallErrorCode>, why: unknown, reason: unknown, cause?: Error) {
    super(reason, message, cause);
    this.name = 'CallError';
    this.code = code;
    this.details = details;
    this.#why = why;
  }

  /**
   * Why, as a term without the `{gen_server, call, ...}` around it: `noproc`, `timeout`, `{nodedown, Node}` or the
   * server's exit reason.
   */
  get why(): unknown {
    return this.#why;
  }
}

export type StartErrorCode = 'already_started' | 'ignore' | 'timeout' | 'start_failed';

const ALREADY_STARTED: Atom = nameAtom('already_started');
const TIMEOUT: Atom = nameAtom('timeout');

/** A server or supervisor did not start. `reason` is OTP's `{error, Reason}`, or the atom `ignore`. */
export class StartError extends ProcessExit {
  override readonly code: StartErrorCode;
  readonly details: ErrorDetails;
  /** Who holds the name, for `already_started`. */
  declare readonly pid?: Pid;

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

/** A child spec or a supervisor's flags are wrong. `reason` is the term that OTP gives, `field` the offending field. */
export class ChildSpecError extends QuorateError {
  readonly field: string;
  readonly reason: unknown;

  constructor({ code, message, details }: PlainError<'bad_child_spec' | 'bad_supervisor_flags'>, reason: unknown) {
    super(code, message, { details });
    this.name = 'ChildSpecError';
    this.field = String(details['field']);
    this.reason = reason;
  }
}

export type Refusal = 'request_refused' | 'not_a_supervisor' | 'needs_child_arguments' | 'needs_child_spec';

/**
 * A supervisor refused. `code` is OTP's word (`not_found`, `running`, `restarting`, `already_present` ...), else
 * `start_failed`.
 */
export class SupervisorError extends QuorateError {
  readonly #reason: unknown;
  /** Who runs already, for `already_started`. */
  declare readonly pid?: Pid;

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
