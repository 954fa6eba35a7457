/**
 * Flow control for messages that a thread forwards to other nodes through the system thread. The sender cannot see the
 * connection's queue, so it counts the bytes that it has forwarded and that have not been acknowledged.
 *
 * - `ForwardWindow` is the sender's side. Above `WINDOW_BYTES` of unacknowledged data, the node is busy and senders
 *   wait.
 * - `ForwardAccounts` is the system thread's side. It acknowledges data in steps of `STEP_BYTES` while the connection
 *   is below its high-water mark, and otherwise when the connection drains or closes. A lost node therefore never
 *   blocks a sender permanently.
 *
 * Messages above `LARGE_BYTES` are counted separately, because they are fragmented and small messages can pass them.
 */
import type { Atom } from '../term/atom.ts';

export const WINDOW_BYTES = 1_048_576;
const STEP_BYTES = 65_536;
const LARGE_BYTES = 65_536;

interface Way {
  /** The bytes that were forwarded and are not yet acknowledged. */
  bytes: number;
  waiters: (() => void)[];
}

/** The lanes for small and for large messages. */
type Ways = readonly [Way, Way];

export function isLarge(bytes: number): boolean {
  return bytes > LARGE_BYTES;
}

export class ForwardWindow {
  readonly #ways = new Map<Atom, Ways>();

  /** Counts forwarded bytes. Returns false if the window for messages of that size is now full. */
  forwarded(node: Atom, bytes: number): boolean {
    let ways = this.#ways.get(node);
    if (ways === undefined) this.#ways.set(node, (ways = [createWay(), createWay()]));
    const way = ways[isLarge(bytes) ? 1 : 0];
    way.bytes += bytes;
    return way.bytes <= WINDOW_BYTES;
  }

  accepted(node: Atom, bytes: number, large: boolean): void {
    const way = this.#ways.get(node)?.[large ? 1 : 0];
    if (way === undefined) return;
    // An acknowledgment can arrive after the node was lost and the count was reset.
    way.bytes = Math.max(0, way.bytes - bytes);
    if (way.bytes <= WINDOW_BYTES / 2) wake(way);
  }

  /** Resets the window of a lost node and wakes its senders. */
  lost(node: Atom): void {
    const ways = this.#ways.get(node);
    this.#ways.delete(node);
    ways?.forEach(wake);
  }

  /** Resets all windows, because the system thread was lost. */
  lostAll(): void {
    for (const node of [...this.#ways.keys()]) this.lost(node);
  }

  isBusy(node: Atom): boolean {
    return this.#ways.get(node)?.some(isOver) ?? false;
  }

  /** Resolves when the window has room. Like the connection, it waits for small messages first. */
  drained(node: Atom): Promise<void> {
    const way = this.#ways.get(node)?.find(isOver);
    if (way === undefined) return Promise.resolve();
    return new Promise((resolve) => way.waiters.push(resolve));
  }
}

function createWay(): Way {
  return { bytes: 0, waiters: [] };
}

function isOver(way: Way): boolean {
  return way.bytes > WINDOW_BYTES;
}

function wake(way: Way): void {
  for (const resolve of way.waiters.splice(0)) resolve();
}

interface Account {
  /** The bytes that were received from the thread and are not yet acknowledged. */
  bytes: number;
  draining: boolean;
}

type Report = (thread: number, node: Atom, bytes: number, large: boolean) => void;

export class ForwardAccounts {
  readonly #report: Report;
  /** The key is twice the thread number, plus 1 for large messages. */
  readonly #accounts = new Map<number, Map<Atom, Account>>();

  constructor(report: Report) {
    this.#report = report;
  }

  /**
   * Counts a message from a thread. `drained` is null if the connection is below its high-water mark. Otherwise it
   * resolves when the connection has drained.
   */
  took(thread: number, node: Atom, bytes: number, drained: Promise<void> | null): void {
    const key = 2 * thread + (isLarge(bytes) ? 1 : 0);
    const account = this.#accountOf(key, node);
    account.bytes += bytes;
    if (drained !== null && !account.draining) {
      account.draining = true;
      void drained.then(() => {
        account.draining = false;
        this.#settle(key, node, account);
      });
    } else if (account.bytes >= STEP_BYTES && !account.draining) this.#settle(key, node, account);
  }

  #settle(key: number, node: Atom, account: Account): void {
    const { bytes } = account;
    account.bytes = 0;
    if (bytes > 0) this.#report(key >>> 1, node, bytes, key % 2 === 1);
    this.#accounts.get(key)?.delete(node);
  }

  #accountOf(key: number, node: Atom): Account {
    let ofKey = this.#accounts.get(key);
    if (ofKey === undefined) this.#accounts.set(key, (ofKey = new Map()));
    let account = ofKey.get(node);
    if (account === undefined) ofKey.set(node, (account = { bytes: 0, draining: false }));
    return account;
  }
}
