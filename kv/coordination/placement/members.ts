/**
 * The hosts of one actor type. A host is a member while it holds the type's shared lock, so one lease and one lock
 * entry stand for all of its actors. A host process requests the lock once: after it has left, it never returns.
 */
import { Exit, type Down, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, onAbort, type Scheduler } from '../../../runtime/internal.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import { chooseByHash } from '../../hash.ts';
import { ignoreStoreError } from '../retry.ts';
import { clientAt, isServiceExpected, liveEntries } from '../lock-server/client.ts';
import { lockKey } from '../lock-server/queue.ts';

interface Member {
  readonly pid: Pid;
  /** `up` and `stopping` members are monitored. A `stopping` member takes no new actors. */
  status: 'up' | 'stopping' | 'disconnected' | 'exited';
}

/** The members are polled, because hints may be lost and a lease expires without a write to the lock. */
const POLL_MS = 5000;
/** How old the view may be while a call waits for a member. */
const FRESH_MS = 200;
const DEPARTED_MAX = 1000;

export class Members {
  /** These functions are called after the members may have changed. */
  readonly listeners: Set<() => void> = new Set();
  readonly #self: Self;
  readonly #at: Scheduler;
  readonly #key: RegisterKey;
  #members = new Map<string, Member>();
  readonly #departed = new Set<string>();
  #readAtMs = -Infinity;
  #reading: Promise<void> | null = null;
  #nextRead: Promise<void> | null = null;
  #isSubscribed = false;

  /** `self` gets the DOWN messages of the members, and must pass them to `onDown`. */
  constructor(self: Self, type: string) {
    this.#self = self;
    this.#at = innerOf(self).scheduler;
    this.#key = lockKey('actors', 'actors', type);
    this.#poll();
  }

  has(host: Pid): boolean {
    return this.#members.has(host.key);
  }

  isConnected(host: Pid): boolean {
    const status = this.#members.get(host.key)?.status;
    return status === 'up' || status === 'stopping';
  }

  /** The connected host that should run a new activation. It is a stopping one only if `mayStop` is set. */
  place(key: string, mayStop = false): Pid | null {
    return this.#highest(key, ({ status }) => status === 'up' || (mayStop && status === 'stopping'));
  }

  /** Like `place`, but chooses among all members, so that hosts agree on the result however they are connected. */
  responsibleFor(key: string): Pid | null {
    return this.#highest(key, () => true);
  }

  /**
   * Whether a host is still a member. False means that the host has left permanently. The caller must know that the
   * host has been a member.
   */
  async isAlive(host: Pid): Promise<boolean> {
    if (this.#departed.has(host.key)) return false;
    if (this.has(host) && this.#isFresh()) return true;
    await this.read();
    if (this.has(host)) return true;
    if (this.#departed.size === DEPARTED_MAX) this.#departed.clear();
    this.#departed.add(host.key);
    return false;
  }

  /** Resolves after a linearizable read that starts after this call. Concurrent callers share it. */
  read(): Promise<void> {
    const start = (): Promise<void> => {
      this.#nextRead = null;
      return (this.#reading = this.#read().finally(() => (this.#reading = null)));
    };
    return this.#nextRead ?? (this.#reading === null ? start() : (this.#nextRead = this.#reading.then(start, start)));
  }

  /** Reads the members in the background unless the view is fresh, and reconnects to them. */
  refresh(): void {
    if (this.#isFresh() || this.#reading !== null) return;
    this.read().catch(ignoreStoreError);
    for (const member of this.#members.values()) {
      if (member.status !== 'disconnected') continue;
      if (this.#self.nodes().includes(member.pid.node)) this.#monitor(member);
      else this.#at.outside.watchNode(member.pid.nodeAtom);
    }
  }

  onDown({ object, reason }: Down): void {
    const member = this.#members.get((object as Pid).key);
    if (member !== undefined) member.status = reason === Exit.noconnection ? 'disconnected' : 'exited';
  }

  onStopping(host: Pid): void {
    const member = this.#members.get(host.key);
    if (member?.status === 'up') member.status = 'stopping';
  }

  #isFresh(): boolean {
    return this.#at.env.now() < this.#readAtMs + FRESH_MS;
  }

  #poll(): void {
    if (this.#self.signal.aborted) return;
    this.refresh();
    this.#at.env.setTimer(POLL_MS, () => this.#poll(), true);
  }

  #subscribe(): void {
    this.#isSubscribed = true;
    const unsubscribe = clientAt(this.#at).subscribe({ kind: 'subscribe', prefix: this.#key }, ({ kind }) => {
      if (kind === 'closed') this.#isSubscribed = false;
      else this.read().catch(ignoreStoreError);
    });
    onAbort(this.#self.signal, unsubscribe);
  }

  async #read(): Promise<void> {
    if (!this.#isSubscribed && isServiceExpected(this.#at)) this.#subscribe();
    this.#readAtMs = this.#at.env.now();
    const entries = await liveEntries(this.#at, this.#key);
    const before = this.#members;
    this.#members = new Map(entries.map(({ pid }) => [pid.key, before.get(pid.key) ?? this.#add(pid)]));
    if (before.size !== entries.length || entries.some(({ pid }) => !before.has(pid.key)))
      for (const listener of this.listeners) listener();
  }

  #add(pid: Pid): Member {
    const member: Member = { pid, status: 'up' };
    this.#monitor(member);
    return member;
  }

  #monitor(member: Member): void {
    member.status = 'up';
    if (!this.#self.signal.aborted) this.#self.monitor(member.pid);
  }

  #highest(key: string, isEligible: (member: Member) => boolean): Pid | null {
    const eligible = [...this.#members.values()].filter(isEligible);
    return chooseByHash(key, eligible, ({ pid }) => pid.key)?.pid ?? null;
  }
}
