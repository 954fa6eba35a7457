/**
 * At most `limit` requests of a client in `windowMs`, however many instances it asks. An instance takes a share of them
 * at a time and spends that by itself: a client that asks a thousand times a second costs the cluster some twenty
 * agreements in a window. What an instance has left of its last share nobody else gets.
 */
import { kv, PaxosKV } from 'quorate';

interface Window {
  readonly taken: number;
  readonly endsAt: number;
}

interface Share {
  left: number;
  readonly isLast: boolean;
  readonly endsInMs: number;
}

export class RateLimiter {
  readonly #limit: number;
  readonly #windowMs: number;
  readonly #shares = new Map<string, Promise<Share>>();

  constructor(limit: number, windowMs: number) {
    this.#limit = limit;
    this.#windowMs = windowMs;
  }

  /** Rejects without a quorum, with a StoreError: whether such a request may pass is for you to say. */
  async allows(client: string): Promise<boolean> {
    const taking = this.#shares.get(client) ?? this.#begin(client);
    const share = await taking;
    if (share.left > 0) {
      share.left -= 1;
      return true;
    }
    if (share.isLast) return false;
    this.#forget(client, taking);
    return this.allows(client);
  }

  /** All who ask at the same time wait for the same share. */
  #begin(client: string): Promise<Share> {
    const taking = this.#take(client);
    const forget = (): void => this.#forget(client, taking);
    this.#shares.set(client, taking);
    taking.then(({ endsInMs }) => setTimeout(forget, endsInMs).unref(), forget);
    return taking;
  }

  async #take(client: string): Promise<Share> {
    const size = Math.ceil(this.#limit / 20);
    const now = PaxosKV.now();
    const take = (last: Window | null): Window =>
      last === null || last.endsAt <= now
        ? { taken: size, endsAt: now + this.#windowMs }
        : { ...last, taken: last.taken + size };
    const window = await kv.update(['requests', client], take, { until: now + 2 * this.#windowMs });
    const { taken, endsAt } = window as Window;
    const tooMany = Math.max(0, taken - this.#limit);
    return { left: Math.max(0, size - tooMany), isLast: taken >= this.#limit, endsInMs: endsAt - now };
  }

  #forget(client: string, taking: Promise<Share>): void {
    if (this.#shares.get(client) === taking) this.#shares.delete(client);
  }
}
