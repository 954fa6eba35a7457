/**
 * One fault-injection run. A cluster under load suffers random faults for a given time. Then all faults are repaired,
 * the cluster must recover, and the history of all clients is checked. The seed determines the faults, but not the
 * scheduling of the operating system.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Random } from '../../kv/tools/testing/random.ts';
import { checkHistory, type Violation } from './check.ts';
import type { Cheat } from './clients.ts';
import { FaultCluster } from './cluster.ts';
import { drawFault, type Fault, type FaultKind } from './faults.ts';
import { now, readHistory, type History, type Operation } from './history.ts';
import { NamespaceNetwork } from './namespaces.ts';
import type { Network } from './network.ts';
import { ProxyNetwork } from './proxies.ts';

export interface RunOptions {
  readonly seed: number;
  readonly nodes: number;
  readonly durationMs: number;
  /** The run continues for at most this long while some kind of fault has not occurred yet. */
  readonly overtimeMs?: number;
  readonly faults: readonly FaultKind[];
  readonly clients: number;
  /** The number of keys that are put before the first fault and must still exist at the end. */
  readonly keys: number;
  readonly cheat: Cheat;
  /** Draws `threads` and `netTicktimeMs` from the seed instead of using their defaults. */
  readonly vary: boolean;
  /** Ends the fault injection early. The recovery and the checks still run. */
  readonly signal: AbortSignal;
  readonly progress: (line: string) => void;
}

export interface RunReport {
  readonly seed: number;
  readonly nodes: number;
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  readonly elapsedMs: number;
  readonly operations: History['counts'] & { readonly keys: number; readonly mostOnOneKey: number };
  readonly failures: History['failures'];
  /**
   * The longest time in which no client received an answer. `gapsMs` has the same measure for each fault, sorted and
   * grouped by kind.
   */
  readonly longestGapMs: number;
  readonly gapsMs: Readonly<Partial<Record<FaultKind, readonly number[]>>>;
  readonly violations: readonly Violation[];
  /** Problems other than violations: an unexpected exit, lost data, or a cluster that did not recover. */
  readonly problems: readonly string[];
}

const READY_MS = 120_000;
const SETTLE_MS = 60_000;
const AT_ONCE_MAX = 2;
const GAP_MS: readonly [number, number] = [100, 1_500];
/** The load continues for this long after the cluster has recovered. */
const AFTERWARDS_MS = 1_000;

export async function run(options: RunOptions): Promise<RunReport> {
  const random = new Random(options.seed);
  const network = await openNetwork(options, random);
  const cluster = await FaultCluster.create(network, {
    nodes: options.nodes,
    tuning: options.vary ? { threads: random.pick([0, 1]), netTicktimeMs: random.pick([1_500, 4_000, 60_000]) } : {},
    seed: options.seed,
    load: { clients: options.clients, pauseMs: 10, timeoutMs: 3_000, cheat: options.cheat },
  });
  try {
    return await new Run(options, random, network, cluster).go();
  } finally {
    await cluster.end();
  }
}

function openNetwork({ nodes, faults }: RunOptions, random: Random): Promise<Network> {
  const numbers = FaultCluster.numbersOf(nodes);
  return faults.includes('netns') ? NamespaceNetwork.open(numbers) : ProxyNetwork.open(numbers, random);
}

interface PastFault {
  readonly kind: FaultKind;
  readonly from: number;
  readonly to: number;
}

class Run {
  readonly #options: RunOptions;
  readonly #random: Random;
  readonly #network: Network;
  readonly #cluster: FaultCluster;
  readonly #active = new Set<Promise<void>>();
  readonly #ending = new AbortController();
  readonly #counts: Partial<Record<FaultKind, number>> = {};
  readonly #problems: string[] = [];
  readonly #past: PastFault[] = [];
  readonly #startedAt = performance.now();

  constructor(options: RunOptions, random: Random, network: Network, cluster: FaultCluster) {
    this.#options = options;
    this.#random = random;
    this.#network = network;
    this.#cluster = cluster;
  }

  async go(): Promise<RunReport> {
    const cluster = this.#cluster;
    await Promise.all(cluster.numbers.map((number) => cluster.start(number)));
    await cluster.settle(READY_MS);
    await cluster.fill(this.#options.keys);
    await Promise.all(cluster.numbers.map((number) => cluster.load(number)));
    this.#log(`${this.#options.nodes} nodes are up and under load`);
    const loadedAt = now();
    await this.#injectFaults();
    this.#log('all faults are repaired');
    await this.#recover();
    const haltedAt = now();
    await this.#readFinally();
    return this.#report(loadedAt, haltedAt);
  }

  async #injectFaults(): Promise<void> {
    const { signal, durationMs, overtimeMs = 0, faults } = this.#options;
    const due = performance.now() + durationMs;
    const deadline = (): number => (faults.every((kind) => kind in this.#counts) ? due : due + overtimeMs);
    while (performance.now() < deadline() && !signal.aborted && this.#cluster.crashes.length === 0) {
      await this.#pause(this.#random.between(...GAP_MS), signal);
      if (this.#active.size >= AT_ONCE_MAX || faults.length === 0) continue;
      const fault = drawFault(this.#random, this.#rarestKinds(faults), this.#cluster, this.#network);
      if (fault === null) continue;
      const over = this.#inject(fault)
        .catch((error: unknown) => void this.#problems.push(`${fault.text}: ${String(error)}`))
        .finally(() => this.#active.delete(over));
      this.#active.add(over);
    }
    this.#ending.abort();
    await Promise.all(this.#active);
  }

  /**
   * Returns the kinds that have occurred least often. Sometimes it returns all kinds, because those may be impossible
   * at the moment.
   */
  #rarestKinds(kinds: readonly FaultKind[]): readonly FaultKind[] {
    const least = Math.min(...kinds.map((kind) => this.#counts[kind] ?? 0));
    return this.#random.chance(0.3) ? kinds : kinds.filter((kind) => (this.#counts[kind] ?? 0) === least);
  }

  /** Begins a fault, waits, and ends it. The fault is also ended if the run finishes in the meantime. */
  async #inject(fault: Fault): Promise<void> {
    this.#counts[fault.kind] = (this.#counts[fault.kind] ?? 0) + 1;
    this.#log(`${fault.text} for ${fault.durationMs.toFixed(0)} ms`);
    const from = now();
    await fault.begin();
    await this.#pause(fault.durationMs, this.#ending.signal);
    await fault.end();
    this.#past.push({ kind: fault.kind, from, to: now() });
    this.#log(`ended: ${fault.text}`);
  }

  async #recover(): Promise<void> {
    try {
      const from = performance.now();
      await this.#cluster.settle(SETTLE_MS);
      this.#log(`all nodes are healthy after ${(performance.now() - from).toFixed(0)} ms`);
      await delay(AFTERWARDS_MS);
      await this.#cluster.halt();
    } catch (error) {
      this.#problems.push(`no progress: ${(error as Error).message}`);
      await this.#cluster.halt().catch(() => undefined);
    }
  }

  async #readFinally(): Promise<void> {
    await this.#checkFilledKeys();
    const { operations } = readHistory(await this.#cluster.histories());
    const keys = [...new Set(operations.map(({ key }) => key))].sort();
    try {
      await this.#cluster.readAll(keys);
    } catch (error) {
      this.#problems.push(`no progress: ${(error as Error).message}`);
    }
  }

  async #checkFilledKeys(): Promise<void> {
    const { keys } = this.#options;
    for (const number of keys === 0 ? [] : this.#cluster.running) {
      const missing = await this.#cluster.missing(number, keys);
      if (missing > 0) this.#problems.push(`${missing} of ${keys} keys are missing on node ${number}`);
    }
  }

  async #report(loadedAt: number, haltedAt: number): Promise<RunReport> {
    const { seed, nodes } = this.#options;
    const { operations, counts, failures } = readHistory(await this.#cluster.histories());
    this.#log(`checking ${operations.length} operations`);
    const perKey = new Map<string, number>();
    for (const { key } of operations) perKey.set(key, (perKey.get(key) ?? 0) + 1);
    const violations = checkHistory(operations);
    this.#log('checked');
    return {
      seed,
      nodes,
      faults: this.#counts,
      elapsedMs: Math.round(performance.now() - this.#startedAt),
      operations: { ...counts, keys: perKey.size, mostOnOneKey: Math.max(0, ...perKey.values()) },
      failures,
      longestGapMs: longestGapMs(operations, loadedAt, haltedAt),
      gapsMs: gapsByKind(operations, this.#past),
      violations,
      problems: [...this.#problems, ...this.#cluster.crashes, ...this.#cluster.notes],
    };
  }

  async #pause(ms: number, signal: AbortSignal): Promise<void> {
    await delay(ms, undefined, { signal }).catch(() => undefined);
  }

  #log(line: string): void {
    const seconds = ((performance.now() - this.#startedAt) / 1000).toFixed(1).padStart(6);
    this.#options.progress(`${seconds} s  ${line}`);
  }
}

/** Returns the longest interval between `from` and `to` in which no operation was answered. */
export function longestGapMs(operations: readonly Operation[], from: number, to: number): number {
  const times = operations.map(({ answeredAt }) => answeredAt).filter((at) => at > from && at < to);
  const marks = [from, ...times.sort((a, b) => a - b), to];
  const gaps = marks.slice(1).map((at, index) => at - (marks[index] as number));
  return Math.round(Math.max(...gaps) / 1e6);
}

function gapsByKind(operations: readonly Operation[], past: readonly PastFault[]): RunReport['gapsMs'] {
  const gaps: Partial<Record<FaultKind, number[]>> = {};
  for (const { kind, from, to } of past) (gaps[kind] ??= []).push(longestGapMs(operations, from, to));
  for (const list of Object.values(gaps)) list.sort((a, b) => a - b);
  return gaps;
}
