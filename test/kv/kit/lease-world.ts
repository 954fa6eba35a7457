/** A simulated cluster for tests of leases. Unlike `TestCluster`, it has options per node and exposes the machines. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { PaxosRegisters } from '../../../kv/backends/paxos.ts';
import {
  listRegisters,
  rangeOf,
  type RegisterKey,
  type Registers,
  type Swapped,
} from '../../../kv/backends/registers.ts';
import { ThreadRegisters } from '../../../kv/backends/thread-registers.ts';
import type { Selector } from '../../../kv/selector.ts';
import { LEASE_PREFIX } from '../../../kv/coordination/leases/lease.ts';
import { LOCK_BUCKET } from '../../../kv/coordination/lock-server/messages.ts';
import {
  startQuorate,
  withLock,
  type Hold,
  type Quorate,
  type QuorateOptions,
  type WithLockOptions,
} from '../../../kv/index.ts';
import { settle } from '../../../kv/tools/testing/virtual-clock.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { SimulatedWorld, type Site } from '../../../kv/tools/testing/world.ts';
import { Exit, type Self } from '../../../runtime/index.ts';
import { LogRecorder } from '../../kit/log.ts';

export interface LeaseWorldOptions {
  /** The first three nodes are voters. Default: 3. */
  readonly nodes?: number;
  readonly seed?: number;
  readonly latencyMs?: readonly [number, number];
  readonly optionsOf?: (node: number) => QuorateOptions;
}

/** A `withLock` call whose function runs until `release` is called. The times are those of the simulation. */
export interface Claim {
  hold: Hold | null;
  grantedAtMs: number | null;
  abortedAtMs: number | null;
  release(): void;
}

const TIMEOUT_MS = 600_000;

/** A simulated cluster whose nodes are numbered from 1. */
export class LeaseWorld extends SimulatedWorld {
  readonly logged: LogRecorder = new LogRecorder();
  readonly #optionsOf: LeaseWorldOptions['optionsOf'];

  constructor({ nodes = 3, seed = 1, latencyMs = [0.1, 5], optionsOf }: LeaseWorldOptions) {
    super({ system: { startQuorate, Exit }, seed, latencyMs, saveMs: [0.1, 5], print: null });
    this.#optionsOf = optionsOf;
    for (let i = 0; i < nodes; i++) this.addSite({ skewMs: 0, rate: 1, lateMs: 0 });
  }

  protected override optionsOf({ place }: Site): QuorateOptions {
    const peers = this.sites.slice(0, 3).map(({ name }) => name);
    const common = { clusterSize: peers.length, peers, replaceAfterMs: Infinity, logger: this.logged.logger };
    return { ...common, ...this.#optionsOf?.(place + 1) };
  }

  site(node: number): Site {
    return this.sites[node - 1] ?? assert.fail(`there is no node ${node}`);
  }

  life(node: number): Incarnation {
    return this.site(node).life ?? assert.fail(`node ${node} is down`);
  }

  quorate(node: number): Quorate {
    return this.site(node).quorate ?? assert.fail(`node ${node} is down`);
  }

  async advance(ms: number): Promise<void> {
    let isOver = false;
    this.clockwork.after(ms, () => (isOver = true));
    await this.until(() => isOver, ms + 1);
  }

  async until(condition: () => boolean, timeoutMs: number = TIMEOUT_MS): Promise<void> {
    // This event runs what the test has scheduled for the end of the turn.
    this.clockwork.after(0, () => undefined);
    await settle();
    await this.run(this.nowMs + timeoutMs, condition);
    assert.ok(condition(), `${String(condition)} is still false after ${timeoutMs} ms\n${this.logged.describe()}`);
  }

  /** Lets time pass until the promise has settled. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void promise.catch(() => undefined).then(() => (isSettled = true));
    await this.until(() => isSettled);
    return promise;
  }

  on<T>(node: number, fn: (self: Self) => Promise<T>): Promise<T> {
    return this.finish(this.quorate(node).node.run(fn));
  }

  async startReady(...nodes: number[]): Promise<void> {
    for (const node of nodes) this.start(this.site(node));
    await this.until(() => nodes.every((node) => this.site(node).quorate !== null));
    await this.finish(Promise.all(nodes.map((node) => this.quorate(node).ready())));
  }

  /** Holds back all messages from and to the node until `network.heal()`. */
  isolate(node: number): void {
    for (const { place } of this.sites.filter((site) => site !== this.site(node))) {
      this.network.block(node - 1, place);
      this.network.block(place, node - 1);
    }
  }

  /** Resets the node's connections. */
  disconnect(node: number): void {
    for (const { place } of this.sites) if (place !== node - 1) this.network.break(node - 1, place, () => 1);
  }

  request(node: number, key: unknown, options: WithLockOptions = {}): Claim {
    const claim: Claim = { hold: null, grantedAtMs: null, abortedAtMs: null, release: () => undefined };
    const released = new Promise<void>((resolve) => (claim.release = resolve));
    const work = (hold: Hold): Promise<void> => {
      Object.assign(claim, { hold, grantedAtMs: this.nowMs });
      hold.signal.addEventListener('abort', () => ((claim.abortedAtMs = this.nowMs), claim.release()));
      return released;
    };
    this.quorate(node)
      .node.run(() => withLock(key, options, work))
      .catch(() => undefined);
    return claim;
  }

  async hold(node: number, key: unknown, options?: WithLockOptions): Promise<Claim & { hold: Hold }> {
    const claim = this.request(node, key, options);
    await this.granted(claim);
    return claim as Claim & { hold: Hold };
  }

  /** Resolves to the time of the grant. */
  async granted(claim: Claim): Promise<number> {
    await this.until(() => claim.grantedAtMs !== null);
    return claim.grantedAtMs as number;
  }

  registers(node: number): Registers {
    return new PaxosRegisters(this.quorate(node).node.scheduler, LOCK_BUCKET);
  }

  countRegisters(node: number, selector: Selector): Promise<number> {
    return this.on(node, async () => {
      const keys = [];
      for await (const { key } of listRegisters(this.registers(node), rangeOf(selector))) keys.push(key);
      return keys.length;
    });
  }
}

export async function withWorld(options: LeaseWorldOptions, fn: (world: LeaseWorld) => Promise<void>): Promise<void> {
  const world = new LeaseWorld(options);
  try {
    await world.startReady(...world.sites.map(({ place }) => place + 1));
    await fn(world);
    assert.deepEqual([...world.logged.all('internal_error'), ...world.logged.all('signal_failed')], []);
  } finally {
    world.end();
    await settle();
  }
}

export interface OperationCounts {
  reads: number;
  leaseWrites: number;
  otherWrites: number;
}

/** Counts the operations of all nodes until the test ends. The function returns the counts since its last call. */
export function countOperations(context: TestContext): () => OperationCounts {
  const counts = { reads: 0, leaseWrites: 0, otherWrites: 0 };
  // Every other operation of each class is made of these two.
  for (const [prototype, writeName] of [
    [PaxosRegisters.prototype as Registers, 'change'],
    [ThreadRegisters.prototype as Registers, 'swap'],
  ] as const) {
    const [read, write] = [Reflect.get(prototype, 'read'), Reflect.get(prototype, writeName)];
    prototype.read = function (...args) {
      counts.reads += 1;
      return read.apply(this, args);
    };
    prototype[writeName] = async function (...args: [RegisterKey, ...unknown[]]) {
      const result = (await Reflect.apply(write, this, args)) as Swapped;
      if (result.isWritten) counts[args[0].startsWith(LEASE_PREFIX) ? 'leaseWrites' : 'otherWrites'] += 1;
      return result;
    };
    context.after(() => void Object.assign(prototype, { read, [writeName]: write }));
  }
  return () => {
    const taken = { ...counts };
    Object.assign(counts, { reads: 0, leaseWrites: 0, otherWrites: 0 });
    return taken;
  };
}
