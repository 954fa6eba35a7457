/**
 * One run of a bucket in Redis: clients start, blows and operations happen as planned; then everything heals, all
 * servers must vote again and stay so, every history must be that of a register, and what has ended must be gone.
 */
import { readHeld } from '../../../kv/backends/redis/merging.ts';
import { OWN } from '../../../kv/backends/redis/scripts.ts';
import { streamOf } from '../../../kv/testing/random.ts';
import { Faults } from '../cluster/faults.ts';
import { HardStates } from '../cluster/hard-states.ts';
import { Onlookers } from '../cluster/onlookers.ts';
import { Operators } from '../cluster/operators.ts';
import { describeParameters, type Spec } from '../cluster/parameters.ts';
import { drawPlan, knobsOf, type Plan } from '../cluster/plan.ts';
import type { System } from '../cluster/system.ts';
import { Workload } from '../cluster/workload.ts';
import { Violation, violationOf } from '../invariants.ts';
import type { Knobs, ScenarioOptions, ScenarioReport } from '../scenario.ts';
import { Blows, drawBlows, type Blow, type BlowKind } from './blows.ts';
import { Members } from './members.ts';
import { RedisWorld } from './world.ts';

export interface RedisSpec extends Spec {
  /** Each is one of these kinds. */
  readonly kinds: readonly BlowKind[];
  /** Servers are emptied whether or not the others can give back what they had: the bucket may stop, and never lies. */
  readonly mayStop?: true;
}

interface RedisPlan extends Plan {
  readonly blows: readonly Blow[];
}

const PATIENCE_MS = 60_000;
/** Longer than any blow lasts, and than a server is kept for a client that merges. */
const CALM_MS = 25_000;
/** So long nothing may change when all is well. */
const STILL_MS = 2500;

function drawRedisPlan(seed: number, spec: RedisSpec, knobs: Knobs): RedisPlan {
  const plan = drawPlan(seed, { ...spec, isReckless: true }, knobs);
  const blows = drawBlows(streamOf(seed, 'blows'), spec.kinds, plan.parameters);
  // nothing else ends a key there
  const operations = plan.operations.map((one) => ({ ...one, bind: one.bind.slice(0, 1).map(() => 'until' as const) }));
  return { ...plan, operations, blows: blows.filter((_, i) => knobs[`blow${i + 1}`] !== 0) };
}

export function redisKnobs(seed: number, spec: RedisSpec): Knobs {
  const plan = drawRedisPlan(seed, spec, {});
  return { ...knobsOf(plan), ...Object.fromEntries(plan.blows.map((_, i) => [`blow${i + 1}`, 1])) };
}

class Run {
  readonly world: RedisWorld;
  readonly workload: Workload;
  readonly members: Members;
  readonly faults: Faults;
  readonly blows: Blows;
  readonly onlookers: Onlookers | null;
  readonly #plan: RedisPlan;
  readonly #mayStop: boolean;

  constructor(world: RedisWorld, plan: RedisPlan, mayStop: boolean) {
    this.world = world;
    this.#plan = plan;
    this.#mayStop = mayStop;
    this.workload = new Workload(world);
    this.members = new Members(world, () => {
      if (!mayStop) world.fail(new Violation('the bucket begins anew, and need not have lost anything'));
      this.workload.onDataLost();
    });
    const hardStates = new HardStates(world);
    this.faults = new Faults(world, hardStates, new Operators(world, hardStates), (site) =>
      this.workload.onSkewed(site),
    );
    this.blows = new Blows(world, this.members, mayStop);
    this.onlookers = plan.parameters.hasOnlookers ? new Onlookers(world) : null;
    world.hooks.onEnded = (site, life) => {
      this.workload.onLifeOver(site, life);
      this.onlookers?.onLifeOver(life);
    };
  }

  async go(): Promise<void> {
    const { world, workload, members } = this;
    const { startsMs, parameters, faults, operations, blows } = this.#plan;
    for (const site of world.sites) world.clockwork.after(startsMs[site.place] ?? 0, () => world.start(site));
    for (const blow of blows) this.blows.plan(blow);
    for (const fault of faults) this.faults.plan(fault);
    for (const operation of operations) workload.plan(operation);
    this.onlookers?.begin(parameters.busyMs);
    await world.run(parameters.busyMs);
    this.blows.heal();
    this.faults.heal();
    await this.#answers();
    await world.run(world.nowMs + CALM_MS, () => this.#isSettled());
    if (!this.#isSettled() && this.#mayStop) return workload.finish();
    await this.#until(() => this.#isSettled(), 'the servers do not all vote');
    const advice = world.errors.find((line) => /(?<!it is )empty/.test(line));
    if (advice !== undefined && !blows.some(({ kind }) => kind === 'replace' || kind === 'misname') && !this.#mayStop)
      throw new Violation(`all name the right servers, and the log says: ${advice}`);
    workload.readEverything();
    this.onlookers?.readEverything();
    await this.#answers();
    workload.finish();
    await this.onlookers?.finish();
    await this.#until(() => this.#isSettled() && this.#leftBehind().length === 0, 'not erased and forgotten');
    const before = members.counts.configurations;
    await world.run(world.nowMs + STILL_MS);
    if (!this.#mayStop && members.counts.configurations > before + 1)
      throw new Violation('configurations go on changing');
  }

  #isSettled(): boolean {
    const { servers, sites } = this.world;
    return servers.every((one) => this.members.isSettled(one)) && sites.every((site) => this.members.isWhole(site));
  }

  #answers(): Promise<void> {
    return this.#until(() => this.workload.openCount === 0 && !this.onlookers?.openCount, 'operations have no end');
  }

  async #until(isOver: () => boolean, what: string): Promise<void> {
    await this.world.run(this.world.nowMs + PATIENCE_MS, isOver);
    if (!isOver())
      throw new Violation(
        `${what}: ${this.workload.describeOpen()}${this.#leftBehind().join(', ')}\n${this.members.describe()}`,
      );
  }

  /** Keys of which no server has more than a trace, or a value whose time has come. */
  #leftBehind(): readonly string[] {
    const { servers, sites } = this.world;
    const pastMs = Math.min(...sites.map((site) => this.world.systemTimeOf(site)));
    const held = servers.flatMap((one) =>
      readHeld(
        [...this.members.hashOf(one)].filter(([field]) => field.startsWith('k') && !field.startsWith(OWN)).flat(),
      ),
    );
    const live = held.filter(([, { cell }]) => cell?.live === true && (cell.bind?.until ?? Infinity) > pastMs);
    return held.flatMap(([key]) => (live.some(([other]) => other === key) ? [] : [key.slice(-2)]));
  }
}

export async function runRedis(
  system: System,
  spec: RedisSpec,
  seed: number,
  { print, knobs = {} }: ScenarioOptions,
): Promise<ScenarioReport> {
  const plan = drawRedisPlan(seed, spec, knobs);
  const run = new Run(new RedisWorld(system, seed, plan.parameters, print), plan, spec.mayStop === true);
  let violation: string | null = null;
  try {
    await run.go();
  } catch (error) {
    violation = violationOf(error);
  }
  const { world, workload, members, blows, onlookers } = run;
  world.end();
  const parameters = `${describeParameters(plan.parameters)}; blows: ${plan.blows.map(({ kind }) => kind).join(', ')}`;
  const { events, digest } = world.journal;
  const counts = { ...workload.counts, ...blows.counts, ...members.counts, ...onlookers?.counts };
  return { violation, parameters, counts, events, digest };
}
