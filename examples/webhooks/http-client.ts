/** The HTTP client that the endpoints get as their dependency. A real client would also sign each request. */
const TIMEOUT_MS = 10_000;
const RETRY_AFTER_MS_MAX = 3_600_000;

export class HttpError extends Error {
  readonly status: number;
  readonly retryAfterMs: number | undefined;

  constructor({ status, headers }: Response) {
    super(`The endpoint answered with status ${status}.`);
    this.status = status;
    // Retry-After is a number of seconds or a date.
    const header = headers.get('retry-after') ?? '';
    const ms = /^\d+$/.test(header) ? 1000 * Number(header) : Date.parse(header) - Date.now();
    this.retryAfterMs = ms > 0 ? Math.min(ms, RETRY_AFTER_MS_MAX) : undefined;
  }
}

export class HttpClient {
  async post(url: string, data: unknown, headers: Record<string, string>, signal: AbortSignal): Promise<void> {
    const response = await fetch(url, {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
      body: JSON.stringify(data),
      redirect: 'manual',
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    });
    await response.body?.cancel();
    if (!response.ok) throw new HttpError(response);
  }
}
