/**
 * Converts the outcome of a process function into an exit reason, as the BEAM does:
 *
 * - A return becomes `normal`.
 * - `exit(reason)` becomes that reason.
 * - A thrown error becomes `{Error, Stack}`.
 * - Any other thrown value becomes `{{nocatch, Value}, Stack}`.
 */
import { runtimeError, type QuorateError } from '../errors.ts';
import { nameAtom } from '../term/atom.ts';
import { copyTerm, isSendable } from '../term/copy.ts';
import { describeTerm } from '../term/describe.ts';
import { fitError, hasReadableHead, isReadableText } from '../term/error-fields.ts';
import { tuple, tuple2 } from '../term/tuple.ts';

/** The size to which an error is reduced if it cannot be sent as it is. */
export const ERROR_BYTES_MAX: number = 1024 * 1024;

const NOCATCH = nameAtom('nocatch');
const FILE = nameAtom('file');
const LINE = nameAtom('line');
const JS = nameAtom('js');
const CALL = nameAtom('call');
const FUNCTION = nameAtom('function');

/** A placeholder stack frame for thrown values that are not errors and therefore have no stack. */
const UNKNOWN_FRAME = tuple(JS, CALL, 0, []);

/**
 * The error that `exit(reason)` throws. The process exits with `reason` when the error leaves the process function, so
 * a `catch` block should rethrow it. Its `code` is `exit`.
 *
 * Unlike `exit`, the constructor does not convert strings to atoms: `Exit.normal` is a normal exit, but `'normal'` is
 * not.
 */
export class ProcessExit extends Error {
  readonly code: string = 'exit';
  readonly #reason: unknown;
  constructor(reason: unknown, message: string = `exit(${describeTerm(reason)})`, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'ProcessExit';
    this.#reason = reason;
  }

  /** The exit reason. It is a getter so that printing the error shows only the message and the cause. */
  get reason(): unknown {
    return this.#reason;
  }
}

/** An error that ends the process with `{Reason, Stack}`, like Erlang's `error/1`. */
export class ProcessError extends Error {
  readonly code = 'error';
  readonly reason: unknown;
  constructor(reason: unknown) {
    super(`error(${describeTerm(reason)})`);
    this.name = 'ProcessError';
    this.reason = reason;
  }
}

/** Creates the `noproc` error that the methods of `self` throw after the process has exited. */
export function createDeadError(operation: string): QuorateError {
  return runtimeError('caller_exited', { operation });
}

/**
 * Returns the thrown value, unless it is an error whose getters throw or whose name, message or stack is huge or is
 * not a string. Such an error is replaced by a copy of its readable fields.
 */
export function toReadable(thrown: unknown): unknown {
  let isError = false;
  try {
    if (!(thrown instanceof Error) || thrown instanceof ProcessExit) return thrown;
    isError = true;
    if (hasReadableHead(thrown) && isReadableText(thrown.stack ?? '')) return thrown;
  } catch {
    // A getter or a proxy threw, so the value is replaced below.
  }
  return isError ? fitError(thrown as Error, ERROR_BYTES_MAX) : new Error(describeTerm(thrown));
}

/** Returns the exit reason of a process whose function threw `given`. The reason can always be sent. */
export function reasonOf(given: unknown): unknown {
  const thrown = toReadable(given);
  if (thrown instanceof ProcessExit) return sendable(thrown.reason, (reason) => reason);
  if (thrown instanceof ProcessError) return sendable(thrown.reason, (reason) => tuple2(reason, stackOf(thrown)));
  if (thrown instanceof Error) return sendable(thrown, (error) => tuple2(error, stackOf(thrown)));
  return sendable(thrown, (value) => tuple2(tuple2(NOCATCH, value), [UNKNOWN_FRAME]));
}

/** True for an uncaught error, as opposed to a call of `exit`. */
export function isCrash(thrown: unknown): boolean {
  return !(thrown instanceof ProcessExit);
}

/** Copies the value together with its wrapper, because the wrapper can push it over the nesting limit. */
function sendable(value: unknown, wrap: (value: unknown) => unknown): unknown {
  try {
    return copyTerm(wrap(value));
  } catch {
    const reduced = wrap(value instanceof Error ? fitError(value, ERROR_BYTES_MAX) : describeTerm(value));
    return isSendable(reduced) ? reduced : wrap(describeTerm(value));
  }
}

const FRAMES_MAX = 8;
const FRAME = /^at (?:(.*?) \()?(.*?):(\d+):\d+\)?$/;

/** These limits exist because a stack can contain text from a peer, and `FRAME` is quadratic in the line length. */
const STACK_CHARACTERS_MAX = 20_000;
const LINE_CHARACTERS_MAX = 500;

/** Returns the `at ...` lines of an error's stack. */
export function stackLines({ stack = '', message }: Error): string[] {
  const at = stack.slice(0, LINE_CHARACTERS_MAX).indexOf(message.slice(0, 100));
  const start = at >= 0 && stack.startsWith(message, at) ? at + message.length : 0;
  const lines = stack.slice(start, start + STACK_CHARACTERS_MAX).split('\n');
  return lines.map((line) => line.trim().slice(0, LINE_CHARACTERS_MAX)).filter((line) => line.startsWith('at '));
}

/** Formats a stack as the BEAM does: `[{js, call, 0, [{function, F}, {file, File}, {line, Line}]}, ...]`. */
function stackOf(error: Error): unknown[] {
  const frames: unknown[] = [];
  for (const line of stackLines(error)) {
    const found = FRAME.exec(line);
    if (found === null) continue;
    const where = [tuple2(FUNCTION, found[1] ?? ''), tuple2(FILE, found[2] ?? ''), tuple2(LINE, Number(found[3]))];
    frames.push(tuple(JS, CALL, 0, where));
    if (frames.length === FRAMES_MAX) break;
  }
  return frames;
}
