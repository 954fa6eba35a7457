/** Finds the mailboxes whose notices were lost, and counts the actors that have parked messages. */
import { termIn } from '../../backends/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { MAIL, mailboxRange, PARKED_SHARD, parseMailKey, positionInKey, rangeIn } from '../addresses.ts';
import { Patrol, type PatrolHost } from '../patrol.ts';
import type { Courier } from './courier.ts';
import { Slots } from './slots.ts';

/** What the latest search has found. */
export interface MailReport {
  /** The actors of the type, on all instances, that have parked messages. */
  readonly parkedActors: number;
  /** Those among them whose later messages wait. */
  readonly blockedActors: number;
  /** The actors of this instance that have unread messages. */
  readonly backloggedActors: number;
  /** How long the oldest of those messages had waited, in milliseconds. */
  readonly oldestMessageMs: number;
}

const SEARCH_MS = 5000;
/** A search also passes the entries that were deleted recently. With many of those, it is repeated less often. */
const MS_PER_PAGE = 20;
const ASKED_AT_ONCE = 64;
/** A mark is the atom `true` or `false`. */
const MARK_BYTES = 8;

export class Finder {
  readonly patrol: Patrol;
  report: MailReport = { parkedActors: 0, blockedActors: 0, backloggedActors: 0, oldestMessageMs: 0 };
  readonly #host: PatrolHost;
  readonly #courier: Courier;
  readonly #slots: Slots;
  readonly #asking = new Slots(() => ASKED_AT_ONCE);

  constructor(host: PatrolHost, courier: Courier, slots: Slots) {
    this.#host = host;
    this.#courier = courier;
    this.#slots = slots;
    this.patrol = new Patrol(host, () => this.#search());
  }

  async #search(): Promise<number | null> {
    const host = this.#host;
    const { at, type, signal } = host;
    const [whole, parked, blocked] = [rangeIn(MAIL, type), new Set<string>(), new Set<string>()];
    let [backloggedActors, oldestMs] = [0, Infinity];
    const pages = await this.patrol.scan(whole, MARK_BYTES, async (register) => {
      const { shard, key } = parseMailKey(register.key);
      if (signal.aborted) return whole.to;
      if (shard === PARKED_SHARD) {
        parked.add(key);
        if (termIn(register) === true) blocked.add(key);
        return null;
      }
      if (!host.owns(shard)) return this.patrol.startOfNextShard(MAIL, shard);
      backloggedActors += 1;
      oldestMs = Math.min(oldestMs, positionInKey(register.key)[0]);
      if (!blocked.has(key)) await this.#ask(key);
      return mailboxRange({ type, key }).to;
    });
    if (pages === null) return null;
    const oldestMessageMs = Math.max(0, at.env.systemTime() - oldestMs);
    this.report = { parkedActors: parked.size, blockedActors: blocked.size, backloggedActors, oldestMessageMs };
    return Math.min(6 * SEARCH_MS, Math.max(SEARCH_MS, pages * MS_PER_PAGE));
  }

  /** Resolves when the actor is being asked. A backlog thus activates actors no faster than they can work. */
  async #ask(key: string): Promise<void> {
    await this.#slots.run(() => Promise.resolve());
    await new Promise<void>((onStart) => {
      void this.#asking.run(() => (onStart(), this.#courier.askToList(key).catch(ignoreStoreError)));
    });
  }
}
