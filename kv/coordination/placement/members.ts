/**
 * The hosts of one actor type. A host is a member while it holds the type's shared lock, so one lease
 * and one lock entry stand for all of its shards. A host process requests the lock once: after it has left, it never
 * returns.
 */
import { Exit, type Down, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { Follower } from '../../backends/follower.ts';
import type { RegisterState } from '../../backends/registers.ts';
import { noQuorum } from '../../errors.ts';
import { within } from '../../waiting.ts';
import { callService, isServiceExpected, OPERATION_MS } from '../lock-server/client.ts';
import { LOCK_BUCKET } from '../lock-server/messages.ts';
import { lockKey, readQueue } from '../lock-server/queue.ts';
import { registersAt } from '../registers.ts';
import { ignoreStoreError } from '../retry.ts';

export interface Member {
  readonly pid: Pid;
  /** The highest version of state that it knows. It is 0 for a tool, which takes no share of the shards. */
  version: number;
  /** `up` and `stopping` members are monitored. A `stopping` member takes no new shards. */
  status: 'up' | 'stopping' | 'disconnected' | 'exited';
}

/** A poll also finds the members whose leases have expired, which does not change the lock. */
const POLL_MS = 5000;
/** How old the view may be while a call waits for a member. */
const FRESH_MS = 200;
const DEPARTED_MAX = 1000;

export class Members {
  /** These functions are called after the members have changed. */
  readonly listeners: Set<() => void> = new Set();
  readonly #self: Self;
  readonly #at: Scheduler;
  readonly #follower: Follower;
  #members = new Map<string, Member>();
  readonly #departed = new Set<string>();
  #readAtMs = -Infinity;
  /** Resolves when the members reflect the state that the follower has reported last. */
  #updated: Promise<void> = Promise.resolve();
  /** The states of the lock are numbered, because their updates can finish in any order. */
  #reportedStates = 0;
  #appliedState = 0;

  /** `self` gets the DOWN messages of the members, and must pass them to `onDown`. */
  constructor(self: Self, type: string) {
    this.#self = self;
    this.#at = innerOf(self).scheduler;
    this.#follower = new Follower(registersAt(this.#at), this.#at.env, lockKey('actors', 'actors', type), {
      pollMs: () => POLL_MS,
      onState: (state) => void (this.#updated = this.#update(state)).catch(ignoreStoreError),
    });
    onAbort(self.signal, () => this.#follower.stop());
    this.refresh();
  }

  has(host: Pid): boolean {
    return this.#members.has(host.key);
  }

  isConnected(host: Pid): boolean {
    const status = this.#members.get(host.key)?.status;
    return status === 'up' || status === 'stopping';
  }

  get all(): Member[] {
    return [...this.#members.values()];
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
  async read(): Promise<void> {
    const { env } = this.#at;
    this.#readAtMs = env.now();
    const updated = new Promise<void>((resolve) => this.#follower.follow(() => resolve(this.#updated)));
    if ((await within(updated, env, OPERATION_MS, this.#self.signal)) === null) throw noQuorum(LOCK_BUCKET);
  }

  /** Reads the members in the background unless the view is fresh, and reconnects to them. */
  refresh(): void {
    if (this.#isFresh() || !isServiceExpected(this.#at)) return;
    this.#readAtMs = this.#at.env.now();
    if (this.#follower.isFollowing) this.#follower.refresh();
    else this.#follower.follow();
    this.#reconnect();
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

  #reconnect(): void {
    for (const member of this.#members.values()) {
      if (member.status !== 'disconnected') continue;
      if (this.#self.nodes().includes(member.pid.node)) this.#monitor(member);
      else this.#at.outside.watchNode(member.pid.nodeAtom);
    }
  }

  async #update(state: RegisterState): Promise<void> {
    const number = ++this.#reportedStates;
    const queue = readQueue(state);
    const leases = queue.map(({ lease }) => lease);
    const live = await callService(this.#at, { kind: 'liveLeases', leases }, OPERATION_MS);
    if (number < this.#appliedState) return;
    this.#appliedState = number;
    this.#reconnect();
    const entries = queue.filter(({ lease }) => live.includes(lease));
    const before = this.#members;
    this.#members = new Map(entries.map(({ pid }) => [pid.key, before.get(pid.key) ?? this.#add(pid)]));
    const isSame =
      before.size === entries.length && entries.every(({ pid, data }) => before.get(pid.key)?.version === data);
    for (const { pid, data } of entries) (this.#members.get(pid.key) as Member).version = Number(data);
    if (isSame) return;
    for (const listener of this.listeners) listener();
  }

  #add(pid: Pid): Member {
    const member: Member = { pid, version: 0, status: 'up' };
    this.#monitor(member);
    return member;
  }

  #monitor(member: Member): void {
    member.status = 'up';
    if (!this.#self.signal.aborted) this.#self.monitor(member.pid);
  }
}
