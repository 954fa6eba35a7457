/**
 * The runtime's error classes, and the functions that create an error from a table of messages.
 *
 * Callers should match on `code` and `details`, never on the message or the class. Two copies of the library break
 * `instanceof`, and an error loses its class when it is sent to another thread or node.
 */
import { RUNTIME_ERRORS } from './error-messages.ts';

/** Structured facts about an error. They are small, printable and sendable, and never contain a secret. */
export type ErrorDetails = Readonly<Record<string, unknown>>;

/** The options of the `QuorateError` constructor. */
export interface QuorateErrorOptions {
  /** The underlying error, as in `new Error(message, { cause })`. */
  readonly cause?: unknown;
  /** Structured facts about the error. Default `{}`. */
  readonly details?: ErrorDetails;
}

/**
 * The base class of all errors that quorate throws or rejects with deliberately. Match on `code`, for example with
 * `hasCode`, because an error loses its class when it is sent to another thread or node.
 */
export class QuorateError extends Error {
  /** A stable, lowercase identifier, such as `badarg`, `noproc` or `timeout`. */
  readonly code: string;
  /** Structured facts about the error, such as the name of an invalid argument. */
  readonly details: ErrorDetails;

  constructor(code: string, message: string, options: QuorateErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'QuorateError';
    this.code = code;
    this.details = options.details ?? {};
  }
}

/** The caller passed an invalid argument. `code` is `badarg`. */
export class BadArgumentError extends QuorateError {
  constructor(message: string, options: QuorateErrorOptions = {}) {
    super('badarg', message, options);
    this.name = 'BadArgumentError';
  }
}

/**
 * A value cannot be sent, for example because it contains a function, a cycle or a class instance. `code` is
 * `not_sendable`, and `path` locates the problem, as in `msg.users[3].socket`.
 */
export class NotSendableError extends QuorateError {
  readonly path: string;
  constructor(found: string | { readonly limit: number }, path: string) {
    const { code, message, details } =
      typeof found === 'string'
        ? renderError(RUNTIME_ERRORS, 'not_sendable', { found, path })
        : renderError(RUNTIME_ERRORS, 'too_large_to_send', { ...found, path });
    super(code, message, { details });
    this.name = 'NotSendableError';
    this.path = path;
  }
}

/** The input violates the wire format. `code` is `bad_frame`, and `offset` is the position in the input. */
export class WireError extends QuorateError {
  readonly offset: number;
  constructor(problem: string, offset: number, options: QuorateErrorOptions = {}) {
    const { code, message, details } = renderError(RUNTIME_ERRORS, 'malformed_input', {
      ...options.details,
      problem,
      offset,
    });
    super(code, message, { ...options, details });
    this.name = 'WireError';
    this.offset = offset;
  }
}

/** Maps each condition to its code and its message, in which `<name>` stands for a field. */
export type ErrorTable = Readonly<Record<string, readonly [code: string, message: string]>>;

type Placeholders<Message> = Message extends `${string}<${infer Name}>${infer Rest}`
  ? Name | Placeholders<Rest>
  : never;

type Field = string | number | readonly string[];

/** The fields that the message of condition `K` needs. Additional fields appear only in `details`. */
export type ErrorFields<T extends ErrorTable, K extends keyof T> = Readonly<Record<Placeholders<T[K][1]>, Field>> &
  ErrorDetails;

export type ConditionWithCode<T extends ErrorTable, Code> = {
  [K in keyof T]: T[K][0] extends Code ? K : never;
}[keyof T];

export type ErrorFactory<T extends ErrorTable> = <K extends keyof T>(
  condition: K,
  fields: ErrorFields<T, K>,
  cause?: unknown,
) => QuorateError;

/**
 * Builds an error from its template in `table`. `details` contains the fields and `condition`, which distinguishes
 * errors that share a code.
 */
export function renderError<T extends ErrorTable, K extends keyof T>(
  table: T,
  condition: K,
  fields: ErrorFields<T, K>,
): PlainError<T[K][0]> {
  const [code, template] = table[condition] as T[K];
  const details: ErrorDetails = { condition, ...fields };
  const message = template.replace(/<(\w+)>/g, (_, name: string) => {
    const field = details[name];
    return Array.isArray(field) ? field.join(', ') || '(none)' : stringOf(field);
  });
  return { code, message, details };
}

export function errorFactory<T extends ErrorTable>(table: T): ErrorFactory<T> {
  return (condition, fields, cause) => {
    const { code, message, details } = renderError(table, condition, fields);
    const options = { details, cause };
    return code === 'badarg' ? new BadArgumentError(message, options) : new QuorateError(code, message, options);
  };
}

export const runtimeError: ErrorFactory<typeof RUNTIME_ERRORS> = errorFactory(RUNTIME_ERRORS);

/**
 * Returns whether `error` is an object with the given `code`. Unlike `instanceof`, it also works for errors from
 * another thread, another node or another copy of the library.
 *
 * ```ts
 * await offload(import.meta.url, 'render').catch((error) => {
 *   if (!hasCode(error, 'thread_ended')) throw error;
 * });
 * ```
 */
export function hasCode(error: unknown, code: string): boolean {
  return typeof error === 'object' && error !== null && (error as { code?: unknown }).code === code;
}

/** A `QuorateError` as plain data. Structured cloning between threads would drop its code and details. */
export interface PlainError<Code extends string = string> {
  readonly code: Code;
  readonly message: string;
  readonly details: ErrorDetails;
}

export function toPlainError(error: unknown): PlainError {
  if (error instanceof QuorateError) return { code: error.code, message: error.message, details: error.details };
  return { code: 'failed', message: messageOf(error), details: {} };
}

export function fromPlainError({ code, message, details }: PlainError): QuorateError {
  return new QuorateError(code, message, { details });
}

export function stackOf(thrown: unknown): string {
  return stringOf(thrown instanceof Error ? (thrown.stack ?? thrown) : thrown);
}

const READABLE_LENGTH_MAX = 8 * 1024 * 1024;
const ITEMS_SHOWN_MAX = 100;
const BITS_SHOWN_MAX = 4096;

/**
 * Returns the first characters of a string, or only the length of a huge one. Reading any character flattens a string
 * that was built by concatenation, and the flat string may not fit in the heap.
 */
export function clip(text: string, charactersMax: number = READABLE_LENGTH_MAX): string {
  return text.length > READABLE_LENGTH_MAX ? `<a string of ${text.length} characters>` : text.slice(0, charactersMax);
}

/** Like `String`, but it never throws, and its result is bounded. Applications can throw any value. */
export function stringOf(thrown: unknown): string {
  try {
    if (ArrayBuffer.isView(thrown) && thrown.byteLength > ITEMS_SHOWN_MAX) return `<${thrown.byteLength} bytes>`;
    if (typeof thrown === 'bigint' && BigInt.asIntN(BITS_SHOWN_MAX, thrown) !== thrown) return '<a huge integer>';
    if (!Array.isArray(thrown)) return clip(String(thrown));
    const items = Array.from({ length: Math.min(thrown.length, ITEMS_SHOWN_MAX) }, (_, i): unknown => thrown[i]);
    return items.map((item) => (Array.isArray(item) ? '...' : clip(stringOf(item ?? ''), 1000))).join();
  } catch {
    return 'a value that cannot be shown';
  }
}

export function messageOf(thrown: unknown): string {
  return stringOf(thrown instanceof Error ? thrown.message : thrown);
}
