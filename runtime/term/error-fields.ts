/**
 * Determines which parts of an Error are sent: its name, message, stack and cause, and its own fields that are plain
 * data, such as `code` or `details`. Other fields, such as sockets and functions, are dropped. Only built-in error
 * classes are preserved, so receivers should match on `code` or `name`.
 */
import { kindOf } from './kind.ts';
import { setField } from './set-field.ts';

export interface ErrorFields {
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly cause: unknown;
  /** The error's own plain-data fields, or undefined if it has none. */
  readonly own: Readonly<Record<string, unknown>> | undefined;
}

/** The properties that are sent separately, and `__proto__`, which is never sent. */
const NOT_OWN: ReadonlySet<string> = new Set(['name', 'message', 'stack', 'cause', '__proto__']);
/** A field that is larger or deeper than these limits is dropped, because it may be a graph with cycles. */
const VALUES_MAX = 1000;
const DEPTH_MAX = 12;

export function errorFields(error: Error): ErrorFields {
  const { stack, cause } = error as { stack?: unknown; cause?: unknown };
  return {
    name: String(error.name),
    message: String(error.message),
    stack: typeof stack === 'string' ? stack : undefined,
    cause,
    own: ownFields(error as unknown as Readonly<Record<string, unknown>>),
  };
}

function ownFields(error: Readonly<Record<string, unknown>>): Record<string, unknown> | undefined {
  const names = Object.keys(error);
  // The errors of an AggregateError are not enumerable.
  if (Object.hasOwn(error, 'errors') && !names.includes('errors')) names.push('errors');
  let own: Record<string, unknown> | undefined;
  for (const name of names) {
    if (NOT_OWN.has(name)) continue;
    const value = error[name];
    if (value === undefined || !new DataCheck().isData(value, DEPTH_MAX)) continue;
    setField((own ??= {}), name, value);
  }
  return own;
}

class DataCheck {
  #left = VALUES_MAX;

  isData(value: unknown, depth: number): boolean {
    if (typeof value === 'function' || typeof value === 'symbol') return false;
    if (typeof value !== 'object' || value === null) return true;
    this.#left -= 1;
    if (this.#left < 0 || depth === 0) return false;
    switch (kindOf(value)) {
      case 'tuple':
      case 'list':
      case 'object':
        return Object.values(value).every((item) => this.isData(item, depth - 1));
      case 'error':
        return this.isData((value as Error).cause, depth - 1);
      case 'struct':
      case 'map':
      case 'set':
      case 'improperList':
      case 'nodeLocal':
      case 'refused':
        return false;
      default:
        return true;
    }
  }
}

const nativeErrors: ReadonlyMap<string, ErrorConstructor> = new Map([
  ['EvalError', EvalError],
  ['RangeError', RangeError],
  ['ReferenceError', ReferenceError],
  ['SyntaxError', SyntaxError],
  ['TypeError', TypeError],
  ['URIError', URIError],
]);

/** Creates an Error with exactly these fields, including the original stack. */
export function rebuildError({ name, message, stack, cause, own = {} }: ErrorFields): Error {
  const Class = nativeErrors.get(name) ?? Error;
  const error = newErrorWithoutStack(Class, message);
  if (error.name !== name) define(error, 'name', name);
  define(error, 'stack', stack);
  if (cause !== undefined) define(error, 'cause', cause);
  for (const field of Object.keys(own))
    if (!NOT_OWN.has(field)) setField(error as unknown as Record<string, unknown>, field, own[field]);
  return error;
}

/** Capturing a stack trace is most of the cost of an Error, and this one would be overwritten. */
function newErrorWithoutStack(Class: ErrorConstructor, message: string): Error {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 0;
  try {
    return new Class(message);
  } finally {
    Error.stackTraceLimit = limit;
  }
}

function define(error: Error, key: string, value: unknown): void {
  Object.defineProperty(error, key, { value, writable: true, configurable: true, enumerable: false });
}
