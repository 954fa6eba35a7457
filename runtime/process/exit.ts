/**
 * How a process ends from inside: `exit(reason)` and `error(reason)` throw, and what leaves its function becomes the
 * exit reason, as on the BEAM: a return is `normal`, an exit its reason, an error `{Reason, Stack}`, any other thrown
 * value `{{nocatch, V}, Stack}`.
 */
import { runtimeError, type QuorateError } from '../errors.ts';
import { nameAtom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { describeTerm } from '../term/describe.ts';
import { errorFields, rebuildError } from '../term/error-fields.ts';
import { tuple, tuple2 } from '../term/tuple.ts';

const NOCATCH = nameAtom('nocatch');
const FILE = nameAtom('file');
const LINE = nameAtom('line');
const JS = nameAtom('js');
const CALL = nameAtom('call');
const FUNCTION = nameAtom('function');

/** Only errors know where they were thrown. */
const SOMEWHERE = tuple(JS, CALL, 0, []);

/**
 * What `exit(reason)` throws. Let it pass, or rethrow it, to end the process. One that is made by hand keeps its reason
 * as it is: `Exit.normal` is orderly there, `'normal'` is not.
 */
export class ProcessExit extends Error {
  readonly code: string = 'exit';
  readonly #reason: unknown;
  constructor(reason: unknown, message: string = `exit(${describeTerm(reason)})`, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'ProcessExit';
    this.#reason = reason;
  }

  /** The exit reason, a term. No field: who prints the error sees its message and cause. */
  get reason(): unknown {
    return this.#reason;
  }
}

/** What `error(reason)` throws: ends the process with `{Reason, Stack}`. */
export class ProcessError extends Error {
  readonly code = 'error';
  readonly reason: unknown;
  constructor(reason: unknown) {
    super(`error(${describeTerm(reason)})`);
    this.name = 'ProcessError';
    this.reason = reason;
  }
}

/** Thrown by every call on the `self` of a process that has ended. */
export function createDeadError(what: string): QuorateError {
  return runtimeError('caller_exited', { operation: what });
}

/**
 * What was thrown, or an error that describes it where it cannot be read: its getters may throw, its message be no
 * text.
 */
export function readable(thrown: unknown): unknown {
  try {
    if (!(thrown instanceof Error) || thrown instanceof ProcessExit) return thrown;
    const { name, message, stack = '' } = thrown as { name: unknown; message: unknown; stack?: unknown };
    if ([name, message, stack].every((text) => typeof text === 'string')) return thrown;
  } catch {
    // described below
  }
  return new Error(describeTerm(thrown));
}

/** The exit reason of a process whose function threw `given`. Always a term that can be sent. */
export function reasonOf(given: unknown): unknown {
  const thrown = readable(given);
  if (thrown instanceof ProcessExit) return sendable(thrown.reason, (reason) => reason);
  if (thrown instanceof ProcessError) return sendable(thrown.reason, (reason) => tuple2(reason, stackOf(thrown)));
  if (thrown instanceof Error) return sendable(thrown, (error) => tuple2(error, stackOf(thrown)));
  return sendable(thrown, (value) => tuple2(tuple2(NOCATCH, value), [SOMEWHERE]));
}

/** True when the reason came from an uncaught error and not from an exit: what a crash report is for. */
export function isCrash(thrown: unknown): boolean {
  return !(thrown instanceof ProcessExit);
}

/** What can be sent by itself may be too deep inside of something. */
function sendable(value: unknown, wrap: (value: unknown) => unknown): unknown {
  try {
    return copyTerm(wrap(value));
  } catch {
    return wrap(value instanceof Error ? withoutCause(value) : describeTerm(value));
  }
}

/** An error is worth more than what hangs on it. */
function withoutCause(error: Error): unknown {
  try {
    const { code } = error as { readonly code?: unknown };
    const own = typeof code === 'string' || typeof code === 'number' ? { code } : undefined;
    return rebuildError({ ...errorFields(error), cause: undefined, own });
  } catch {
    return describeTerm(error);
  }
}

const FRAMES_MAX = 8;
const FRAME = /^at (?:(.*?) \()?(.*?):(\d+):\d+\)?$/;

/** A stack may have anything of a peer in it, and `FRAME` costs the square of a line. */
const STACK_CHARACTERS_MAX = 20_000;
const LINE_CHARACTERS_MAX = 500;

/** Those that say where it was thrown. */
export function stackLines({ stack = '', message }: Error): string[] {
  const at = stack.slice(0, LINE_CHARACTERS_MAX).indexOf(message.slice(0, 100));
  const start = at >= 0 && stack.startsWith(message, at) ? at + message.length : 0;
  const lines = stack.slice(start, start + STACK_CHARACTERS_MAX).split('\n');
  return lines.map((line) => line.trim().slice(0, LINE_CHARACTERS_MAX)).filter((line) => line.startsWith('at '));
}

/** `[{js, call, 0, [{function, F}, {file, File}, {line, Line}]}, ...]`, the shape of a stack trace of the BEAM. */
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
