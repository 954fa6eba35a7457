/**
 * A cluster of real nodes inside the test process. Time is virtual, so minutes pass in milliseconds, and a seed
 * determines every random choice, so failures are reproducible.
 *
 * Invariants:
 *
 * - Only one cluster exists at a time, because it replaces the global timers and clock.
 * - Virtual time advances only while the test awaits an operation of the cluster (waits.ts).
 */
import { Exit, isPid, QuorateError, type Env, type Pid } from '../../../runtime/index.ts';
import { assertFlags, assertKnown, BadArgumentError, isThenable } from '../../../runtime/internal.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import { startQuorate } from '../start.ts';
import { skipTime } from './skip.ts';
import { VirtualClock, nextTurn } from './virtual-clock.ts';
import { assertMs, checkOptions, type CheckedOptions, type TestClusterOptions } from './options.ts';
import { replaceGlobals } from './node-globals.ts';
import { streamOf } from './random.ts';
import { describeFunction, withEventLog } from './failure-report.ts';
import { TestNode, type WithinOptions } from './test-node.ts';
import { Waits } from './waits.ts';
import { SimulatedWorld, type Site } from './world.ts';

const WITHIN_MS = 600_000;
/**
 * The part of a skipped duration that is simulated. It lets the nodes reconnect, get new leases and run overdue work.
 */
const RESUMED_MS = 60_000;
const SAVE_MS = [0.1, 5] as const;

/** A node, or its short name such as `'n1'`. */
export type NodeOrName = TestNode | string;

/** The nodes of a cluster. The type assumes at least three, so that `const [n1, n2, n3] = cluster.nodes` compiles. */
export type TestNodes = readonly [n1: TestNode, n2: TestNode, n3: TestNode, ...more: TestNode[]];

class TestWorld extends SimulatedWorld {
  readonly story: string[] = [];
  readonly #own: QuorateOptions;

  constructor({ nodes, seed, latencyMs, epochMs, own }: CheckedOptions) {
    const system = { startQuorate, Exit };
    super({ system, seed, clockwork: new VirtualClock(epochMs), latencyMs, saveMs: SAVE_MS, print: null });
    this.#own = own;
    for (let place = 0; place < nodes; place++) this.addSite({ skewMs: 0, rate: 1, lateMs: 0 });
  }

  protected override optionsOf(site: Site): QuorateOptions {
    if (site.place < (this.#own.clusterSize ?? this.sites.length)) return this.#own;
    // A node that only joins dials every other node, because all initial members may have been replaced.
    return { ...this.#own, peers: this.sites.filter((other) => other !== site).map(({ name }) => name) };
  }

  override note(place: number, what: string, detail = ''): void {
    super.note(place, what, detail);
    const who = place < 0 ? '' : `n${place + 1} `;
    this.story.push(
      `${(this.nowMs / 1000).toFixed(3).padStart(9)} s  ${who}${what}${detail === '' ? '' : `: ${detail}`}`,
    );
  }
}

/** The open cluster. The nodes of two clusters would have the same names, which their shared modules use as keys. */
let openCluster: TestCluster | null = null;

/**
 * A simulated cluster for tests, with virtual time and injectable faults. `simulate` starts and closes one for you.
 *
 * Only one cluster can be open in an OS process, and starting another one closes it. Methods that take a node fail with
 * `badarg` if it is not in this cluster. Methods that advance time reject with `closed` after `close`.
 */
export class TestCluster {
  /** The seed of this run. Pass it as the option `seed` to repeat the run. */
  readonly seed: number;
  /** The nodes of the cluster, including those that are down. */
  readonly nodes: TestNodes;
  /** Returns a number in [0, 1) that is determined by the seed. Use it for a test's own random choices. */
  readonly random: () => number;
  readonly #world: TestWorld;
  readonly #waits: Waits;
  readonly #program: CheckedOptions['program'];
  readonly #restoreGlobals: () => void;
  #closed: Promise<void> | null = null;
  #failures: unknown[] = [];

  private constructor(options: CheckedOptions) {
    const ended = new WeakSet<Env>();
    this.#restoreGlobals = replaceGlobals((env, reason) => {
      if (!ended.has(env)) this.#fail(reason);
    });
    const world = new TestWorld(options);
    world.hooks = { ...world.hooks, onEnded: (_site, life) => void ended.add(life.env) };
    this.seed = options.seed;
    this.#world = world;
    this.#waits = new Waits(world, (error) => this.#fail(error));
    this.#program = options.program;
    const chance = streamOf(options.seed, 'test');
    this.random = () => chance.precise();
    const nodes = world.sites.map(
      (site) =>
        new TestNode(nameOf(site), site, {
          note: (what, detail) => world.note(site.place, what, detail),
          settled: (promise, what, within) => this.#settled(promise, what, within),
        }),
    );
    this.nodes = nodes as unknown as TestNodes;
  }

  /**
   * Starts a cluster, and resolves when all of its nodes are ready and `program` has returned on each.
   *
   * ```ts
   * await using cluster = await TestCluster.start({ nodes: 3, seed: 7 });
   * ```
   *
   * Close the cluster at the end of the test, even if the test fails. Rejects with `badarg` for invalid options, with
   * any error that `program` throws, and with `timeout` if the nodes are not ready within ten simulated minutes.
   */
  static async start(options: TestClusterOptions = {}): Promise<TestCluster> {
    const checked = checkOptions(options, 'TestCluster.start');
    while (openCluster !== null) await openCluster.#closeForSuccessor();
    const cluster = new TestCluster(checked);
    openCluster = cluster;
    const { story } = cluster.#world;
    try {
      await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    } catch (error) {
      await cluster.close().catch(() => undefined);
      throw withEventLog(error, cluster.seed, story);
    }
    // The startup events would only clutter the report of a failure.
    story.length = 0;
    return cluster;
  }

  /** The current simulated system time. */
  get now(): Date {
    const { epochMs, aheadMs, nowMs } = this.#world.clockwork;
    return new Date(epochMs + aheadMs + nowMs);
  }

  /** The events since the cluster became ready, one line each. */
  get story(): readonly string[] {
    return this.#world.story;
  }

  /** Returns the node with this name, or the node that runs this process. @throws `badarg` */
  node(name: NodeOrName | Pid): TestNode {
    const node = isPid(name) ? name.node.replace(/@.*/, '') : name;
    return this.nodes[this.#siteOf(node, 'node').place] as TestNode;
  }

  /**
   * Advances the simulated time by `ms` milliseconds. Every heartbeat is simulated, so an hour takes several seconds.
   *
   * With `skip`, the system time jumps from one timer, delayed message or retry of a durable actor to the next, so each
   * runs at its own time. Before the last minute, all nodes are paused for the time that was left out. They lose their
   * locks, and their other timers run late and once. With `skip: 'all'`, that also applies to the timers of actors.
   */
  async advance(ms: number, options: { readonly skip?: boolean | 'all' } = {}): Promise<void> {
    assertMs(ms, 'advance');
    assertKnown(options, { skip: true }, 'advance');
    const { skip = false } = options;
    if (skip !== 'all') assertFlags(options, ['skip'], 'advance');
    this.#assertOpen();
    const skippedMs = skip === false ? 0 : Math.max(0, ms - RESUMED_MS);
    if (skippedMs > 0) await skipTime(this.#world, this.#waits, skippedMs, skip === true);
    await this.#waits.until(() => false, ms - skippedMs);
  }

  /**
   * Advances time until `condition` returns true. The condition is checked after every event, and must be synchronous.
   * Rejects with any error that it throws, with `timeout` after `withinMs`, and with `badarg` if it returns a promise.
   *
   * ```ts
   * await cluster.until(() => sent.length === 3);
   * ```
   */
  async until(condition: () => boolean, options: WithinOptions = {}): Promise<void> {
    if (typeof condition !== 'function')
      throw new BadArgumentError(`until: the condition must be a function, not ${typeof condition}`);
    const check = (): boolean => {
      const result: unknown = condition();
      if (!isThenable(result)) return Boolean(result);
      result.then(undefined, () => undefined);
      throw new BadArgumentError(
        'until: the condition must be synchronous. For an async condition, use: while (!(await ...)) await cluster.advance(100)',
      );
    };
    await this.#wait(check, `until ${describeFunction(condition)}`, options);
  }

  /**
   * Stops the simulated time until `promise` settles, and returns its result. Use it for real I/O, such as a database
   * query. Otherwise simulated time races ahead while the I/O is in flight.
   *
   * ```ts
   * const text = await cluster.pauseFor(readFile('prices.json', 'utf8'));
   * ```
   */
  pauseFor<T>(promise: Promise<T>): Promise<T> {
    return this.#waits.pauseFor(promise);
  }

  /**
   * Partitions two nodes from each other, or one node from all others if `other` is omitted. As with an unplugged
   * cable, the nodes get no notification. Packets in flight are held until `heal`.
   */
  cut(one: NodeOrName, other?: NodeOrName): void {
    const a = this.#siteOf(one, 'cut');
    const others = other === undefined ? this.#world.sites.filter((site) => site !== a) : [this.#siteOf(other, 'cut')];
    this.#world.note(a.place, 'is partitioned from', others.map(nameOf).join(', '));
    for (const b of others) {
      this.#world.network.block(a.place, b.place);
      this.#world.network.block(b.place, a.place);
    }
  }

  /** Ends all partitions that `cut` has created. */
  heal(): void {
    this.#world.note(-1, 'all connections heal');
    this.#world.network.heal();
  }

  /** Simulates a power loss. Only data that the node has synced to disk is sure to survive. @throws `node_down` */
  crash(node: NodeOrName): void {
    this.#world.crash(this.#running(node, 'crash'), true);
  }

  /** Shuts a node down gracefully, and resolves when it has stopped. Rejects with `node_down` if it is not running. */
  async stop(node: NodeOrName): Promise<void> {
    const site = this.#running(node, 'stop');
    await this.#settled(this.#world.stop(site), `stop ${nameOf(site)}`, {});
  }

  /**
   * Starts a node that has crashed or stopped, and resolves when it is ready and `program` has returned. Rejects with
   * `badarg` if the node is running. Without a quorum it rejects with `timeout`, but the node keeps running.
   */
  async restart(node: NodeOrName, options: WithinOptions = {}): Promise<void> {
    this.#assertOpen();
    const site = this.#siteOf(node, 'restart');
    const name = nameOf(site);
    if (site.life !== null) throw new BadArgumentError(`restart: ${name} is already running. Crash or stop it first.`);
    this.#world.start(site);
    await this.#wait(() => site.quorate !== null, `the start of ${name}`, options);
    const tested = this.node(name);
    const program = async (): Promise<void> => {
      await tested.quorate.ready();
      await this.#program(tested);
    };
    await tested.run(program, options);
  }

  /**
   * Stops all nodes immediately, and restores the global timers and clock. Operations of the cluster that are still
   * pending never settle. Rejects with the first unhandled rejection on a node, if there was one, because that would
   * have ended a real OS process.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Closes this cluster for a new one. A test that has timed out leaves its cluster open, which must not block the
   * next.
   */
  #closeForSuccessor(): Promise<void> {
    const what = 'Another simulated cluster was started in this process';
    this.#waits.reject(new QuorateError('closed', `${what}. Run these tests one at a time.`));
    return this.close().catch(() => undefined);
  }

  #fail(reason: unknown): void {
    this.#failures.push(reason);
    this.#waits.reject(reason);
  }

  async #close(): Promise<void> {
    this.#waits.close();
    // Node.js reports unhandled rejections only at the end of a turn.
    await nextTurn();
    this.#world.end();
    // The pending promises of the stopped nodes reject during this turn, and must still be intercepted.
    await nextTurn();
    this.#restoreGlobals();
    openCluster = null;
    if (this.#failures.length > 0) throw this.#failures[0];
  }

  async #settled<T>(promise: Promise<T>, what: string, options: WithinOptions): Promise<T> {
    let isOver = false;
    const onOver = (): void => void (isOver = true);
    promise.then(onOver, onOver);
    await this.#wait(() => isOver, what, options);
    return promise;
  }

  async #wait(isOver: () => boolean, what: string, options: WithinOptions): Promise<void> {
    assertKnown(options, { withinMs: true }, what);
    const { withinMs = WITHIN_MS } = options;
    assertMs(withinMs, `${what}: withinMs`);
    this.#assertOpen();
    if (await this.#waits.until(isOver, withinMs)) return;
    const waits = this.#world.sites.flatMap((site) => {
      const found = site.quorate === null ? ['The node is not running.'] : (site.quorate.status?.waits ?? []);
      return found.map((wait) => `\n  ${nameOf(site)}: ${wait}`);
    });
    const text = `${what}: timed out after ${withinMs} ms of simulated time (seed ${this.seed})${waits.join('')}`;
    throw new QuorateError(
      'timeout',
      `${text}\n  If the test waits for real I/O, wrap that promise in cluster.pauseFor.`,
    );
  }

  #siteOf(node: NodeOrName, of: string): Site {
    const name = node instanceof TestNode ? node.name : node;
    const site = this.#world.sites.find((one) => nameOf(one) === name);
    if (site !== undefined && (node === name || this.nodes[site.place] === node)) return site;
    const names = this.nodes.map((one) => one.name).join(', ');
    throw new BadArgumentError(`${of}: the node must be one of this cluster (${names}), not ${String(name)}`);
  }

  #running(node: NodeOrName, of: string): Site {
    const site = this.#siteOf(node, of);
    if (site.quorate !== null) return site;
    throw new QuorateError('node_down', `${of}: ${nameOf(site)} is not running.`);
  }

  #assertOpen(): void {
    if (this.#closed !== null)
      throw new QuorateError('closed', 'The cluster is closed. Await all of its operations before the test ends.');
  }
}

const nameOf = ({ place }: Site): string => `n${place + 1}`;
