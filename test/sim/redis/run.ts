/**
 * One run of Redis mode. Faults and operations happen as planned, and then everything heals. All servers must vote
 * again, the membership must stop changing, every history must be linearizable, and all garbage must be purged.
 */
import { NEXT_CONFIG_KEY } from '../../../kv/backends/redis/config.ts';
import { decodeEntry } from '../../../kv/backends/redis/encoding.ts';
import { streamOf } from '../../../kv/tools/testing/random.ts';
import type { System } from '../cluster/system.ts';
import { Violation, violationOf } from '../invariants.ts';
import type { Knobs, ScenarioOptions, ScenarioReport } from '../scenario.ts';
import { drawFaults, Faults, type Fault, type FaultKind } from './faults.ts';
import { Invariants } from './invariants.ts';
import { drawCalls, Workload, type Call } from './workload.ts';
import { RedisWorld } from './world.ts';

export interface RedisSpec {
  readonly kinds: readonly FaultKind[];
  readonly sizes?: readonly number[];
  /** Too many servers may lose their data. The store may then stop or restart empty, but must not return wrong data. */
  readonly mayStop?: true;
}

interface Plan {
  readonly size: number;
  readonly busyMs: number;
  readonly calls: readonly Call[];
  readonly faults: readonly Fault[];
}

/** Longer than any fault lasts. */
const HEAL_MS = 30_000;
const QUIET_MS = 2500;

function drawPlan(seed: number, { kinds, sizes = [3, 3, 3, 4, 5] }: RedisSpec, knobs: Knobs): Plan {
  const random = streamOf(seed, 'plan');
  const [size, busyMs] = [random.pick(sizes), random.between(3000, 12_000)];
  const calls = drawCalls(random, busyMs).filter(({ id }) => knobs[`op${id}`] !== 0);
  const faults = drawFaults(random, kinds, busyMs).filter((_, i) => knobs[`fault${i + 1}`] !== 0);
  return { size, busyMs, calls, faults };
}

export function redisKnobs(seed: number, spec: RedisSpec): Knobs {
  const { calls, faults } = drawPlan(seed, spec, {});
  const names = [...calls.map(({ id }) => `op${id}`), ...faults.map((_, i) => `fault${i + 1}`)];
  return Object.fromEntries(names.map((name) => [name, 1]));
}

class Run {
  readonly world: RedisWorld;
  readonly invariants: Invariants;
  readonly workload: Workload;
  readonly faults: Faults;
  readonly #mayStop: boolean;

  constructor(world: RedisWorld, mayStop: boolean) {
    this.world = world;
    this.#mayStop = mayStop;
    this.invariants = new Invariants(world, () => {
      if (!mayStop && this.workload.counts.answered > 0)
        world.fail('the store restarted empty, although its servers still had the data');
      this.workload.onRestartedEmpty();
    });
    this.workload = new Workload(world, this.invariants);
    this.faults = new Faults(world, this.invariants, mayStop);
  }

  async go({ busyMs, calls, faults }: Plan): Promise<void> {
    const { world, workload, invariants } = this;
    for (const one of world.instances) world.clockwork.after(world.random.between(0, 100), () => world.start(one));
    for (const fault of faults) this.faults.plan(fault);
    for (const call of calls) world.clockwork.after(call.atMs, () => void workload.call(call));
    await world.run(busyMs);
    this.faults.isHealed = true;
    await this.#until(() => workload.isIdle, 'operations did not finish after healing');
    if (this.#mayStop) await world.run(HEAL_MS, () => this.#isSettled());
    if (this.#mayStop && !this.#isSettled()) return workload.finish();
    await this.#until(() => this.#isSettled(), 'not all servers vote after healing');
    workload.readEverything();
    await this.#until(() => workload.isIdle, 'operations did not finish after healing');
    workload.finish();
    await this.#until(() => this.#isSettled() && !this.#hasGarbage(), 'garbage was not purged after healing');
    const before = invariants.counts.configurations;
    await world.run(QUIET_MS);
    if (invariants.counts.configurations > before + 2) throw new Violation('the configuration keeps changing');
  }

  #isSettled(): boolean {
    const { invariants, world } = this;
    const isServing = world.instances.every(({ backend }) => backend?.outage === null);
    return isServing && invariants.addresses.every((address) => invariants.isSettled(address));
  }

  /** Whether some server has an entry for a key that has a value on no server. */
  #hasGarbage(): boolean {
    const entries = this.invariants.addresses
      .flatMap((address) => [...this.invariants.hashAt(address)])
      .filter(([field]) => field.startsWith('k') && field !== `k${NEXT_CONFIG_KEY}`);
    const live = new Set(entries.filter(([, entry]) => decodeEntry(entry, '').cell?.live).map(([field]) => field));
    return entries.some(([field]) => !live.has(field));
  }

  async #until(isOver: () => boolean, otherwise: string): Promise<void> {
    // Some conditions are too slow to be evaluated after every event.
    for (const endMs = this.world.nowMs + 2 * HEAL_MS; !isOver(); await this.world.run(100))
      if (this.world.nowMs > endMs) throw new Violation(`${otherwise}\n${this.invariants.describe()}`);
  }
}

export async function runRedis(
  system: System,
  spec: RedisSpec,
  seed: number,
  { print, knobs = {} }: ScenarioOptions,
): Promise<ScenarioReport> {
  const plan = drawPlan(seed, spec, knobs);
  const run = new Run(new RedisWorld(system, seed, plan.size, print), spec.mayStop === true);
  const violation = await run.go(plan).then(() => null, violationOf);
  const { world, workload, invariants, faults } = run;
  for (const instance of world.instances) world.crash(instance);
  const kinds = plan.faults.map(({ kind }) => kind).join(', ');
  const parameters = `${plan.size} servers, ${plan.calls.length} operations in ${Math.round(plan.busyMs)} ms; faults: ${kinds}`;
  const { events, digest } = world.journal;
  return {
    violation,
    parameters,
    counts: { ...workload.counts, ...faults.counts, ...invariants.counts },
    events,
    digest,
  };
}
