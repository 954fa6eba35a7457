/** The type of an HTTP response, and the mapping from store errors to status codes. */
import { StoreError } from 'quorate';
import { QuorateError } from 'quorate/runtime';

export interface Answer {
  readonly status: number;
  readonly body: object;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Ends a request with a status, an error code and a message. */
export class HttpError extends Error {
  readonly status: number;
  readonly code: string;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, code: string, message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.status = status;
    this.code = code;
    this.headers = headers;
  }
}

export function ok(body: object): Answer {
  return { status: 200, body };
}

export function noQuorum(): HttpError {
  const message = 'the cluster has no quorum; the request had no effect, so it is safe to retry';
  return new HttpError(503, 'no_quorum', message, { 'retry-after': '1' });
}

/** Maps a store error to 503 if the operation had no effect, and to 504 if its outcome is unknown. */
export function statusOf(code: string, outcome: string): readonly [status: number, code: string] {
  // A value that was parsed from JSON can only be invalid because of its size.
  if (code === 'invalid_value') return [413, 'too_large'];
  return [outcome === 'not-applied' ? 503 : 504, code];
}

/** Returns the response for an error that a handler threw. */
export function answerFailure(error: unknown): Answer {
  if (error instanceof HttpError) {
    return { status: error.status, body: { error: error.code, message: error.message }, headers: error.headers };
  }
  if (error instanceof StoreError) {
    const [status, code] = statusOf(error.code, error.outcome);
    return { status, body: { error: code, outcome: error.outcome, message: error.message } };
  }
  if (error instanceof QuorateError) return { status: 503, body: { error: error.code, message: error.message } };
  console.error(error);
  return { status: 500, body: { error: 'internal', message: 'internal error; see the server log' } };
}
