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

interface Lane {
  /** The bytes that were forwarded and are not yet acknowledged. */
  bytes: number;
  waiters: (() => void)[];
}

/** The lanes for small and for large messages. */
type Lanes = readonly [Lane, Lane];

export function isLarge(bytes: number): boolean {
  return bytes > LARGE_BYTES;
}

export class ForwardWindow {
  readonly #lanes = new Map<Atom, Lanes>();

  /** Counts forwarded bytes. Returns false if the window for messages of that size is now full. */
  forwarded(node: Atom, bytes: number): boolean {
    let lanes = this.#lanes.get(node);
    if (lanes === undefined) this.#lanes.set(node, (lanes = [createLane(), createLane()]));
    const lane = lanes[isLarge(bytes) ? 1 : 0];
    lane.bytes += bytes;
    return lane.bytes <= WINDOW_BYTES;
  }

  accepted(node: Atom, bytes: number, large: boolean): void {
    const lane = this.#lanes.get(node)?.[large ? 1 : 0];
    if (lane === undefined) return;
    // An acknowledgment can arrive after the node was lost and the count was reset.
    lane.bytes = Math.max(0, lane.bytes - bytes);
    if (lane.bytes <= WINDOW_BYTES / 2) wake(lane);
  }

  /** Resets the window of a lost node and wakes its senders. */
  lost(node: Atom): void {
    const lanes = this.#lanes.get(node);
    this.#lanes.delete(node);
    lanes?.forEach(wake);
  }

  /** Resets all windows, because the system thread was lost. */
  lostAll(): void {
    for (const node of [...this.#lanes.keys()]) this.lost(node);
  }

  isBusy(node: Atom): boolean {
    return this.#lanes.get(node)?.some(isOver) ?? false;
  }

  /** Resolves when the window has room. Like the connection, it waits for small messages first. */
  drained(node: Atom): Promise<void> {
    const lane = this.#lanes.get(node)?.find(isOver);
    if (lane === undefined) return Promise.resolve();
    return new Promise((resolve) => lane.waiters.push(resolve));
  }
}

function createLane(): Lane {
  return { bytes: 0, waiters: [] };
}

function isOver(lane: Lane): boolean {
  return lane.bytes > WINDOW_BYTES;
}

function wake(lane: Lane): void {
  for (const resolve of lane.waiters.splice(0)) resolve();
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
  received(thread: number, node: Atom, bytes: number, drained: Promise<void> | null): void {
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
