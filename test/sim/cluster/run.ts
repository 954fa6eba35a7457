/**
 * One run of the cluster simulation, which runs the whole library on simulated machines. The nodes bootstrap a cluster,
 * and faults and operations happen as planned. Then all faults heal. Every operation must end, the cluster must settle,
 * keys whose lifetime has ended must be purged, and the nodes must stop without leaving processes or timers behind.
 */
import { decodeValue } from '../../../kv/key.ts';
import { isLower } from '../../../kv/paxos/ballot.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { Violation, violationOf } from '../invariants.ts';
import type { ScenarioOptions, ScenarioReport } from '../scenario.ts';
import { ActorWorkload } from './actor-workload.ts';
import { Checks, type Reset } from './checks.ts';
import { Faults } from './faults.ts';
import { Forger } from './forger.ts';
import { HardStates } from './hard-states.ts';
import { JobWorkload } from './job-workload.ts';
import { Ledger } from './ledger.ts';
import { LockWorkload, type Await } from './lock-workload.ts';
import { ListWatchWorkload } from './list-watch-workload.ts';
import { Operators } from './operators.ts';
import { describeParameters, type Spec } from './parameters.ts';
import { drawPlan, type Plan } from './plan.ts';
import type { Entry, Key, System } from './system.ts';
import { TransferWorkload } from './transfer-workload.ts';
import { Workload } from './workload.ts';
import { World } from './world.ts';

/** The timeout of each phase, in virtual time. */
const PHASE_MS = 60_000;
/** On slow disks, the timeout is this many disk operations instead. */
const SAVES_MAX = 150;
/** How often an operator checks whether the cluster needs a reset. */
const RESCUE_MS = 1500;

class Run {
  readonly world: World;
  readonly hardStates: HardStates;
  readonly ledger: Ledger;
  readonly workload: Workload;
  readonly checks: Checks;
  readonly operators: Operators;
  readonly faults: Faults;
  readonly forger: Forger;
  readonly locks: LockWorkload | null;
  readonly actors: ActorWorkload | TransferWorkload | JobWorkload | null;
  readonly listsAndWatches: ListWatchWorkload | null;
  readonly #plan: Plan;
  #isStopping = false;

  constructor(system: System, seed: number, plan: Plan, print: ((line: string) => void) | null) {
    this.#plan = plan;
    const world = new World(system, seed, plan.parameters, print);
    this.world = world;
    const hardStates = (this.hardStates = new HardStates(world));
    this.workload = new Workload(world);
    this.ledger = new Ledger(world, hardStates);
    this.checks = new Checks(world, hardStates, {
      onSaved: (site) => this.faults.onSaved(site),
      onReset: (reset) => this.#onReset(reset),
    });
    this.operators = new Operators(world, hardStates);
    this.faults = new Faults(world, hardStates, this.operators, (site) => {
      this.workload.onSkewed(site);
      this.locks?.checks.onClockSet(site);
    });
    this.forger = new Forger(world);
    const { locks, actors, transfers, jobs } = plan.parameters;
    if (jobs !== null) this.actors = new JobWorkload(world, jobs);
    else this.actors = transfers ? new TransferWorkload(world, transfers) : actors && new ActorWorkload(world, actors);
    this.locks =
      locks === null || this.actors !== null
        ? null
        : new LockWorkload(
            world,
            locks,
            plan.faults.length === 0 && locks.backendFaults === 0 && plan.parameters.postgres === null,
          );
    this.listsAndWatches = plan.parameters.hasListsAndWatches ? new ListWatchWorkload(world) : null;
    world.hooks = {
      onEnded: (site, life) => {
        if (plan.parameters.storage === 'memory') hardStates.loseTables(site);
        this.operators.onLifeOver(site);
        this.workload.onLifeOver(site, life);
        this.locks?.onLifeOver(life);
        this.actors?.onLifeOver(life);
        this.listsAndWatches?.onLifeOver(life);
      },
      onLost: (site, other) => this.workload.onLost(site, other),
    };
  }

  async go({ staysAvailable }: Spec): Promise<void> {
    const { world, workload } = this;
    const { startsMs, parameters, faults, operations, requests } = this.#plan;
    for (const site of world.sites)
      world.clockwork.after(startsMs[site.place] ?? 0, () => site.lives === 0 && world.start(site));
    if (!parameters.faultsFromStart) await this.#settle('the bootstrap');
    if (world.postgres !== null) world.postgres.isFaulty = true;
    for (const fault of faults) this.faults.plan(fault);
    for (const operation of operations) workload.plan(operation);
    this.locks?.begin(requests);
    this.actors?.begin(this.#plan);
    if (parameters.isForged) this.forger.forge(world.nowMs + parameters.busyMs);
    this.ledger.begin();
    if (parameters.isReckless || parameters.sizeVaries) this.#rescue();
    this.listsAndWatches?.begin(world.nowMs + parameters.busyMs);
    await world.run(world.nowMs + parameters.busyMs, () => this.#check());
    if (staysAvailable) await this.#checkAvailable();
    this.faults.heal();
    this.ledger.heal();
    world.backend.isHealed = true;
    if (world.postgres !== null) world.postgres.isFaulty = false;
    await this.#waitForResults();
    await this.#settle('healing');
    workload.endOwners();
    workload.readEverything();
    this.ledger.readEverything();
    this.listsAndWatches?.readEverything();
    await this.#waitForResults();
    await this.#until(
      () => this.#findUnpurged().length === 0,
      () => `keys that were not erased and purged: ${this.#findUnpurged().join(', ')}`,
    );
    workload.finish();
    const until: Await = (describeMissing, timeoutMs) =>
      this.#until(
        () => describeMissing().length === 0,
        () => describeMissing().join(', '),
        timeoutMs,
      );
    await this.locks?.finish(until);
    await this.actors?.finish(until);
    await this.listsAndWatches?.finish();
    await this.#stop();
  }

  #onReset(reset: Reset): void {
    if (reset === 'forced') this.workload.onForced();
    else this.workload.onDataLost();
    this.ledger.onDataLost();
    this.locks?.writes.onDataLost();
  }

  /** Resets the cluster only if the injected losses have left no other way. Any other blocked cluster fails the run. */
  #rescue(): void {
    const { world, hardStates, operators } = this;
    world.clockwork.after(RESCUE_MS, () => this.#rescue());
    if (this.#isStopping || operators.isForcing || !hardStates.isBeyondRepair()) return;
    // A memory cluster restarts empty by itself when no member has data.
    if (world.parameters.storage === 'disk' || hardStates.hasData(hardStates.newest as ClusterConfig))
      operators.forceReset();
  }

  /** Checks that the nodes that are still running answer every read. */
  async #checkAvailable(): Promise<void> {
    const { world, workload } = this;
    await this.#until(
      () => !world.sites.some((site) => site.life !== null && site.isStopping),
      () => 'a node did not stop',
    );
    await this.#waitForResults();
    const failures = (): number => workload.counts.noQuorum + workload.counts.unknown;
    const before = failures();
    workload.readEverything();
    await this.#waitForResults();
    if (failures() > before)
      throw new Violation(`the store stopped serving after one machine was lost:\n${this.checks.describeUnsettled()}`);
  }

  #settle(after: string): Promise<void> {
    return this.#until(
      () => this.checks.isSettled(),
      () => `the cluster did not settle after ${after}:\n${this.checks.describeUnsettled()}`,
    );
  }

  #waitForResults(): Promise<void> {
    return this.#until(
      () =>
        [this.workload, this.ledger, this.operators, this.locks, this.actors, this.listsAndWatches].every(
          (part) => !part?.openCount,
        ),
      () =>
        `operations did not finish: ${this.workload.describeOpen()}${(this.locks ?? this.actors)?.describeOpen() ?? ''}, ` +
        `${this.operators.openCount} operator requests\n${this.checks.describeUnsettled()}`,
    );
  }

  async #until(isOver: () => boolean, describe: () => string, timeoutMs = PHASE_MS): Promise<void> {
    const { world } = this;
    await world.run(world.nowMs + Math.max(timeoutMs, SAVES_MAX * world.parameters.saveMs[1]), () => {
      this.#check();
      return isOver();
    });
    if (!isOver()) throw new Violation(describe());
  }

  #check(): boolean {
    this.checks.check();
    this.ledger.check();
    this.locks?.check();
    this.actors?.check();
    return false;
  }

  /**
   * Lists the keys that still have an entry although their lifetime has ended, they were erased, or they never existed.
   */
  #findUnpurged(): readonly string[] {
    const ended = this.workload.ended();
    const newest = new Map<Key, { readonly entry: Entry; readonly name: string }>();
    for (const site of this.world.sites) {
      const acceptor = this.world.tableOf(site);
      for (const [key, entry] of acceptor?.active === true ? acceptor.keys : []) {
        const known = newest.get(key)?.entry;
        // A classic acceptance dominates a fast one. The entry of a member that missed the newest acceptance is
        // ignored.
        const isNewer =
          known === undefined || (known.fast === entry.fast ? isLower(known.acceptedAt, entry.acceptedAt) : known.fast);
        if (isNewer) newest.set(key, { entry, name: site.name });
      }
    }
    return [...newest].flatMap(([key, { entry, name }]) => {
      const creator = entry.cell?.live === true ? ((decodeValue(entry.cell.value) as number[])[0] as number) : null;
      if (creator !== null && !ended.has(creator)) return [];
      return [
        `${key.slice(-2)}: ${creator === null ? 'an entry without a value' : `the value of ${creator}`} on ${name}`,
      ];
    });
  }

  async #stop(): Promise<void> {
    const { world } = this;
    this.#isStopping = true;
    const stopping = world.sites.map((site) => ({ site, life: site.life, node: site.quorate?.node }));
    for (const { site } of stopping) world.stop(site).catch((error: unknown) => world.fail(error as Error));
    await this.#until(
      () => world.sites.every((site) => site.life === null),
      () => 'a node did not stop',
    );
    for (const { site, life, node } of stopping) {
      const processes = node?.scheduler.processCount ?? 0;
      if (processes > 0) throw new Violation(`${site.name} stopped and left ${processes} processes behind`);
      // Actors are released during the shutdown. An operation that outlives its bucket ends a few milliseconds later.
      if (this.actors !== null && world.postgres === null) continue;
      if ((life?.timers ?? 0) > 0) throw new Violation(`${site.name} stopped and left ${life?.timers} timers behind`);
    }
  }
}

export async function runCluster(
  system: System,
  spec: Spec,
  seed: number,
  { print, knobs = {} }: ScenarioOptions,
): Promise<ScenarioReport> {
  const plan = drawPlan(seed, spec, knobs);
  const run = new Run(system, seed, plan, print);
  let violation: string | null = null;
  try {
    await run.go(spec);
  } catch (error) {
    violation = violationOf(error);
  }
  const { world, workload, ledger, faults, forger, checks, operators, locks, actors, listsAndWatches } = run;
  world.end();
  const { events, digest } = world.journal;
  const counts = {
    ...workload.counts,
    ...ledger.counts,
    ...faults.counts,
    ...forger.counts,
    ...checks.counts,
    ...operators.counts,
    ...listsAndWatches?.counts,
    ...locks?.counts,
    ...actors?.counts,
    ...world.postgres?.server.counts,
  };
  return { violation, parameters: describeParameters(plan.parameters), counts, events, digest };
}
