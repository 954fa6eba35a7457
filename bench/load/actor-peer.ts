/** An OS process that actors/fleet.ts forks. It runs one instance of a system, and a share of the callers. */
import type { QuorateOptions } from '../../kv/index.ts';
import { checkCounter } from './actors/counter.ts';
import { openLogStore, openStatementStore } from './actors/floor-stores.ts';
import { Floor } from './actors/floor.ts';
import { onDbos, onRows, overHttp } from './actors/on-others.ts';
import { onQuorate, startQuorateNode, type Parameters } from './actors/on-quorate.ts';
import { Ledger, type Place, type System, type WorkloadName } from './actors/workloads.ts';
import { loadBaseline, type Library } from './baseline.ts';
import { driveCount, driveFor, type Request } from './drive.ts';
import { serveParent } from './instances.ts';
import { CALLERS } from './levels.ts';

export type SystemName = 'quorate' | 'baseline' | 'floor' | 'plain UPDATE' | 'DBOS' | 'Restate' | 'workerd';

/** A system that is called over HTTP has only the URL of its counters. */
export type InstanceOptions = QuorateOptions | { readonly http: string };

export interface Progress {
  readonly messages: number;
  readonly handled: number;
  /** The CPU time of all threads, in microseconds. */
  readonly cpu: number;
}

/** The import is dynamic, so that an instance of the baseline does not load the current code as well. */
const loadCurrent = (): Promise<Library> => import('../../kv/index.ts');

export class ActorCommands {
  readonly #parameters: Parameters = { manyKeys: 0, delayMs: 0 };
  #ledger!: Ledger;
  #system!: System;

  /** Resolves to the port of the floor, or to 0 for the systems that find their peers themselves. */
  async start(name: SystemName, options: InstanceOptions, place: Place): Promise<number> {
    this.#ledger = new Ledger(place);
    this.#system = await this.#open(name, options);
    return this.#system instanceof Floor ? this.#system.listen() : 0;
  }

  connect(ports: readonly number[]): void {
    if (this.#system instanceof Floor) this.#system.connect(ports);
  }

  configure(parameters: Partial<Parameters>): void {
    Object.assign(this.#parameters, parameters);
  }

  /** Resolves to the number of requests. */
  async driveFor(name: WorkloadName, callers: number, lengthMs: number): Promise<number> {
    return (await driveFor(lengthMs, callers, this.#workload(name))).length;
  }

  /** Resolves to the duration of each request of one caller, in microseconds. */
  async driveAlone(name: WorkloadName, lengthMs: number): Promise<number[]> {
    return (await driveFor(lengthMs, 1, this.#workload(name))).map(({ tookMs }) => tookMs * 1000);
  }

  driveCount(name: WorkloadName, callers: number, count: number): Promise<void> {
    return driveCount(count, callers, this.#workload(name));
  }

  progress(): Progress {
    const { user, system } = process.cpuUsage();
    return { messages: this.#ledger.messages, handled: this.#system.handled(), cpu: user + system };
  }

  expected(): [key: number, count: number][] {
    return [...this.#ledger.expected];
  }

  /** Rejects unless each of the counters has its expected count. */
  async audit(expected: readonly (readonly [key: number, count: number])[]): Promise<void> {
    await this.#system.verify?.();
    await driveCount(expected.length, CALLERS, async (i) => {
      const [key, count] = expected[i] as [number, number];
      checkCounter(key, await this.#system.read(key), count);
    });
  }

  async #open(name: SystemName, options: InstanceOptions): Promise<System> {
    const ledger = this.#ledger;
    if ('http' in options) return overHttp(options.http, ledger);
    const url = options.postgres as string | undefined;
    if (url !== undefined && name === 'plain UPDATE') return onRows(url, ledger);
    if (url !== undefined && name === 'DBOS') return onDbos(url, ledger);
    if (url !== undefined && name === 'floor')
      return new Floor(await openStatementStore(url, ledger.place.self), ledger);
    const library = await (name === 'baseline' ? loadBaseline() : loadCurrent());
    await startQuorateNode(library, options);
    return name === 'floor'
      ? new Floor(openLogStore(library, ledger.place.self), ledger)
      : onQuorate(library, ledger, this.#parameters);
  }

  #workload(name: WorkloadName): Request {
    const request = this.#system.workloads[name];
    if (request === undefined) throw new Error(`this system has no workload ${name}`);
    return request;
  }
}

serveParent(new ActorCommands());
