/**
 * The process `Paxtor.Locks`, one per node. It renews the node's lease, and queues the lock requests of all threads.
 * It runs on the system thread, so a blocked application cannot delay it.
 *
 * Invariants (kv/paxos/PROTOCOL.md, 10):
 *
 * - A grant is delivered only while the node's lease is valid, and all holds end when that lease is lost.
 * - A request of another node is removed only if its lease has expired, by a steal, or for a fenced takeover.
 * - A shutdown takes no lock from a function. The lease is renewed until the last function has ended.
 * - Nodes coordinate only through registers. Change hints shorten waits, and polls cover hints that are lost.
 */
import { Exit, isDown, isPid, type Pid, type TimerHandle } from '../../../runtime/index.ts';
import {
  describeValue,
  innerOf,
  placeholderPid,
  onAbort,
  reasonOf,
  tuple2,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { Next, type CallResult, type CastResult, type InitResult } from '../../../supervisors/index.ts';
import {
  listRegisters,
  nameInKey,
  rangeOf,
  type RegisterKey,
  type Registers,
  type RegisterState,
} from '../../backends/registers.ts';
import { asStoreError, type StoreError } from '../../errors.ts';
import type { Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { selectsOf } from '../../selector.ts';
import { pause, within } from '../../waiting.ts';
import { coordinationError } from '../error-messages.ts';
import { LeaseWatcher, type LeaseListener, type LeaseStatus } from '../leases/lease-watcher.ts';
import { leaseClock, leaseTimes, type Incarnation, type LeaseId, type LeaseRecord } from '../leases/lease.ts';
import { OwnLease, type LeaseOwner } from '../leases/own-lease.ts';
import { log } from '../log-messages.ts';
import { BlockedHosts } from './blocked-hosts.ts';
import { drainMsOf } from './drain-times.ts';
import { isPending, type TrackedRequest } from './local-queue.ts';
import { LockTable } from './lock-table.ts';
import {
  isServiceCast,
  toSentError,
  type ChannelEvent,
  type LeaseEvent,
  type LiveQueue,
  type LockEvent,
  type LockRequest,
  type ServiceCall,
  type ServiceCast,
  type ServiceReplies,
  type ServiceReply,
} from './messages.ts';
import { lockPrefix, lockSelector, queueChange, readQueue, stayIn, type LockKind } from './queue.ts';
import { recall } from './stay.ts';

export interface LockServerArgs {
  readonly registers: Registers;
  readonly leaseMs: number;
  readonly incarnation: Incarnation;
  /** With this, the node takes a lease after that many milliseconds, and keeps it while it holds no lock. */
  readonly permanentAfterMs?: number;
}

/** The client process of one thread. */
interface Client {
  readonly pid: Pid;
  readonly requests: Map<number, TrackedRequest>;
  /** The functions that end its watches. */
  readonly subscriptions: Map<number, () => void>;
}

/** The phases after `running` are those of a graceful shutdown. */
type Phase = 'running' | 'draining' | 'finishing' | 'closed';

const DRAIN_POLL_MS = 5;
const FINISH_POLL_MS = 50;
const NAMED_MAX = 10;
/** The kinds of lock that a node refuses as soon as it starts to shut down, so that other nodes take them. */
const ROLES: readonly LockKind[] = ['leader', 'singleton', 'cron', 'actors'];
/** Entries of expired leases block no request, so their removal can wait until the failover is over. */
const SWEEP_AFTER_MS = 60_000;

const isAnyDown = isDown();

export class LockServer
  extends StoreServer<null, never, ServiceCast, LockServerArgs>
  implements LeaseOwner, LeaseListener
{
  protected override readonly callShape: Shape = () => false;
  protected override readonly castShape: Shape = isServiceCast;
  readonly #clients = new Map<string, Client>();
  #at!: Scheduler;
  #registers!: Registers;
  #lease!: OwnLease;
  #incarnation!: Incarnation;
  #leases!: LeaseWatcher;
  #table!: LockTable;
  #blockedHosts!: BlockedHosts;
  #announced: LeaseId | null = null;
  #isLeasePermanent = false;
  #phase: Phase = 'running';
  #sweep: TimerHandle | null = null;

  protected override begin({ registers, leaseMs, incarnation, permanentAfterMs }: LockServerArgs): InitResult<null> {
    const { self } = this;
    const { env } = (this.#at = innerOf(self).scheduler);
    const record = (): LeaseRecord => ({ server: self.pid, leaseMs, incarnation: incarnation.describe() });
    this.#registers = registers;
    this.#lease = new OwnLease(registers, env, leaseTimes(leaseMs), record, this);
    this.#incarnation = incarnation;
    this.#leases = new LeaseWatcher(registers, self, incarnation, this);
    this.#table = new LockTable(registers, env, this.#lease, this.#leases, self.signal);
    this.#blockedHosts = new BlockedHosts(this.#at, this.#table, leaseMs);
    this.#isLeasePermanent = permanentAfterMs !== undefined;
    if (permanentAfterMs !== undefined) this.#lease.request(permanentAfterMs);
    this.#scheduleSweep();
    onAbort(self.signal, () => {
      this.#lease.close();
      this.#sweep?.cancel();
      for (const { subscriptions } of this.#clients.values()) for (const end of subscriptions.values()) end();
    });
    return Next.ok(null);
  }

  protected override onCall(): CallResult<null, never> {
    return Next.noreply(null);
  }

  protected override onCast(cast: ServiceCast): CastResult<null> {
    const client = this.#clientOf(cast.client);
    const { id } = cast;
    const notify = (event: ChannelEvent): void => this.#send(client, id, event);
    const request = client.requests.get(id);
    switch (cast.kind) {
      case 'acquire':
        this.#acquire(client, cast);
        break;
      case 'watchHolder':
        client.subscriptions.set(id, this.#table.watchHolder(cast.key, notify));
        break;
      case 'setData':
        if (request !== undefined) this.#table.setData(request, cast.data);
        break;
      case 'close':
        if (request !== undefined) this.#table.release(request);
        client.requests.delete(id);
        client.subscriptions.get(id)?.();
        client.subscriptions.delete(id);
        break;
      default:
        this.#reply(cast, notify);
    }
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (!isAnyDown(message)) return Next.noreply(null);
    this.#leases.onDown(message);
    const client = isPid(message.object) ? this.#clients.get(message.object.key) : undefined;
    if (client !== undefined) {
      this.#clients.delete(client.pid.key);
      for (const request of client.requests.values()) this.#table.release(request);
      for (const end of client.subscriptions.values()) end();
    }
    return Next.noreply(null);
  }

  isLeaseNeeded(): boolean {
    return this.#isLeasePermanent || this.#table.hasRequests;
  }

  onRenewed(): void {
    for (const client of this.#clients.values()) {
      this.#blockedHosts.check(client.pid, client.requests, (id, event) => this.#send(client, id, event));
      this.#sendDeadline(client);
    }
    const id = this.#lease.current();
    if (id !== this.#announced) this.#table.onLeaseCreated();
    this.#announced = id;
  }

  onLost(silentMs: number): void {
    for (const client of this.#clients.values()) this.#send(client, 0, { kind: 'leaseLost' });
    const lost = this.#table.onLeaseLost();
    if (lost.length > 0) log(this.#at, { code: 'lease_lost', locks: lost.length, silentMs });
    for (const client of this.#clients.values())
      if ([...client.requests.values()].some(({ state }) => state === 'lost')) void this.#killIfBlocked(client);
  }

  onUnavailable(): void {
    this.#table.onLeaseUnavailable();
  }

  onLeaseFailed(id: LeaseId): void {
    this.#table.onLeaseFailed(id);
  }

  onExpiredHere({ server, incarnation }: LeaseRecord): void {
    const { host = null, pid: osPid = null } = this.#incarnation.osProcessOf?.(incarnation) ?? {};
    if (server.nodeAtom !== this.self.nodeAtom)
      log(this.#at, { code: 'lease_expired', peer: server.node, host, osPid });
    this.#scheduleSweep();
  }

  #clientOf(pid: Pid): Client {
    const known = this.#clients.get(pid.key);
    if (known !== undefined) return known;
    const client: Client = { pid, requests: new Map(), subscriptions: new Map() };
    this.#clients.set(pid.key, client);
    this.self.monitor(pid);
    if (this.#lease.current() !== null) this.#sendDeadline(client);
    return client;
  }

  #acquire(client: Client, cast: ServiceCast & { kind: 'acquire' }): void {
    const { id } = cast;
    const notify = (event: LockEvent): void => {
      if (event.kind === 'unavailable' || event.kind === 'released') client.requests.delete(id);
      this.#send(client, id, event);
      if (event.kind === 'lost') void this.#killIfBlocked(client);
    };
    if (this.#refuses(cast)) notify({ kind: 'failed', error: toSentError(stoppingError(cast)) });
    else client.requests.set(id, this.#table.acquire(cast, cast.owner ?? client.pid, notify));
  }

  #send({ pid }: Client, id: number, event: ChannelEvent | LeaseEvent): void {
    if (!this.self.signal.aborted) this.self.send(pid, tuple2(id, event));
  }

  #sendDeadline(client: Client): void {
    const systemMs = leaseClock(this.#at.env);
    const { leaseMs } = this.#lease.times;
    this.#send(client, 0, { kind: 'renewed', leaseMs, remainingMs: this.#lease.remainingMs(), systemMs });
  }

  /**
   * Kills a thread that is blocked and so cannot learn that it has lost a lock. This is possible only for the thread of
   * an isolated process.
   */
  async #killIfBlocked({ pid: client, requests }: Client): Promise<void> {
    const at = this.#at;
    if (!at.outside.isIsolated(client)) return;
    const graceMs = this.#lease.times.stopMs / 2;
    if (
      (await within(
        at.processInfo(client).then(() => true),
        at.env,
        graceMs,
      )) !== null
    )
      return;
    // Termination does not interrupt a native call, so a shutdown leaves these holds to end with the lease.
    if (this.#phase === 'closed') requests.clear();
    if (at.outside.isAlive(client)) at.outside.enforceKill(client, graceMs / 2);
    at.exit(placeholderPid(at), client, Exit.kill);
    log(at, { code: 'lock_holder_killed', process: client.toString() });
  }

  #reply(call: ServiceCall, notify: (reply: ServiceReply) => void): void {
    const { self } = this;
    this.#answer(call)
      .then(
        (value) => notify({ kind: 'reply', value }),
        (error: unknown) => notify({ kind: 'failed', error: toSentError(asStoreError(error)) }),
      )
      .catch((error: unknown) => self.signal.aborted || innerOf(self).end(reasonOf(error)));
  }

  async #answer(call: ServiceCall): Promise<ServiceReplies[ServiceCall['kind']]> {
    const registers = this.#registers;
    switch (call.kind) {
      case 'queue':
        return this.#liveQueue(call.key, await registers.read(call.key));
      case 'queues':
        await this.#table.settled();
        return this.#liveQueues(call.lockKind, call.prefix);
      case 'liveLeases':
        await this.#leases.resolve(call.leases);
        return call.leases.filter((id) => this.#leases.recordOf(id) !== undefined);
      case 'lease':
        return this.#lease.current();
      case 'drain':
        return this.#drain();
      case 'finish':
        return this.#finish().then(() => null);
    }
  }

  async #liveQueues(kind: LockKind, prefix: string | null): Promise<LiveQueue[]> {
    const selects = prefix === null ? null : selectsOf({ kind: 'prefix', prefix });
    const [selected, { length }] = [[] as (RegisterState & { readonly key: RegisterKey })[], lockPrefix(kind)];
    for await (const found of listRegisters(this.#registers, rangeOf(lockSelector(kind))))
      if (selects?.(found.key.slice(length)) !== false) selected.push(found);
    return Promise.all(selected.map((found) => this.#liveQueue(found.key, found)));
  }

  async #liveQueue(key: RegisterKey, found: RegisterState): Promise<LiveQueue> {
    const kept = stayIn(readQueue(found));
    const context = { registers: this.#registers, env: this.#at.env, leases: this.#leases };
    const all = [
      ...readQueue(kept === null ? found : await recall(context, key, kept)),
      ...this.#table.overflowOf(key),
    ];
    await this.#leases.resolve(all.map(({ lease }) => lease));
    const entries = all.flatMap((entry) => {
      const record = this.#leases.recordOf(entry.lease);
      return record === undefined ? [] : [{ ...entry, leaseMs: record.leaseMs }];
    });
    return { key, entries };
  }

  #scheduleSweep(): void {
    const sweep = (): void => {
      this.#sweep = null;
      this.#removeExpiredEntries().catch((error: unknown) => (asStoreError(error), this.#scheduleSweep()));
    };
    if (!this.self.signal.aborted) this.#sweep ??= this.#at.env.setTimer(SWEEP_AFTER_MS, sweep, true);
  }

  async #removeExpiredEntries(): Promise<void> {
    const statusOf = (id: LeaseId): LeaseStatus => (this.#leases.status(id) === 'expired' ? 'expired' : 'live');
    for await (const found of listRegisters(this.#registers, rangeOf(lockSelector()))) {
      const leases = readQueue(found).map(({ lease }) => lease);
      await this.#leases.resolve(leases);
      if (this.self.signal.aborted) return;
      const update = { lease: null, requests: new Map(), statusOf, systemMs: this.#at.env.systemTime() };
      if (leases.some((id) => statusOf(id) === 'expired'))
        await this.#registers.change(found.key, queueChange(update, false));
    }
  }

  #refuses({ lockKind, isNested }: LockRequest): boolean {
    if (this.#phase === 'running') return false;
    return this.#phase === 'closed' || ROLES.includes(lockKind) || (this.#phase === 'finishing' && !isNested);
  }

  /**
   * A graceful shutdown has two rounds. In the first, ordinary locks are still granted, because the work that is
   * finishing may need them. The second lets the work finish that began during the first, and grants only its locks.
   * Durable actors stop in the second round, because the work of the first may call them.
   */
  async #drain(): Promise<string[]> {
    const notified = new Set<TrackedRequest>();
    for (const phase of ['draining', 'finishing'] as const) {
      const isDue = ({ spec }: TrackedRequest): boolean => phase === 'finishing' || spec.lockKind !== 'actors';
      const held = this.#enterPhase(phase).filter((request) => !notified.has(request) && isDue(request));
      for (const request of held) request.notify({ kind: 'stopping' });
      for (const request of held) notified.add(request);
      await this.#untilReleased(held, drainMsOf);
    }
    const ofProcesses = this.#enterPhase('closed').filter(({ spec }) => spec.owner !== null);
    for (const request of ofProcesses) request.notify({ kind: 'lost', reason: 'lock_stopped' });
    // A thread closes a lost hold after its time to stop.
    await this.#untilReleased(ofProcesses, () => 3 * this.#lease.times.stopMs);
    const inUse = this.#inUse();
    const names = inUse.slice(0, NAMED_MAX).map(({ spec }) => `${spec.lockKind} ${describeValue(nameInKey(spec.key))}`);
    if (inUse.length > 0) log(this.#at, { code: 'locks_in_use', locks: inUse.length, names });
    return names;
  }

  /** The holds that a running thread has not closed. */
  #inUse(): TrackedRequest[] {
    const requests = [...this.#clients.values()].flatMap((client) => [...client.requests.values()]);
    return requests.filter(({ state }) => state === 'held');
  }

  async #finish(): Promise<void> {
    while (this.#inUse().length > 0 && !this.self.signal.aborted) await pause(this.#at.env, FINISH_POLL_MS);
    // The holds of a thread that was terminated must end with the lease (`#killIfBlocked`).
    const released = [...this.#table.requests()].some(({ state }) => state === 'held') ? null : this.#lease.release();
    this.#lease.close();
    await released;
    this.#table.onLeaseLost();
  }

  /** Refuses the waiting requests that the phase does not admit, and returns the holds. */
  #enterPhase(phase: Phase): TrackedRequest[] {
    this.#phase = phase;
    const requests = [...this.#table.requests()];
    for (const request of requests)
      if (isPending(request) && this.#refuses(request.spec)) this.#table.refuse(request, stoppingError(request.spec));
    return requests.filter(({ state }) => state === 'held');
  }

  async #untilReleased(requests: readonly TrackedRequest[], timeoutOf: (spec: LockRequest) => number): Promise<void> {
    const { env } = this.#at;
    const startedMs = env.now();
    for (const request of requests)
      while (request.state === 'held' && env.now() < startedMs + timeoutOf(request.spec) && !this.self.signal.aborted)
        await pause(env, DRAIN_POLL_MS);
  }
}

function stoppingError({ key }: LockRequest): StoreError {
  return coordinationError('node_stopping', 'not-applied', { name: describeValue(nameInKey(key)) });
}
