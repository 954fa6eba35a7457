/**
 * Membership alone, many times faster than whole nodes: the step machines of the cluster with real acceptors of one
 * bucket, while nodes are replaced, stop, lose their memory, stand still and are cut off, and seats come and go. Then
 * everything heals, and all must settle: every seat is taken by a member that votes, nobody waits, and every
 * acknowledged value is there.
 */
import { describeConfig } from '../../kv/membership/config.ts';
import { newestOf } from '../../kv/cluster/record/record.ts';
import type { ClusterEffect, ClusterInput } from '../../kv/cluster/state.ts';
import { statusOf, type ConfigStatus } from '../../kv/membership/status.ts';
import type { Config, NodeName } from '../../kv/paxos/messages.ts';
import { BUCKET, MemberWorld, type LeftOut } from '../kv/kit/member-world.ts';
import { Journal } from '../../kv/testing/journal.ts';
import { streamOf } from '../../kv/testing/random.ts';
import type { Knobs, Scenario, ScenarioReport } from './scenario.ts';

const TICK_MS = 20;
const PATIENCE_MS = 40_000;
/** So long all must be well, in a row. */
const CALM_MS = 600;
const KINDS = ['crash', 'stop', 'freeze', 'thaw', 'cut', 'join', 'resize', 'replace', 'replace', 'replace'] as const;

interface Act {
  readonly kind: (typeof KINDS)[number];
  readonly a: NodeName;
  readonly b: NodeName;
  readonly clusterSize: number;
  readonly isNoticed: boolean;
  /** Between 0 and 1, for whatever else has to be picked. */
  readonly roll: number;
  readonly thenMs: number;
}

interface Plan {
  readonly names: readonly NodeName[];
  readonly clusterSize: number;
  readonly acts: readonly Act[];
}

interface Variant {
  /** Machines without a seat are taken away for good, once everything has followed. */
  readonly isForGood?: boolean;
  /** Memory is lost without regard to what the others hold: needs an operator in the end. */
  readonly isCareless?: boolean;
  readonly leftOut?: LeftOut;
}

function drawPlan(seed: number, knobs: Knobs): Plan {
  const random = streamOf(seed, 'plan');
  const clusterSize = random.pick([3, 3, 3, 2, 4]);
  const names = Array.from({ length: clusterSize + random.pick([0, 1, 2, 2]) }, (_, i) => `n${i + 1}`);
  const acts = Array.from({ length: 3 + random.below(20) }, (_, i): Act => {
    const own = streamOf(seed, 'act', i);
    return {
      kind: own.pick(KINDS),
      a: own.pick(names),
      b: own.pick(names),
      clusterSize: 2 + own.below(Math.min(4, names.length - 1)),
      isNoticed: own.chance(0.5),
      roll: own.unit(),
      thenMs: own.between(0, own.chance(0.3) ? 2000 : 200),
    };
  });
  return { names, clusterSize, acts: acts.filter((_, i) => knobs[`act${i + 1}`] !== 0) };
}

class SettlingWorld extends MemberWorld {
  readonly journal: Journal;
  /** What nodes that stand still have not seen yet. */
  readonly #held: Map<NodeName, (() => void)[]> = new Map();
  readonly #plan: Plan;
  readonly #variant: Variant;
  /** How many of the decided configurations are in the journal. */
  #noted = 0;

  constructor(seed: number, plan: Plan, variant: Variant, journal: Journal) {
    const { clusterSize, names } = plan;
    const founders = names.slice(0, clusterSize);
    super({ seed, tickMs: TICK_MS, isOrdered: true, clusterSize, founders: () => founders }, variant.leftOut ?? null);
    this.#plan = plan;
    this.#variant = variant;
    this.journal = journal;
  }

  /** What did not hold, or null. */
  live(): string | null {
    const { names, acts } = this.#plan;
    for (const name of names) {
      this.startNode(name);
      this.run(this.random() * 100);
    }
    this.run(700);
    for (const act of acts) {
      for (const name of names) this.write(name);
      this.#take(act);
      this.#runAndStop(act.thenMs);
    }
    const staying = this.#heal();
    for (let calmMs = 0, waitedMs = 0; calmMs < CALM_MS && waitedMs < PATIENCE_MS; waitedMs += 200) {
      this.#runAndStop(200);
      for (const name of staying) if (this.#stateOf(name) === null) this.startNode(name);
      calmMs = this.#isWell(staying) ? calmMs + 200 : 0;
    }
    this.check();
    const [conflict] = this.conflicts();
    if (conflict !== undefined) return `two configurations for ${conflict}`;
    if (this.violations.length > 0) return this.violations.join('; ');
    return this.#isWell(staying)
      ? null
      : `it did not settle:\n${staying.map((name) => this.#describe(name)).join('\n')}`;
  }

  override input(name: NodeName, input: ClusterInput): void {
    const held = this.#held.get(name);
    if (held === undefined) super.input(name, input);
    else if (input.kind !== 'tick') held.push(() => super.input(name, input));
  }

  protected override onOther(to: NodeName, from: NodeName, body: unknown): void {
    const held = this.#held.get(to);
    if (held === undefined) super.onOther(to, from, body);
    else held.push(() => super.onOther(to, from, body));
  }

  protected override activate(name: NodeName): void {
    if (!this.#held.has(name)) super.activate(name);
  }

  protected override onEffect(name: NodeName, effect: ClusterEffect): void {
    super.onEffect(name, effect);
    const detail =
      effect.kind === 'send' ? `${effect.message.kind} to ${effect.to}` : effect.kind === 'log' ? effect.text : '';
    this.#note(name, effect.kind, detail);
  }

  #take({ kind, a, b, clusterSize, isNoticed, roll }: Act): void {
    const isUp = this.#stateOf(a) !== null;
    if (!isUp) {
      this.#note(a, 'starts');
      return this.startNode(a);
    }
    const mayGo = !this.#held.has(a) && this.#isSpare(a);
    switch (kind) {
      case 'crash':
        if (!mayGo) return;
        this.#note(a, 'crashes');
        return this.crash(a);
      case 'stop':
        if (!mayGo || this.#stateOf(a)?.isStopping === true) return;
        this.#note(a, 'stops');
        return this.ask(a, { kind: 'leave', bucket: null }, 1000);
      case 'freeze':
        if (this.#held.has(a)) return;
        this.#note(a, 'stands still');
        this.#held.set(a, []);
        for (const name of this.#plan.names) if (isNoticed && name !== a) this.input(name, { kind: 'down', name: a });
        return;
      case 'thaw':
        return this.#thaw(a);
      case 'cut':
      case 'join':
        if (a === b) return;
        this.#note(a, kind, b);
        return this.cut(a, b, kind === 'cut');
      case 'resize':
        this.#note(a, 'resizes', `to ${clusterSize}`);
        return this.ask(a, { kind, clusterSize }, 3000);
      case 'replace':
        return this.#replace(a, roll);
    }
  }

  #replace(at: NodeName, roll: number): void {
    const state = this.#stateOf(at);
    const status = state === null ? null : statusOf(state);
    if (status === null || status.clients.length === 0) return;
    const pick = (names: readonly NodeName[]): NodeName => names[Math.floor(roll * names.length)] as NodeName;
    const [leaving, joining] = [pick(status.members), pick(status.clients)];
    this.#note(at, 'replaces', `${leaving} by ${joining}`);
    this.ask(at, { kind: 'replaceMember', leaving, joining }, 3000);
  }

  /** Can the others go on, and give back what it holds? What is voted on may be decided, or will be. */
  #isSpare(name: NodeName): boolean {
    return this.#variant.isCareless === true || (!this.#isVoting() && this.canSpare(name));
  }

  #thaw(name: NodeName): void {
    const held = this.#held.get(name);
    if (held === undefined) return;
    this.#note(name, 'goes on');
    this.#held.delete(name);
    for (const see of held) see();
  }

  /** Who was asked to stop ends when it may; unless others failed meanwhile, as that would be two failures at once. */
  #runAndStop(forMs: number): void {
    for (let ranMs = 0; ranMs < forMs; ranMs += TICK_MS) {
      this.run(TICK_MS);
      this.#noteDecided();
      for (const name of this.#plan.names) {
        const state = this.#stateOf(name);
        if (state?.isStopping !== true || this.#held.has(name)) continue;
        if (state.requests.some(({ request }) => request.kind === 'leave') || !this.#isSpare(name)) continue;
        this.#note(name, 'ends');
        this.crash(name);
      }
    }
  }

  #noteDecided(): void {
    for (const [at, versions] of [...this.decided].slice(this.#noted)) {
      const config = JSON.parse([...versions][0] as string) as Config;
      this.journal.note(this.now, -1, 'decided', `${at}: ${describeConfig(config)}`);
    }
    this.#noted = this.decided.size;
  }

  /** Everything works again, on the machines that stay. */
  #heal(): readonly NodeName[] {
    const { names } = this.#plan;
    for (const a of names) for (const b of names) if (a < b) this.cut(a, b, false);
    for (const name of names) this.#thaw(name);
    const own = this.#newest('$c');
    const bucket = this.#newest(BUCKET);
    if (this.#variant.isForGood !== true || own === null || bucket === null || !this.#hasFollowed(own, bucket))
      return names;
    const staying = names.filter((name) => own.members.some((m) => m.name === name));
    if (staying.length < own.seats) return names;
    for (const name of names) {
      if (staying.includes(name)) continue;
      this.#note(name, 'is gone');
      this.crash(name);
    }
    return staying;
  }

  /** An operator waits for this before a machine is taken away. */
  #hasFollowed(own: Config, bucket: Config): boolean {
    const isComplete = [...this.nodes.values()].some(({ disk }) => disk?.buckets[BUCKET]?.complete === bucket.epoch);
    const isAlike = bucket.seats === own.seats && bucket.members.every((m) => own.members.some((o) => o.id === m.id));
    return (isComplete || bucket.epoch === 1) && isAlike && !this.#isVoting();
  }

  /** Is a configuration voted on that may be decided yet? */
  #isVoting(): boolean {
    return [...this.nodes.values()].some(
      ({ disk }) =>
        disk !== null && [disk.system, ...Object.values(disk.buckets)].some(({ vote }) => vote.config !== null),
    );
  }

  #newest(chain: string): Config | null {
    let newest: Config | null = null;
    for (const { disk } of this.nodes.values()) {
      const known = disk === null ? undefined : chain === '$c' ? disk.system : disk.buckets[chain];
      const config = known === undefined ? null : newestOf(known);
      if (config !== null && config.epoch > (newest?.epoch ?? 0)) newest = config;
    }
    return newest;
  }

  #isWell(names: readonly NodeName[]): boolean {
    return names.every((name) => {
      const state = this.#stateOf(name);
      const status = state === null ? null : statusOf(state);
      if (status === null || status.configuration === null) return false;
      const { configuration, buckets, members, clients, waits } = status;
      const isWhole = ({ seats, members: M }: ConfigStatus): boolean =>
        seats === configuration.seats &&
        M.length === Math.min(seats, names.length) &&
        M.every((member) => member.state === 'active' && members.includes(member.name));
      const isWell = isWhole(configuration) && buckets.every(isWhole);
      // clients that lost each other for long need not find each other again
      if (clients.includes(name)) return isWell;
      return isWell && members.length + clients.length === names.length && waits.length === 0;
    });
  }

  #describe(name: NodeName): string {
    const state = this.#stateOf(name);
    if (state === null) return `${name} does not run`;
    const { connected, clusterSize, waits } = statusOf(state);
    return `${name} sees ${connected} of ${clusterSize}, waits: ${waits.join('; ') || 'no'}`;
  }

  #stateOf(name: NodeName) {
    return this.nodes.get(name)?.state ?? null;
  }

  #note(name: NodeName, what: string, detail = ''): void {
    this.journal.note(this.now, this.#plan.names.indexOf(name), what, detail);
  }
}

function createScenario(name: string, about: string, variant: Variant): Scenario {
  return {
    name: `settling/${name}`,
    about,
    ...(variant.isCareless === true || variant.leftOut !== undefined ? { mustFail: true as const } : {}),
    run: (seed, { print, knobs = {} }): Promise<ScenarioReport> => {
      const plan = drawPlan(seed, knobs);
      const journal = new Journal(print);
      const world = new SettlingWorld(seed, plan, variant, journal);
      const violation = world.live();
      const { events, digest } = journal;
      const counts = {
        acts: plan.acts.length,
        acknowledged: world.acknowledged.size,
        configurations: world.decided.size,
      };
      const parameters = `${plan.names.length} machines for ${plan.clusterSize} seats, ${plan.acts.length} acts`;
      return Promise.resolve({ violation, parameters, counts, events, digest });
    },
    knobs: (seed) => Object.fromEntries(drawPlan(seed, {}).acts.map((_, i) => [`act${i + 1}`, 1])),
  };
}

export const SETTLING_SCENARIOS: readonly Scenario[] = [
  createScenario('all', 'membership alone: seats come and go, nodes fail, and all are back in the end', {}),
  createScenario('for-good', 'the same, and machines that lost their seat do not come back', { isForGood: true }),
  createScenario('careless', 'negative control: memory is lost without regard to what the others hold', {
    isCareless: true,
  }),
  createScenario('no-merge', 'negative control: joiners vote without what was decided before', { leftOut: 'merge' }),
];
