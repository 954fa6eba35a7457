/** Tells the failures that need an operator from those that a retry can overcome, and adds the remedy. */
import { hasCode, QuorateError } from '../../../runtime/index.ts';
import { plainText } from '../../../runtime/internal.ts';
import { postgresError } from './error-messages.ts';
import { Refused, type Part } from './exchange.ts';

/** The SQLSTATE of a write in a read-only transaction. */
const READ_ONLY = '25006';

/** Each condition with a pattern for the code of the error, followed by its message. PgBouncer has only one code. */
const REFUSALS = [
  ['postgres_tls_required', /^(?:28000|08P01) .*(?:no encryption|SSL off|SSL.* required|insecure)/i],
  ['postgres_tls_unsupported', /does not support SSL/],
  ['postgres_certificate', /^(?:\w*SELF_SIGNED\w*|UNABLE_TO_\w+|CERT_\w+|ERR_TLS_CERT_ALTNAME_INVALID) /],
  ['postgres_login', /^28... |^08P01 .*(?:authentication failed|no such user)|password must be a/],
  ['postgres_no_database', /^3D000 |^08P01 .*no such database/],
  ['postgres_read_only', new RegExp(`^${READ_ONLY} |^0A000 .*recovery`)],
  ['postgres_tables_missing', /^(?:42P01|42703|42883|3F000) /],
  ['postgres_refused', /^(?:42501|ERR_INVALID_URL) |^ENOENT .*open|^08P01 .*startup parameter|URI malformed/],
] as const;

/**
 * The SQLSTATEs of lost connections, rollbacks, lock timeouts, cancellations and shutdowns. The last one is an internal
 * error, which some versions report for a prepared call of a procedure that was dropped and created again.
 */
const TRANSIENT = /^(?:08|40|55P03|57|XX000)/;

/** The part of an exchange to which each function of functions.ts belongs. */
const PARTS: Readonly<Record<string, Part>> = {
  write: 'batch',
  reset: 'batch',
  outcome: 'background',
  follow: 'background',
  hints: 'background',
  post: 'background',
  purge: 'background',
};

/** Returns the error with its remedy if it is a refusal, and otherwise as it is. */
export function explainFailure(error: unknown): unknown {
  if (error instanceof QuorateError) return error;
  const { code, message } = error as NodeJS.ErrnoException;
  const [condition] = REFUSALS.find(([, pattern]) => pattern.test(`${code} ${message}`)) ?? [];
  return condition === undefined ? error : postgresError(condition, { why: message }, error);
}

export function describeFailure(error: Error): string {
  // A host name with several addresses fails with an AggregateError, which has only a code.
  return plainText(error.message || String((error as NodeJS.ErrnoException).code));
}

/** Whether an explained failure will recur until an operator acts. */
export function isRefusal(error: unknown): boolean {
  return hasCode(error, 'backend_unavailable');
}

export function isFormerRunning(error: unknown): boolean {
  return error instanceof QuorateError && error.details['condition'] === 'postgres_former_running';
}

/** Returns null unless the server has rejected a statement for a reason that lasts. `error` has been explained. */
export function asRefused(error: Error): Refused | null {
  const cause = error instanceof QuorateError ? error.cause : error;
  const { severity, code = '', where = '', message } = (cause ?? {}) as Partial<Record<string, string>>;
  if (severity === undefined || TRANSIENT.test(code)) return null;
  const name = /\bquorate_([a-z]+)_\d+\(/.exec(where)?.[1] ?? '';
  const reason = cause === error ? postgresError('postgres_statement_refused', { why: String(message) }, error) : error;
  return new Refused(PARTS[name] ?? 'other', reason);
}

/** A session may stay read-only, while a new one would reach the new primary or have the new default. */
export function isReadOnly(error: unknown): boolean {
  return hasCode((error as Error | null)?.cause, READ_ONLY);
}
