/** Knows which mailboxes of one type are full. Counting is expensive, so a sender counts only now and then. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { listRegisters, type RegisterKey } from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { mailboxRange, positionInKey } from '../addresses.ts';
import { actorError } from '../error-messages.ts';
import { labelOf } from '../messages.ts';

/** A sender counts a backlog about this many times while it fills it. */
const COUNTS_PER_BACKLOG = 16;
const CHECK_MS = 1000;
/** A full backlog is forgotten when it has refused no send for this long. */
const FOLLOW_MS = 60_000;

export class Backlogs {
  readonly #at: Scheduler;
  readonly #type: string;
  /** For each full backlog, when it last refused a send. */
  readonly #refusedAtMs = new Map<string, number>();

  constructor(at: Scheduler, type: string) {
    this.#at = at;
    this.#type = type;
  }

  /** Rejects with `overloaded`, or with an error of the store. */
  async admit(key: string, count: number, limit: number): Promise<void> {
    if (this.#isCountDue(key, count, limit)) await this.#count(key, limit);
    this.#assertNotFull(key, limit);
  }

  /** For a send that cannot wait. It relies on an earlier count, and may start another one. @throws `overloaded` */
  assertRoom(key: string, limit: number): void {
    if (this.#isCountDue(key, 1, limit)) this.#count(key, limit).catch(ignoreStoreError);
    this.#assertNotFull(key, limit);
  }

  #isCountDue(key: string, count: number, limit: number): boolean {
    return !this.#refusedAtMs.has(key) && this.#at.env.random() * limit < count * COUNTS_PER_BACKLOG;
  }

  #assertNotFull(key: string, limit: number): void {
    if (limit === Infinity || !this.#refusedAtMs.has(key)) return;
    this.#refusedAtMs.set(key, this.#at.env.now());
    throw actorError('actor_backlog_full', 'not-applied', { actor: labelOf(this.#type, key), limit });
  }

  async #count(key: string, limit: number): Promise<void> {
    const first = await this.#firstIfFull(key, limit);
    if (first === null || this.#refusedAtMs.has(key)) return;
    this.#refusedAtMs.set(key, this.#at.env.now());
    void this.#followWhileFull(key, limit, first)
      .catch(ignoreStoreError)
      .finally(() => this.#refusedAtMs.delete(key));
  }

  /** A backlog has not shrunk for as long as its first entry exists. */
  async #followWhileFull(key: string, limit: number, first: RegisterKey | null): Promise<void> {
    const at = this.#at;
    while (first !== null && at.env.now() < (this.#refusedAtMs.get(key) as number) + FOLLOW_MS) {
      await new Promise<void>((resolve) => at.env.setTimer(CHECK_MS, resolve, true));
      if ((await registersAt(at).read(first)).bytes === null) first = await this.#firstIfFull(key, limit);
    }
  }

  async #firstIfFull(key: string, limit: number): Promise<RegisterKey | null> {
    const range = mailboxRange({ type: this.#type, key });
    let [first, count]: [RegisterKey | null, number] = [null, 0];
    for await (const entry of listRegisters(registersAt(this.#at), range, { valueBytes: 0 })) {
      first ??= entry.key;
      if ((count += positionInKey(entry.key)[3]) >= limit) return first;
    }
    return null;
  }
}
