/**
 * Determines which parts of an Error are sent: its name, message, stack and cause, and its own fields that are plain
 * data, such as `code` or `details`. Only built-in error classes are preserved, so receivers should match on `code` or
 * `name`.
 *
 * A field is dropped if it contains a function, a class instance or a cycle, if reading it throws, or if it is huge.
 * The other fields are kept. The same rule applies to the fields of a cause, and of any error inside a field.
 */
import { clip, stringOf } from '../errors.ts';
import { kindOf, type ObjectKind } from './kind.ts';
import { emptyStruct, ImproperList } from './opaque.ts';
import { setField } from './set-field.ts';
import { BYTES_BEFORE_CHECK, primitiveBytes, shallowBytes } from './size.ts';
import { tupleOf } from './tuple.ts';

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
const FIELD_DEPTH_MAX = 12;
const ISSUES_MAX = 10_000;
/** This is no less than a message may have, so that an error that was received can be forwarded unchanged. */
const CAUSE_DEPTH_MAX = 1100;
/** This leaves room for the terms that wrap a thrown error. */
const FITTED_DEPTH_MAX = 64;
/** The message and the stack may each take this share of an error's size. */
const TEXT_SHARE = 1 / 8;
const UTF8_BYTES_PER_CHARACTER = 3;
const DROPPED: Error = new Error('dropped');

/** The fields of the errors that `Selection` has created, so that a chain of causes is not examined once per link. */
const selected: WeakMap<Error, ErrorFields> = new WeakMap();

/** Returns the parts of an error that are sent. It never throws. */
export function errorFields(error: Error): ErrorFields {
  return selected.get(error) ?? new Selection(error, BYTES_BEFORE_CHECK, selected).fieldsOf(error, CAUSE_DEPTH_MAX);
}

/**
 * Returns a copy of an error that is encoded in at most `bytesMax` bytes. A long message is truncated, and fields that
 * do not fit are dropped. It never throws.
 */
export function fitError(error: Error, bytesMax: number): Error {
  const selection = new Selection(error, bytesMax / UTF8_BYTES_PER_CHARACTER, null);
  return rebuildError(selection.fieldsOf(error, FITTED_DEPTH_MAX));
}

/** Copies the fields that can be sent. Work on a dropped field counts too, so the size limit also bounds the time. */
class Selection {
  readonly #ancestors: Set<object>;
  readonly #created: WeakMap<Error, ErrorFields> | null;
  #bytesLeft: number;

  constructor(root: Error, bytesMax: number, created: WeakMap<Error, ErrorFields> | null) {
    this.#ancestors = new Set([root]);
    this.#bytesLeft = bytesMax;
    this.#created = created;
  }

  fieldsOf(error: Error, depth: number): ErrorFields {
    const charactersMax = Math.floor(TEXT_SHARE * this.#bytesLeft);
    const text = (value: unknown): string => {
      const clipped = clip(stringOf(value), charactersMax);
      this.#bytesLeft -= clipped.length;
      return clipped;
    };
    const stack = attempt(() => (hasReadableHead(error) ? error.stack : undefined));
    const names = (attempt(() => ownNames(error)) ?? []).filter((name) => !NOT_OWN.has(name));
    const head = {
      name: text(attempt(() => stringOf(error.name)) ?? 'Error'),
      message: text(attempt(() => stringOf(error.message)) ?? '<a message that cannot be shown>'),
      stack: typeof stack === 'string' ? text(stack) : undefined,
    };
    const own = this.#someFields(error, names, Math.min(depth, FIELD_DEPTH_MAX));
    return { ...head, cause: attempt(() => this.#cause(error.cause, depth)), own };
  }

  /** A cause that is a plain object loses only its bad fields, as an error does. */
  #cause(cause: unknown, depth: number): unknown {
    if (typeof cause !== 'object' || cause === null || kindOf(cause) !== 'object') return this.#copy(cause, depth);
    const whole = this.#withHalf(() => this.#copy(cause, depth));
    return whole ?? this.#someFields(cause, Object.keys(cause), Math.min(depth, FIELD_DEPTH_MAX));
  }

  /** The issues of a validation error often refer to a schema or to the input. Each loses only its bad fields. */
  #issues(issues: readonly unknown[], depth: number): unknown[] {
    if (depth < 0) throw DROPPED;
    const kept = Array.from(issues.slice(0, ISSUES_MAX), (issue) => {
      this.#spend(primitiveBytes(0));
      if (typeof issue !== 'object' || issue === null) return this.#copy(issue, depth);
      return attempt(() =>
        this.#someFields(issue, [...new Set(['message', 'path', ...Object.keys(issue)])], depth - 2),
      );
    });
    return kept.filter((issue) => issue !== undefined);
  }

  #someFields(from: object, names: readonly string[], depth: number): Record<string, unknown> | undefined {
    let kept: Record<string, unknown> | undefined;
    for (const name of names) {
      const value = this.#withHalf(() => {
        this.#spend(primitiveBytes(name));
        const field = (from as Readonly<Record<string, unknown>>)[name];
        return name === 'issues' && Array.isArray(field) ? this.#issues(field, depth) : this.#copy(field, depth);
      });
      if (value !== undefined) setField((kept ??= {}), name, value);
    }
    return kept;
  }

  /** Lets one field use half of the remaining size, so that a huge field leaves room for the fields after it. */
  #withHalf(copy: () => unknown): unknown {
    const reserved = Math.floor(this.#bytesLeft / 2);
    this.#bytesLeft -= reserved;
    const value = attempt(copy);
    this.#bytesLeft += reserved;
    return value;
  }

  #spend(bytes: number): void {
    if (bytes > this.#bytesLeft) throw DROPPED;
    this.#bytesLeft -= bytes;
  }

  #copy(value: unknown, depth: number): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') throw DROPPED;
    if (typeof value !== 'object' || value === null) {
      this.#spend(primitiveBytes(value));
      return value;
    }
    const kind = kindOf(value);
    if (kind === 'refused' || depth < 0 || this.#ancestors.has(value)) throw DROPPED;
    this.#spend(ArrayBuffer.isView(value) ? value.byteLength : kind === 'atom' ? primitiveBytes(String(value)) : 0);
    this.#spend(shallowBytes(kind, value));
    this.#ancestors.add(value);
    try {
      return this.#copyObject(kind, value, depth - 1);
    } finally {
      this.#ancestors.delete(value);
    }
  }

  #copyObject(kind: ObjectKind, value: object, depth: number): unknown {
    const copy = (item: unknown): unknown => this.#copy(item, depth);
    switch (kind) {
      case 'list':
        return Array.from(value as readonly unknown[], copy);
      case 'tuple':
        return tupleOf(Array.from(value as readonly unknown[], copy));
      case 'improperList':
        return new ImproperList(Array.from((value as ImproperList).elements, copy), copy((value as ImproperList).tail));
      case 'set':
        return new Set(Array.from(value as ReadonlySet<unknown>, copy));
      case 'map':
        return new Map(Array.from(value as ReadonlyMap<unknown, unknown>, ([key, item]) => [copy(key), copy(item)]));
      case 'object':
      case 'struct': {
        const fields = kind === 'struct' ? emptyStruct() : {};
        for (const [name, item] of Object.entries(value)) setField(fields, name, copy(item));
        return fields;
      }
      case 'error': {
        const fields = this.fieldsOf(value as Error, depth);
        const error = rebuildError(fields);
        this.#created?.set(error, fields);
        return error;
      }
      default:
        return value;
    }
  }
}

/** The first access of `stack` converts the name and the message to strings, whatever they are. */
export function hasReadableHead({ name, message }: Error): boolean {
  return [name, message].every(isReadableText);
}

export function isReadableText(text: unknown): boolean {
  return typeof text === 'string' && clip(text).length === text.length;
}

function ownNames(error: Error): string[] {
  const names = Object.keys(error);
  // The errors of an AggregateError and the issues of a validation library need not be enumerable.
  return [...names, ...['errors', 'issues'].filter((name) => name in error && !names.includes(name))];
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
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
