/** What the hosts and readers of one run share: the registers, the reference, and the rates of faults. */
import type { Scheduler } from '../../../runtime/internal.ts';
import type { Query } from '../../../kv/shards/pages.ts';
import { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Journal } from '../../../kv/tools/testing/journal.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { VirtualClock } from '../../../kv/tools/testing/virtual-clock.ts';
import type { System } from '../cluster/system.ts';
import { ShardHistory } from './history.ts';
import { FaultyRegisters, RegisterStore } from './registers.ts';

export const TYPE = 'rows';

/** Backends order keys only by their first 1,024 bytes. */
const LONG = '_'.repeat(1030);
const NAMES = ['a', 'a\0', 'b', '\xe9', `c${LONG}1`, `c${LONG}2`, `c${LONG}3`, `d${LONG}`];

export interface ShardSpec {
  /** The possible shares of the requests that fail, and of those that are very late. */
  readonly errors: readonly number[];
  readonly stalls: readonly number[];
  /** The possible numbers of steps after which a host leaves or is suspected. */
  readonly steps: readonly number[];
  readonly readers: number;
}

export class ShardWorld {
  readonly system: System;
  readonly random: Random;
  readonly journal: Journal;
  readonly clock: VirtualClock = new VirtualClock();
  readonly store: RegisterStore = new RegisterStore();
  readonly counts = { commits: 0, takeovers: 0, acquisitions: 0, ownerReads: 0, logReads: 0 };
  readonly rates: Record<'errors' | 'stalls', number>;
  readonly histories: readonly ShardHistory[];
  /** By shard, the keys of its rows in order. They begin with the number of the shard. */
  readonly keys: readonly (readonly string[])[];
  failure: unknown = null;
  #nodes = 0;

  constructor(system: System, seed: number, spec: ShardSpec, print: ((line: string) => void) | null) {
    const random = (this.random = new Random(seed));
    this.system = system;
    this.journal = new Journal(print);
    this.rates = { errors: random.pick(spec.errors), stalls: random.pick(spec.stalls) };
    this.histories = Array.from({ length: random.pick([1, 1, 2, 3]) }, (_, shard) => new ShardHistory(`${shard}id`));
    const names = NAMES.slice(0, random.pick([2, 4, 8, 8]));
    this.keys = this.histories.map((_, shard) => [...names, 'id'].map((name) => shard + name).sort());
  }

  injects(fault: keyof ShardWorld['rates'], weight = 1): boolean {
    return this.random.chance(weight * this.rates[fault]);
  }

  /** It lasts for up to several takeovers. */
  drawStallMs(): number {
    return this.random.between(0, this.random.pick([30, 150, 600]));
  }

  /** A part of the rows of one shard, or of all shards. */
  drawQuery(shard: number | null): Query {
    const { random } = this;
    const keys = shard === null ? this.keys.flat() : (this.keys[shard] as readonly string[]);
    const [from, to] = [random.pick(keys), random.pick(keys) + random.pick(['', '\0'])];
    const whole = { from: String(shard ?? 0), to: String((shard ?? 8) + 1) };
    const range = { from: random.pick([from, whole.from]), to: random.pick([to, whole.to]) };
    return { range, limit: random.pick([1, 2, 100]), isReverse: random.chance(0.5) };
  }

  note(life: Incarnation, what: string, detail = ''): void {
    this.journal.note(this.clock.nowMs, life.machine.place, what, detail);
  }

  readonly fail = (error: unknown): void => void (this.failure ??= error);

  /** Starts a node. Its scheduler has only what kv/shards needs, and relies on a patch in small-limits.ts. */
  startNode(onStall: () => void): { readonly life: Incarnation; readonly at: Scheduler } {
    const place = this.#nodes++;
    const clocks = { skewMs: 0, rate: 1, lateMs: 0 };
    const machine = { name: `n${place + 1}`, place, directories: new Map(), fullDisk: 0, diskBackMs: 0, ...clocks };
    const { clock: clockwork, journal } = this;
    const life = new Incarnation({ machine, clockwork, journal, seed: this.random.word(), saveMs: () => 0 });
    const registers = new FaultyRegisters(this, life, onStall);
    const env = { ...life.env, wrapThreadRegisters: () => registers };
    return { life, at: { env, whereis: () => 'a lock server' } as unknown as Scheduler };
  }
}
