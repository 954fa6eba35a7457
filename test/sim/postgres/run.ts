/**
 * One run of instances that use the Postgres backend directly, so that their batches overlap all the time. After the
 * faults have healed, every call must end, hints must reach every instance, and all tombstones must be purged.
 */
import { rangeOf } from '../../../kv/backends/registers.ts';
import { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Journal } from '../../../kv/tools/testing/journal.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { VirtualClock } from '../../../kv/tools/testing/virtual-clock.ts';
import type { System } from '../cluster/system.ts';
import { Violation, violationOf } from '../invariants.ts';
import type { ScenarioOptions, ScenarioReport } from '../scenario.ts';
import { SimulatedPostgres } from './database.ts';
import { keyOf, REGISTERS, Workload, type Instance } from './workload.ts';

export interface PostgresSpec {
  /** The possible shares of exchanges that fail or stall. */
  readonly faults: readonly number[];
  /** Whether the server is replaced by a standby that lacks the latest commits. */
  readonly failsOver: boolean;
  /** Whether the sequence is set back, and the server refuses writes at times. */
  readonly tampers?: boolean;
}

const INSTANCES = 4;
const CALLERS = 4;
const BUSY_MS = 4000;
const THINK_MS = 30;
/** Longer than a stalled exchange lasts, nearly always. */
const QUIET_MS = 6000;
const PHASE_MS = 60_000;
const LAST_KEY = keyOf(-1);

class Run {
  readonly counts = { crashes: 0, freezes: 0, failovers: 0, losses: 0 };
  readonly system: System;
  readonly clockwork = new VirtualClock();
  readonly journal: Journal;
  readonly random: Random;
  readonly workload = new Workload(this);
  readonly postgres: SimulatedPostgres;
  readonly parameters: string;
  readonly #instances: Instance[];
  /** The instances with a call in flight, once for each call. */
  readonly #calling: Instance[] = [];
  /** The instances that have learned of the write of `LAST_KEY`. */
  readonly #hinted = new Set<Instance>();
  #failure: Error | null = null;

  constructor(system: System, spec: PostgresSpec, seed: number, print: ScenarioOptions['print']) {
    this.system = system;
    this.journal = new Journal(print);
    const random = (this.random = new Random(seed));
    const [faults, isPooled, latencyMs] = [random.pick(spec.faults), random.chance(0.5), random.pick([0.5, 3, 15])];
    const stepMs = random.pick([1, 5, 10]);
    this.parameters = `latency up to ${latencyMs} ms, steps up to ${stepMs} ms; Postgres faults ${faults}${isPooled ? ', pooled' : ''}`;
    this.postgres = new SimulatedPostgres(this, { faults, isPooled, stepMs }, [0.05, latencyMs]);
    this.postgres.server.onCommit = (row) => {
      this.journal.note(this.clockwork.nowMs, -1, 'commit', JSON.stringify(row));
      this.workload.log.add(row.key, row);
    };
    this.#instances = Array.from({ length: INSTANCES }, (_, place) => this.#start(place));
    for (let i = random.below(4); i > 0; i--) this.clockwork.after(random.between(0, BUSY_MS), () => this.#disrupt());
    // A long stall outlasts a tombstone, but ends before the instance times out and resolves the batch.
    const stall = (): void =>
      void this.postgres.plannedStallsMs.push(random.chance(0.5) ? random.between(1500, 2400) : random.between(0, 400));
    for (let i = random.below(12); i > 0; i--) this.clockwork.after(random.between(0, BUSY_MS), stall);
    if (spec.failsOver) this.#planFailover();
    for (let i = spec.tampers === true ? 8 : 0; i > 0; i--)
      this.clockwork.after(random.between(0, BUSY_MS), () => this.#tamper());
  }

  fail(error: Error): void {
    this.#failure ??= error;
  }

  isPartitioned(): boolean {
    return false;
  }

  async go(): Promise<void> {
    const [instances, { tables }] = [this.#instances, this.postgres.server];
    this.postgres.isFaulty = true;
    await this.#run(BUSY_MS);
    this.postgres.isFaulty = false;
    this.postgres.plannedStallsMs.length = 0;
    await this.#until(() => this.#calling.every(({ life }) => life.isOver), 'calls did not end after healing');
    await this.#run(QUIET_MS);
    this.clockwork.after(0, () => void instances[0]?.backend.swap(LAST_KEY, 0, 'last').catch(() => undefined));
    await this.#until(() => this.#hinted.size === INSTANCES, 'a write was not hinted to all instances');
    const isPurged = (): boolean => [...tables.values.committed.values()].every(({ bytes }) => bytes !== null);
    await this.#until(isPurged, 'tombstones were not purged');
    this.workload.finish();
    for (const { life, acknowledged } of instances)
      if (acknowledged.some(({ isLost }) => isLost))
        throw new Violation(`${life.machine.name} did not notice that the database has lost its write`);
  }

  #start(place: number): Instance {
    const { clockwork, journal, random } = this;
    const disk = { directories: new Map(), fullDisk: 0, diskBackMs: 0 };
    const machine = { name: `n${place + 1}`, place, skewMs: 0, rate: 1, lateMs: 0, ...disk };
    const life = new Incarnation({ machine, clockwork, journal, seed: random.word(), saveMs: () => 0 });
    const backend = new this.system.PostgresBackend(this.postgres.connectFrom(life), {
      env: life.env,
      renewals: { range: rangeOf({ kind: 'key', key: keyOf(-2) }), everyMs: 3000 },
      onOutageChange: () => undefined,
      onServerChange: () => journal.note(clockwork.nowMs, place, 'server changed'),
      onDataLost: () => this.#onDataLost(instance),
    });
    const instance: Instance = { life, backend, known: new Map(), acknowledged: [] };
    backend.onChange(REGISTERS, (hint) => hint?.key === LAST_KEY && this.#hinted.add(instance));
    for (let i = 0; i < CALLERS; i++) this.#keepCalling(instance);
    return instance;
  }

  #keepCalling(instance: Instance): void {
    const call = async (): Promise<void> => {
      if (this.clockwork.nowMs > BUSY_MS) return;
      this.#calling.push(instance);
      const line = await this.workload.call(instance);
      this.journal.note(this.clockwork.nowMs, instance.life.machine.place, line);
      this.#calling.splice(this.#calling.indexOf(instance), 1);
      this.#keepCalling(instance);
    };
    const delayMs = this.random.between(0, THINK_MS);
    instance.life.after(delayMs, '', () => void call().catch((error: unknown) => this.fail(error as Error)));
  }

  #onDataLost({ life, acknowledged }: Instance): void {
    this.journal.note(this.clockwork.nowMs, life.machine.place, 'data lost');
    this.counts.losses += 1;
    acknowledged.length = 0;
    if (this.counts.failovers === 0)
      this.fail(new Violation(`${life.machine.name} reported a loss of data without a failover`));
  }

  /** An instance that crashes or freezes does not resolve its batch, which may still be running. */
  #disrupt(): void {
    const place = this.random.below(INSTANCES);
    const { life } = this.#instances[place] as Instance;
    const fault = this.random.pick(['crashes', 'freezes'] as const);
    this.journal.note(this.clockwork.nowMs, place, fault);
    this.counts[fault] += 1;
    if (fault === 'crashes') {
      life.end();
      this.#instances[place] = this.#start(place);
    } else {
      life.freeze();
      this.clockwork.after(this.random.between(0, 4000), () => life.thaw());
    }
  }

  #tamper(): void {
    const { clockwork, random } = this;
    const { server } = this.postgres;
    server.tables.setSequence((value) => random.pick([0, Math.max(0, value - random.below(30))]));
    server.refuses = random.pick([null, 'batch', 'background'] as const);
    this.journal.note(clockwork.nowMs, -1, 'tampering', String(server.refuses));
    clockwork.after(random.between(0, 300), () => (server.refuses = null));
  }

  #planFailover(): void {
    const { clockwork, random, postgres } = this;
    const failOver = (restoreTables: () => void, restoreLog: () => void): void => {
      this.journal.note(clockwork.nowMs, -1, 'failover');
      this.counts.failovers += 1;
      postgres.server.restart(false, restoreTables);
      restoreLog();
      this.#planFailover();
    };
    clockwork.after(random.between(0, BUSY_MS / 2), () => {
      if (clockwork.nowMs > BUSY_MS) return;
      const restores = [postgres.server.tables.backUp(), this.workload.log.backUp()] as const;
      clockwork.after(random.between(0, random.pick([1, 20, 300])), () => failOver(...restores));
    });
  }

  async #run(forMs: number, isOver: () => boolean = () => false): Promise<void> {
    await this.clockwork.run(this.clockwork.nowMs + forMs, () => this.#failure !== null || isOver());
    if (this.#failure !== null) throw this.#failure;
  }

  async #until(isOver: () => boolean, otherwise: string): Promise<void> {
    await this.#run(PHASE_MS, isOver);
    if (!isOver()) throw new Violation(otherwise);
  }
}

export async function runPostgres(
  system: System,
  spec: PostgresSpec,
  seed: number,
  { print }: ScenarioOptions,
): Promise<ScenarioReport> {
  const run = new Run(system, spec, seed, print);
  const violation = await run.go().then(() => null, violationOf);
  const { parameters, workload, postgres, journal } = run;
  const counts = { ...workload.counts, ...run.counts, ...postgres.server.counts };
  return { violation, parameters, counts, events: journal.events, digest: journal.digest };
}
