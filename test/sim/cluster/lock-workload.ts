/** Runs the planned requests for locks and roles, and checks that each of them ends and leaves nothing behind. */
import { nameInKey } from '../../../kv/backends/registers.ts';
import { LEASE_PREFIX } from '../../../kv/coordination/leases/lease.ts';
import { lockPrefix } from '../../../kv/coordination/lock-server/queue.ts';
import { decodeKey } from '../../../kv/key.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import type { FencedWrites } from './fenced-writes.ts';
import { LockCallers, promptMs, sleepOn, type Call, type CallerContext } from './lock-callers.ts';
import { isHolding, LockChecks } from './lock-checks.ts';
import { plainRequest, ROLE_KINDS, type LockParameters, type PlannedRequest, type RequestKind } from './lock-plan.ts';
import { RoleCallers } from './role-callers.ts';
import type { Hold, Pid, Quorate, Self } from './system.ts';
import type { Site, World } from './world.ts';

/** Runs the world until `describeMissing` returns nothing, and fails if that takes too long. */
export type Await = (describeMissing: () => string[], timeoutMs?: number) => Promise<void>;

/** The errors that a request may end with. Those in `DISTURBED` are allowed only with faults or steals. */
const CANCELLED: readonly string[] = ['aborted', 'timeout'];
const DISTURBED: readonly string[] = ['lock_lost', 'stopped', 'no_bucket'];
/** Further errors that are allowed for a request that does not wait for a quorum. */
const REFUSED: readonly string[] = ['no_quorum', 'unknown'];
const RETRY_MS = 200;
/** The time allowed for cleanup. The library removes the entries of expired leases after a minute. */
const SWEPT_MS = 150_000;

interface OpenRequest {
  readonly request: PlannedRequest;
  readonly life: Incarnation;
  readonly quorate: Quorate;
  readonly abort: AbortController;
  readonly pid: Pid;
}

export class LockWorkload implements CallerContext {
  readonly world: World;
  readonly locks: LockParameters;
  readonly checks: LockChecks;
  readonly isCalm: boolean;
  readonly #counts = { requested: 0, granted: 0, lostLocks: 0, failedRequests: 0 };
  readonly #lockCallers: LockCallers;
  readonly #roleCallers: RoleCallers;
  readonly #open = new Map<number, OpenRequest>();
  /** For each node, a background process that runs until all requests have ended. */
  readonly #backgroundPids = new Map<Incarnation, Pid>();
  /** The request that was made while no other was open, until the next one is made. */
  #aloneId: number | null = null;
  /** Whether a request has been abandoned. Its entry is removed after it has ended. */
  #isAnyCancelled = false;
  #runsBackground = false;
  #planned = 0;
  #progressMs = 0;

  constructor(world: World, locks: LockParameters, isCalm: boolean) {
    this.world = world;
    this.locks = locks;
    this.isCalm = isCalm;
    this.checks = new LockChecks(world, locks);
    world.backend.onExpired = (owner) => this.checks.onLeaseExpired(owner);
    this.#lockCallers = new LockCallers(this);
    this.#roleCallers = new RoleCallers(this);
  }

  get writes(): FencedWrites {
    return this.#lockCallers.writes;
  }

  get counts(): Record<string, number> {
    return { ...this.#counts, ...this.writes.counts, ...this.#roleCallers.counts };
  }

  get openCount(): number {
    return this.#planned + this.#open.size + this.writes.openCount;
  }

  describeOpen(): string {
    return Array.from(
      this.#open.values(),
      ({ request: { id, kind, key }, life }) => `request ${id} (${kind} ${key}) on ${life.machine.name}`,
    ).join(', ');
  }

  begin(requests: readonly PlannedRequest[]): void {
    this.#runsBackground = true;
    for (const request of requests) this.#plan(request, false);
  }

  /** Runs after every event. */
  check(): void {
    this.checks.check();
    if (this.isCalm) this.#checkProgress();
    for (const { life, quorate, isStopping } of this.#runsBackground ? this.world.sites : [])
      if (life !== null && quorate !== null && !life.isFrozen && !isStopping && !this.#backgroundPids.has(life))
        this.#backgroundPids.set(
          life,
          quorate.node.spawn((self) => this.#runBackground(self, life)),
        );
  }

  onLifeOver(life: Incarnation): void {
    for (const [id, open] of this.#open) if (open.life === life) this.#close(id, 'its node has ended');
  }

  hasBeenAlone(id: number): boolean {
    return this.#aloneId === id;
  }

  onGranted(key: number): void {
    this.#counts.granted += 1;
    this.#onHandoff(key);
  }

  /** After the faults have healed, every lock and role must be available, and then every register must disappear. */
  async finish(until: Await): Promise<void> {
    const { sites, random, system } = this.world;
    const ticks = this.#roleCallers.counts.ticks;
    // `withLock` waits up to one lease for a function that has lost its lock, with a timer that outlives the node.
    const quietMs = this.world.nowMs + Math.max(...this.locks.leasesMs);
    await this.#checkQueuesEmpty(until);
    const kinds: RequestKind[] = ['withLock', ...(this.locks.hasRoles ? ROLE_KINDS : [])];
    for (let key = 0, id = 1000; key < this.locks.keys; key++)
      for (const kind of kinds) this.#plan(plainRequest(++id, kind, random.pick(sites).place, key), true);
    await until(() => (this.openCount === 0 ? [] : [`not served after healing: ${this.describeOpen()}`]));
    if (this.locks.hasRoles) await until(() => this.#roleCallers.describeMissing(ticks));
    this.#runsBackground = false;
    for (const { life, quorate } of sites) {
      const pid = life && this.#backgroundPids.get(life);
      if (pid) quorate?.node.spawn((self) => self.exit(pid, system.Exit.kill));
    }
    let [leaks, checkedMs] = [[] as string[], -Infinity];
    await until(() => {
      // Reading the tables after every event would take a quarter of the run's time.
      if (this.world.nowMs > checkedMs + RETRY_MS)
        [leaks, checkedMs] = [sites.flatMap((site) => this.#describeLeaks(site)), this.world.nowMs];
      return leaks;
    }, SWEPT_MS);
    await until(() => (this.world.nowMs > quietMs ? [] : ['the longest lease has not passed']));
  }

  /** Waits until all queues are empty. No request remains, so any entry of a live lease is stranded. */
  async #checkQueuesEmpty(until: Await): Promise<void> {
    const { life, quorate } = this.world.sites[0] as Site;
    let missing = ['the locks cannot be listed'];
    quorate?.node.spawn(async () => {
      for (; missing.length > 0; await sleepOn(life as Incarnation, RETRY_MS)) {
        const listed = await this.world.system.Paxtor.query().catch(() => null);
        const stranded = listed?.filter(({ key }) => typeof key === 'number');
        missing =
          stranded?.map(
            ({ key, holders }) => `${holders[0]?.node} still holds lock ${String(key)} without a request`,
          ) ?? missing;
      }
    });
    await until(() => missing);
  }

  #describeLeaks(site: Site): string[] {
    const acceptor = this.world.tableOf(site, this.world.bucket);
    const keys = acceptor?.active === true ? [...acceptor.keys.keys()] : this.#leftInPostgres();
    return keys
      .filter((key) => key.includes('$lock') || key.includes('$lease'))
      .map((key) => `${site.name} still stores ${Array.from(decodeKey(key) as unknown[], String).join(' ')}`);
  }

  /**
   * Lists the registers that should be gone from Postgres. Each running node may keep one lease. A stalled write can
   * add an entry of an expired lease after the last sweep. It blocks no request, so a run with stalls may leave it.
   */
  #leftInPostgres(): string[] {
    const stored = this.world.postgres?.server.tables.values.committed.values() ?? [];
    const rows = [...stored].filter(({ bytes }) => bytes !== null);
    const leases = rows.map(({ key }) => key).filter((key) => key.startsWith(LEASE_PREFIX));
    const hasStalls = (this.world.parameters.postgres?.faults ?? 0) > 0;
    const hasLiveEntry = (bytes: string | null): boolean =>
      leases.some((key) => bytes?.includes(String(nameInKey(key))));
    const queues = rows.filter(({ key, bytes }) => key.startsWith(lockPrefix()) && (!hasStalls || hasLiveEntry(bytes)));
    return [...queues.map(({ key }) => key), ...leases.slice(this.world.sites.length)];
  }

  async #runBackground(self: Self, life: Incarnation): Promise<void> {
    if (this.locks.hasRoles) await this.#roleCallers.startBackground(self, life);
    const { signal } = self;
    const untilLost = (hold: Hold): Promise<unknown> => {
      const state = { isActive: () => isHolding(hold), isPromiseVoid: () => signal.aborted };
      this.checks.onHeld({ name: 'the resident', resource: life.machine.name, life, hold, ...state });
      return new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
    };
    for (; this.locks.keepsLeases && !signal.aborted; await sleepOn(life, RETRY_MS))
      await this.world.system.withLock(life.machine.name, untilLost).catch(() => null);
    await self.receive(() => false);
  }

  /** Without faults, a lock that is requested is never free for long. `withLocks` may hold one while it waits. */
  #checkProgress(): void {
    const { nowMs } = this.world;
    const isHeld = Array.from({ length: this.locks.keys }).some((_, key) => this.checks.isHeld(`lock ${key}`));
    // A function whose lock was stolen still keeps the requests of its node waiting.
    if (isHeld || this.#lockCallers.working.size > 0 || this.#open.size === 0 || this.locks.hasRoles)
      this.#progressMs = nowMs;
    else if (nowMs > this.#progressMs + promptMs(this.world))
      throw new Violation(`all locks are free, but these requests wait: ${this.describeOpen()}`);
  }

  #plan(request: PlannedRequest, isProbe: boolean): void {
    this.#planned += 1;
    this.world.clockwork.after(request.atMs, () => {
      this.#planned -= 1;
      this.#start(request, isProbe);
    });
  }

  #start(request: PlannedRequest, isProbe: boolean): void {
    const { id, place, kind, key, mode, permits, timeoutMs, isFenced, cancel } = request;
    const { life, quorate, isStopping } = this.world.sites[place] as Site;
    if (life === null || quorate === null || life.isFrozen || isStopping) return;
    const [name, sinceMs, abort] = [`request ${id}`, this.world.nowMs, new AbortController()];
    this.#counts.requested += 1;
    this.#aloneId = this.#open.size === 0 && !this.#isAnyCancelled ? id : null;
    this.#progressMs = sinceMs;
    this.world.note(place, name, `${kind} ${key}, ${mode}, permits ${permits}${isFenced ? ', fenced' : ''}`);
    const wait = { signal: abort.signal, timeoutMs, takeover: isFenced ? 'fenced' : 'exclusive' } as const;
    const pid = quorate.node.spawn((self) => this.#run({ name, request, self, life, quorate, sinceMs, wait, isProbe }));
    const open = { request, life, quorate, abort, pid };
    this.#open.set(id, open);
    if (cancel?.from === 'request') this.#cancelLater(open);
  }

  async #run(call: Call): Promise<void> {
    const { request, self, isProbe } = call;
    const close = (how: string, isServed: boolean): void => {
      if (this.#open.get(request.id)?.pid.equals(self.pid) !== true) return;
      this.#close(request.id, how);
      if (isProbe && !isServed) this.#plan({ ...request, atMs: RETRY_MS }, true);
    };
    self.signal.addEventListener('abort', () => close('its process has exited', false));
    try {
      await this.#callerOf(call);
      close('done', true);
    } catch (error) {
      if (self.signal.aborted || call.life.isOver) return;
      close(this.#checkError(call, error), false);
      // The exit of the process would remove a request that the error has left behind.
      if (request.kind === 'process') await self.receive();
    }
  }

  #callerOf(call: Call): Promise<void> {
    const { kind } = call.request;
    if (kind === 'withLock' || kind === 'withLocks') return this.#lockCallers.withLocks(call);
    return kind === 'process' ? this.#lockCallers.process(call) : this.#roleCallers[kind](call);
  }

  /** Fails the run unless the request may end with this error, and returns the error's code. */
  #checkError({ name, request: { kind, mode } }: Call, error: unknown): string {
    const { CallError, StartError } = this.world.system;
    const { code = '' } = error as { code?: string };
    const isServer = kind === 'singleton' || kind === 'global';
    const isDisturbed = DISTURBED.includes(code) || ((mode !== 'wait' || isServer) && REFUSED.includes(code));
    const isExpected =
      CANCELLED.includes(code) ||
      (kind === 'global' && code === 'already_started') ||
      (!this.isCalm && isServer && (error instanceof CallError || error instanceof StartError)) ||
      ((!this.isCalm || this.locks.steals > 0) && isDisturbed);
    if (!isExpected)
      this.world.fail(new Violation(`${name} (${kind}) failed with the unexpected error ${code}: ${String(error)}`));
    this.#counts[code === 'lock_lost' ? 'lostLocks' : 'failedRequests'] += 1;
    return code;
  }

  #onHandoff(key: number): void {
    this.#progressMs = this.world.nowMs;
    for (const open of this.#open.values())
      if (open.request.key === key && open.request.cancel?.from === 'handoff') this.#cancelLater(open);
  }

  #cancelLater({ request: { id, cancel }, life, quorate, pid, abort }: OpenRequest): void {
    life.after(cancel?.afterMs ?? 0, '', () => {
      if (!this.#open.has(id) || abort.signal.aborted || quorate.node.isStopping) return;
      this.world.note(life.machine.place, `request ${id} is canceled`, cancel?.how);
      const reason = cancel?.how === 'kill' ? this.world.system.Exit.kill : 'cancelled';
      if (cancel?.how === 'abort') abort.abort();
      else quorate.node.spawn((self) => self.exit(pid, reason));
    });
  }

  #close(id: number, how: string): void {
    const { request, life } = this.#open.get(id) as OpenRequest;
    this.#open.delete(id);
    this.#isAnyCancelled ||= how !== 'done';
    this.world.note(life.machine.place, `request ${id} has ended`, how);
    this.#onHandoff(request.key);
  }
}
