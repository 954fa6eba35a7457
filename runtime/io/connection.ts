/** One thread's connection to the I/O thread. It keeps the OS process alive only while a call is pending. */
import type { MessagePort, Worker } from 'node:worker_threads';
import { runtimeError } from '../errors.ts';
import { Fifo } from '../fifo.ts';

interface Reply {
  readonly value?: unknown;
  /** Plain data, because a cloned error loses `code`, `errno` and `path`. */
  readonly error?: { readonly message: string };
}

interface Pending {
  resolve(value: unknown): void;
  reject(error: Error): void;
}

export class IoConnection<Endpoint extends Worker | MessagePort = Worker | MessagePort> {
  readonly endpoint: Endpoint;
  /** Replies arrive in the order of the calls, so they need no ids. */
  readonly #pending: Fifo<Pending> = new Fifo();
  #failure: Error | null = null;

  constructor(endpoint: Endpoint) {
    this.endpoint = endpoint;
    endpoint.on('message', (reply: Reply) => this.#onReply(reply));
    endpoint.on('error', (error: Error) => this.#fail(threadFailure(error)));
    // A worker emits `exit` and a port emits `close`.
    for (const event of ['exit', 'close'])
      endpoint.on(event, () => this.#fail(runtimeError('io_thread_failed', { why: 'the connection was closed' })));
    endpoint.unref();
  }

  get isOpen(): boolean {
    return this.#failure === null;
  }

  /** Runs `fs[name + 'Sync'](...args)` on the I/O thread. */
  call<T = void>(name: string, ...args: unknown[]): Promise<T> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      this.endpoint.postMessage([name, ...args]);
      if (this.#pending.first === undefined) this.endpoint.ref();
      this.#pending.push({ resolve, reject });
    });
  }

  #onReply({ value, error }: Reply): void {
    const call = this.#pending.shift();
    if (this.#pending.first === undefined) this.endpoint.unref();
    if (error === undefined) call?.resolve(value);
    else call?.reject(Object.assign(new Error(error.message), error));
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    while (this.#pending.first !== undefined) this.#pending.shift()?.reject(this.#failure);
  }
}

/**
 * A thread needs file descriptors to start, and a shortage keeps the code that the call itself would have failed with.
 * No other code is passed on: a caller would take the ENOENT of a deleted working directory for a missing file.
 */
function threadFailure(cause: Error): Error {
  const code = /\bE[MN]FILE\b/.exec(cause.message)?.[0];
  if (code === undefined) return runtimeError('io_thread_failed', { why: cause.message }, cause);
  return Object.assign(new Error(cause.message, { cause }), { code });
}
