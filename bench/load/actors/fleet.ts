/** Drives the instances of one system, each in its own OS process, and checks what they have done. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import type { Samples, Size } from '../../case.ts';
import { medianOf } from '../../statistics.ts';
import type { ActorCommands, InstanceOptions, Progress, SystemName } from '../actor-peer.ts';
import { WARMUP_MS } from '../drive.ts';
import { forkCommands, type Forked } from '../instances.ts';
import { CALLERS } from '../levels.ts';
import { FLOOR_SCHEMA } from './floor-stores.ts';
import { ROWS_SCHEMA } from './on-others.ts';
import type { Parameters } from './on-quorate.ts';
import type { WorkloadName } from './workloads.ts';

const MEASURE_MS = 3000;
const ALONE_MS = 1500;
const POLL_MS = 10;
/** If no message runs for this long, the remaining messages count as lost. */
const STALL_MS = 60_000;
/** Of more counters than this, an evenly spaced sample is read back. */
const AUDIT_MAX = 2000;

const SCHEMAS: Partial<Record<SystemName, string>> = {
  floor: FLOOR_SCHEMA,
  'plain UPDATE': ROWS_SCHEMA,
  DBOS: ROWS_SCHEMA,
};

type Member = Forked<ActorCommands>['commands'];

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** Starts an instance for each element of `options`, and rejects if a result of the measurement is wrong. */
export async function withFleet(
  system: SystemName,
  options: readonly InstanceOptions[],
  size: Size,
  measure: (fleet: Fleet) => Promise<Samples>,
): Promise<Samples> {
  const [first = {}] = options;
  if ('postgres' in first) await createTables(first.postgres as string, SCHEMAS[system]);
  const forked = options.map(() => forkCommands<ActorCommands>('actor-peer.js'));
  const members = forked.map(({ commands }) => commands);
  const instances = members.length;
  const ports = await Promise.all(
    members.map((member, self) => member.start(system, options[self] as InstanceOptions, { self, instances })),
  );
  await Promise.all(members.map((member) => member.connect(ports)));
  const fleet = new Fleet(members, size);
  const samples = await measure(fleet);
  await fleet.audit();
  await Promise.all(forked.map((instance) => instance.stop()));
  return samples;
}

async function createTables(url: string, schema: string | undefined): Promise<void> {
  if (schema === undefined) return;
  const client = new Client(url);
  await client.connect();
  await client.query(schema);
  await client.end();
}

export class Fleet {
  readonly size: Size;
  readonly #members: readonly Member[];

  constructor(members: readonly Member[], size: Size) {
    this.#members = members;
    this.size = size;
  }

  async configure(parameters: Partial<Parameters>): Promise<void> {
    await Promise.all(this.#members.map((member) => member.configure(parameters)));
  }

  async warmUp(name: WorkloadName): Promise<void> {
    await this.#driveFor(name, this.size.of(WARMUP_MS, 0));
  }

  /** Warms up, and resolves to the requests per second. The time runs until their last message has been handled. */
  async rate(name: WorkloadName): Promise<number[]> {
    await this.warmUp(name);
    const startMs = performance.now();
    const count = await this.#driveFor(name, this.size.of(MEASURE_MS, 0));
    return [(count * 1000) / (performance.now() - startMs)];
  }

  /** Resolves to the median duration of a request in microseconds, with one caller on each of the first instances. */
  async latency(name: WorkloadName, callers: number): Promise<number[]> {
    const drive = (): Promise<number[][]> =>
      Promise.all(this.#members.slice(0, callers).map((member) => member.driveAlone(name, this.size.of(ALONE_MS, 0))));
    await drive();
    return [medianOf((await drive()).flat())];
  }

  /** Makes `count` requests, and resolves to the CPU time of the instances for each, in microseconds. */
  async complete(name: WorkloadName, count: number, delayMs = 0): Promise<number> {
    const before = await this.#progress();
    await Promise.all(
      this.#members.map((member, i) => member.driveCount(name, this.#share(CALLERS, i), this.#share(count, i))),
    );
    await this.#drain(delayMs);
    return ((await this.#progress()).cpu - before.cpu) / count;
  }

  /** Rejects unless the counters show exactly the calls and messages of all instances. */
  async audit(): Promise<void> {
    const totals = new Map<number, number>();
    for (const member of this.#members)
      for (const [key, count] of await member.expected()) totals.set(key, (totals.get(key) ?? 0) + count);
    const step = Math.ceil(totals.size / AUDIT_MAX);
    const sample = [...totals].filter((_, i) => i % step === 0);
    const { length } = this.#members;
    await Promise.all(this.#members.map((member, self) => member.audit(sample.filter((_, i) => i % length === self))));
  }

  async #driveFor(name: WorkloadName, lengthMs: number): Promise<number> {
    const counts = await Promise.all(
      this.#members.map((member, i) => member.driveFor(name, this.#share(CALLERS, i), lengthMs)),
    );
    await this.#drain(0);
    return sum(counts);
  }

  /** Resolves when all messages have run. */
  async #drain(delayMs: number): Promise<void> {
    let [last, deadline] = [-1, 0];
    for (;;) {
      const { messages, handled } = await this.#progress();
      if (handled >= messages) return;
      if (handled > last) [last, deadline] = [handled, performance.now() + delayMs + STALL_MS];
      if (performance.now() > deadline) throw new Error(`only ${handled} of ${messages} messages have run`);
      // A poll costs the instances CPU time, so polls are rare while delayed messages wait.
      await sleep(POLL_MS + delayMs / 50);
    }
  }

  async #progress(): Promise<Progress> {
    const all = await Promise.all(this.#members.map((member) => member.progress()));
    const total = (field: keyof Progress): number => sum(all.map((progress) => progress[field]));
    return { messages: total('messages'), handled: total('handled'), cpu: total('cpu') };
  }

  #share(total: number, member: number): number {
    return Math.floor((total + member) / this.#members.length);
  }
}
