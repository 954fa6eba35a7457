/**
 * The process that runs one thread's share of the actors of one type. It holds the type's shared lock, and nothing
 * that it has started outlives that hold, so other hosts may take over its shards as soon as it has left.
 */
import { Exit, isExit, tuple, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, onAbort, reasonOf, type LocalProcess, type Scheduler } from '../../../runtime/internal.ts';
import { SHARED } from '../../coordination/lock-server/queue.ts';
import { acquire } from '../../coordination/locks/acquire.ts';
import type { LockHold } from '../../coordination/locks/hold.ts';
import { lockLostReason } from '../../coordination/locks/process-lock.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { asStoreError, StoreError } from '../../errors.ts';
import { markInternal, sleepInProcess } from '../../servers/processes.ts';
import type { Row } from '../../shards/pages.ts';
import type { FollowedMap } from '../../shards/shard-map.ts';
import { channelAt } from '../client/channel.ts';
import { isRequests } from '../routing/link.ts';
import type { Router } from '../routing/router.ts';
import type { ClassProfile } from '../state/profile.ts';
import { answerAsSupervisor, hostInfo } from './inspection.ts';
import { HostMetrics, type ActorMetrics } from './metrics.ts';
import { Placement, type PlacedHost } from './placement.ts';
import { RequestServer, type ServingHost } from './requests.ts';

/** An actor type on one thread. A later call of `actors` replaces the definition for new activations. */
export interface LocalType {
  profile: ClassProfile;
  onReplaced?: () => void;
}

const RESTART_MS = 200;
/** A stopping host waits this long for a store that does not answer. Its shards are then recovered as after a crash. */
const STORE_MS = 3000;
const STOP_POLL_MS = 100;

const hostsAt: WeakMap<Scheduler, Set<Host>> = new WeakMap();

/** See `HostMetrics.dueTimes`. */
export function actorDueTimesAt(at: Scheduler): number[] {
  return [...(hostsAt.get(at) ?? [])].flatMap((host) => (host.isPaused ? [] : [...host.metrics.dueTimes()]));
}

export function pausedTypesAt(at: Scheduler): string[] {
  return [...(hostsAt.get(at) ?? [])].filter(({ isPaused }) => isPaused).map(({ type }) => type);
}

export function actorMetricsAt(at: Scheduler): ActorMetrics[] {
  return Array.from(hostsAt.get(at) ?? [], (host) => host.metrics.current);
}

/** The function of a process that starts a new host whenever the previous one has exited. */
export async function superviseHost(self: Self, local: LocalType): Promise<void> {
  markInternal(self);
  innerOf(self).duty = 'service';
  self.trapExit(true);
  for (;;) {
    await self.receive(isExit(self.spawnLink((own) => new Host(own, local).run())));
    await sleepInProcess(self, RESTART_MS);
  }
}

class Host implements PlacedHost, ServingHost {
  readonly at: Scheduler;
  readonly type: string;
  readonly pid: Pid;
  readonly process: LocalProcess;
  readonly signal: AbortSignal;
  readonly router: Router;
  readonly map: FollowedMap;
  readonly placement: Placement;
  readonly metrics: HostMetrics;
  hold!: LockHold;
  isStopping = false;
  readonly #local: LocalType;
  readonly #server: RequestServer;
  /** The hosts of all types on this thread. */
  readonly #group: Set<Host>;

  constructor(self: Self, local: LocalType) {
    const at = (this.at = innerOf(self).scheduler);
    this.type = local.profile.definition.type;
    this.pid = self.pid;
    this.process = at.find(self.pid) as LocalProcess;
    this.signal = self.signal;
    this.router = channelAt(at, this.type).router;
    this.map = this.router.map;
    this.#local = local;
    this.placement = new Placement(this);
    this.metrics = new HostMetrics(at, self.pid, this.router, () => this.placement.engine);
    this.#server = new RequestServer(this);
    this.#group = hostsAt.get(at) ?? new Set();
    hostsAt.set(at, this.#group.add(this));
  }

  get profile(): ClassProfile {
    return this.#local.profile;
  }

  get isPaused(): boolean {
    return this.map.current.isPaused === true;
  }

  get isThreadBusy(): boolean {
    const shards = [...this.#group].flatMap(({ placement }) => [...(placement.engine?.shards.values() ?? [])]);
    return shards.some(({ running }) => running.size > 0);
  }

  async run(): Promise<void> {
    const self = this.process;
    markInternal(self);
    self.duty = 'service';
    self.trapExit(true);
    // Listeners run in order, so the actors end before the lock is released.
    onAbort(self.signal, () => this.#onExit());
    let version = this.profile.definition.stateVersion;
    const hold = await this.#join(version).catch((error: unknown) => (asStoreError(error), null));
    if (hold === null || !self.alive) return;
    this.hold = hold;
    let published = Promise.resolve();
    const publish = (): Promise<void> | undefined =>
      version === (version = this.profile.definition.stateVersion) ? undefined : hold.setData(version);
    (this.#local.onReplaced = () => void (published = published.then(publish).catch(ignoreStoreError)))();
    const pids = (): Pid[] => this.placement.engine?.activations.pids ?? [];
    innerOf(self).becomeServer(hostInfo(self, this.type, pids));
    this.router.listeners.add(this.#onRoutesChanged);
    this.#place().catch((error: unknown) => this.fail(error));
    for (;;) {
      const message = await self.receive();
      if (isRequests(message)) this.#server.onRequests(message);
      else answerAsSupervisor(self, message, pids);
    }
  }

  fail(error: unknown): void {
    if (this.process.alive)
      innerOf(this.process).end(error instanceof StoreError ? tuple(Exit.shutdown, error.message) : reasonOf(error));
  }

  onCommit(changes: readonly Row<string | null>[]): void {
    this.#server.onCommit(changes);
    this.metrics.tellSoon();
  }

  #join(version: number): Promise<LockHold | null> {
    return acquire(this.at, {
      operation: 'actors',
      kind: 'actors',
      name: this.type,
      owner: this.process,
      permits: SHARED,
      data: version,
      onLost: () => innerOf(this.process).end(lockLostReason(this.type)),
      onStopping: () => {
        this.isStopping = true;
        this.placement.checkSoon();
        this.#endIfStoreIsSilent();
      },
    });
  }

  async #place(): Promise<void> {
    await this.router.members.read().catch(ignoreStoreError);
    await this.router.whenKnown();
    await this.placement.run();
    this.#server.flush();
    if (this.process.alive) innerOf(this.process).end(Exit.shutdown);
  }

  #endIfStoreIsSilent(before?: number, sinceMs = this.at.env.now()): void {
    const [{ env }, { engine, waitsSinceMs }] = [this.at, this.placement];
    const progress = engine?.owner.rows.progress;
    const silentSinceMs = progress === before ? sinceMs : env.now();
    if (!this.process.alive) return;
    if (env.now() > Math.max(waitsSinceMs, silentSinceMs) + STORE_MS) innerOf(this.process).end(Exit.shutdown);
    else env.setTimer(STOP_POLL_MS, () => this.#endIfStoreIsSilent(progress, silentSinceMs), true);
  }

  readonly #onRoutesChanged = (): void => {
    this.placement.checkSoon();
    this.placement.engine?.onRoutesChanged();
    this.metrics.tellSoon();
  };

  #onExit(): void {
    this.#group.delete(this);
    this.router.listeners.delete(this.#onRoutesChanged);
    this.placement.engine?.stop();
    this.#server.stop();
  }
}
