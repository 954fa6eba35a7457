/**
 * A cluster of real nodes in the process of a test, under virtual time: minutes pass in milliseconds, and a seed
 * decides everything that is left to chance, so that what was found once is found again.
 */
import { Exit, isPid, QuorateError, type Env, type Pid } from '../../../runtime/index.ts';
import { assertFlags, assertKnown, BadArgumentError, isThenable } from '../../../runtime/internal.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import { startQuorate } from '../../node/quorate.ts';
import { Clockwork, nextTurn } from './clockwork.ts';
import { assertMs, checkOptions, type CheckedOptions, type TestClusterOptions } from './options.ts';
import { replaceGlobals } from './node-globals.ts';
import { streamOf } from './random.ts';
import { describeFunction, explained } from './story.ts';
import { TestNode, type WithinOptions } from './test-node.ts';
import { Waits } from './waits.ts';
import { SimulatedWorld, type Site } from './world.ts';

const WITHIN_MS = 600_000;
/** Enough for the nodes to reconnect, get new leases and run what is overdue. */
const RESUMED_MS = 60_000;
const SAVE_MS = [0.1, 5] as const;

/** Nodes have names that are as short as `n1` in a test. */
export type NodeOrName = TestNode | string;

/** Typed as the usual three, so that `const [n1, n2, n3] = cluster.nodes` is what it looks like. */
export type TestNodes = readonly [n1: TestNode, n2: TestNode, n3: TestNode, ...more: TestNode[]];

class TestWorld extends SimulatedWorld {
  readonly story: string[] = [];
  readonly #own: QuorateOptions;

  constructor({ nodes, seed, latencyMs, epochMs, own }: CheckedOptions) {
    const system = { startQuorate, Exit };
    super({ system, seed, clockwork: new Clockwork(epochMs), latencyMs, saveMs: SAVE_MS, print: null });
    this.#own = own;
    for (let place = 0; place < nodes; place++) this.addSite({ skewMs: 0, rate: 1, lateMs: 0 });
  }

  protected override optionsOf(): QuorateOptions {
    return this.#own;
  }

  override note(place: number, what: string, detail = ''): void {
    super.note(place, what, detail);
    const who = place < 0 ? '' : `n${place + 1} `;
    this.story.push(
      `${(this.nowMs / 1000).toFixed(3).padStart(9)} s  ${who}${what}${detail === '' ? '' : `: ${detail}`}`,
    );
  }
}

/** Nodes of two would have the same names, by which the code that they share knows them. */
let present: TestCluster | null = null;

export class TestCluster {
  readonly seed: number;
  readonly nodes: TestNodes;
  /** In [0, 1), as the seed decides: for what a test leaves to chance. */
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
   * Starts a cluster, and resolves when all its nodes are ready and their `program` has returned.
   *
   * ```ts
   * await using cluster = await TestCluster.start({ nodes: 3, seed: 7 });
   * ```
   *
   * Close it at the end of the test, also of one that failed: `simulate` does. Rejects with `badarg`, with what
   * `program` throws, and `timeout`, saying what the nodes waited for.
   */
  static async start(options: TestClusterOptions = {}): Promise<TestCluster> {
    const checked = checkOptions(options, 'TestCluster.start');
    while (present !== null) await present.#giveWay();
    const cluster = new TestCluster(checked);
    present = cluster;
    const { story } = cluster.#world;
    try {
      await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    } catch (error) {
      await cluster.close().catch(() => undefined);
      throw explained(error, cluster.seed, story);
    }
    // how they came to be ready matters to nobody
    story.length = 0;
    return cluster;
  }

  /** What the clocks of the nodes show. */
  get now(): Date {
    return new Date(this.#world.clockwork.epochMs + this.#world.nowMs);
  }

  /** What happened so far, a line each. */
  get story(): readonly string[] {
    return this.#world.story;
  }

  /** The node with that name, or the node of a process such as an actor. @throws `badarg` */
  node(name: NodeOrName | Pid): TestNode {
    const node = isPid(name) ? name.node.replace(/@.*/, '') : name;
    return this.nodes[this.#siteOf(node, 'node').place] as TestNode;
  }

  /**
   * Lets `ms` pass. Every heartbeat is simulated, so an hour takes several seconds.
   *
   * With `skip`, all nodes are paused until the last minute, and any duration takes a fraction of a second. The timers
   * that have become due then run late and once. As after a real pause, the nodes have lost their locks.
   */
  async advance(ms: number, options: { readonly skip?: boolean } = {}): Promise<void> {
    assertMs(ms, 'advance');
    assertKnown(options, { skip: true }, 'advance');
    assertFlags(options, ['skip'], 'advance');
    this.#assertOpen();
    const pausedMs = options.skip === true ? Math.max(0, ms - RESUMED_MS) : 0;
    if (pausedMs > 0) await this.#pauseNodes(pausedMs);
    await this.#waits.until(() => false, ms - pausedMs);
  }

  /**
   * Lets time run until `condition` is true, which is asked after everything that happens. Rejects with what it throws,
   * with `timeout`, and with `badarg` when it gives a promise.
   *
   * ```ts
   * await cluster.until(() => sent.length === 3);
   * ```
   */
  async until(condition: () => boolean, options: WithinOptions = {}): Promise<void> {
    if (typeof condition !== 'function')
      throw new BadArgumentError(`until: takes a function that says whether it is so, not ${typeof condition}`);
    const isSo = (): boolean => {
      const said: unknown = condition();
      if (!isThenable(said)) return Boolean(said);
      said.then(undefined, () => undefined);
      throw new BadArgumentError(
        'until: the function must answer at once; else: while (!(await ...)) await cluster.advance(100)',
      );
    };
    await this.#wait(isSo, `until ${describeFunction(condition)}`, options);
  }

  /**
   * Time stands still until that promise has settled: for what takes real time, as a request to a real database.
   * Whatever else waits for the outside sees the time of the cluster fly by.
   *
   * ```ts
   * const text = await cluster.pauseFor(readFile('prices.json', 'utf8'));
   * ```
   */
  pauseFor<T>(promise: Promise<T>): Promise<T> {
    return this.#waits.pauseFor(promise);
  }

  /**
   * Nothing goes between two nodes any more, or between one and all others; nobody is told, as when a cable is pulled.
   * What was under way arrives after `heal`.
   */
  cut(one: NodeOrName, other?: NodeOrName): void {
    const a = this.#siteOf(one, 'cut');
    const others = other === undefined ? this.#world.sites.filter((site) => site !== a) : [this.#siteOf(other, 'cut')];
    this.#world.note(a.place, 'is cut off from', others.map(nameOf).join(', '));
    for (const b of others) {
      this.#world.network.block(a.place, b.place);
      this.#world.network.block(b.place, a.place);
    }
  }

  /** Undoes every `cut`. */
  heal(): void {
    this.#world.note(-1, 'all connections heal');
    this.#world.network.heal();
  }

  /** Ends a node at once, as a power loss does: only what it had synced to its disk is sure to survive. */
  crash(node: NodeOrName): void {
    this.#world.crash(this.#running(node, 'crash'), true);
  }

  /** The program of a node is asked to end, as by SIGTERM. Resolves when it has. */
  async stop(node: NodeOrName): Promise<void> {
    const site = this.#running(node, 'stop');
    await this.#settled(this.#world.stop(site), `stop ${nameOf(site)}`, {});
  }

  /**
   * Starts the program of a node that crashed or was stopped. Resolves when it is ready, and its `program` has
   * returned; without a quorum it rejects with `timeout`, and the node goes on all the same.
   */
  async restart(node: NodeOrName, options: WithinOptions = {}): Promise<void> {
    this.#assertOpen();
    const site = this.#siteOf(node, 'restart');
    const name = nameOf(site);
    if (site.life !== null) throw new BadArgumentError(`restart: ${name} runs: crash or stop it first`);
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
   * Ends everything at once. Resolves when nothing of it is left: no timer, no process, no file. What is still awaited
   * of the cluster stays pending. Rejects with what a program on a node rejected and nobody awaited, if anything: on a
   * real machine that had ended it.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * A runner that gave a test up, since it took too long, has left its cluster open: the next test is not to suffer.
   */
  #giveWay(): Promise<void> {
    const what = 'another simulated cluster was started in this process';
    this.#waits.reject(new QuorateError('closed', `${what}: there is one at a time, so run such tests one by one`));
    return this.close().catch(() => undefined);
  }

  async #pauseNodes(ms: number): Promise<void> {
    const lives = this.#world.sites.flatMap(({ life }) => life ?? []);
    this.#world.note(-1, 'all nodes are paused', `${ms} ms`);
    for (const life of lives) life.freeze();
    await this.#waits.until(() => false, ms).finally(() => lives.forEach((life) => life.thaw()));
  }

  #fail(reason: unknown): void {
    this.#failures.push(reason);
    this.#waits.reject(reason);
  }

  async #close(): Promise<void> {
    this.#waits.close();
    // what rejected last is only known then
    await nextTurn();
    this.#world.end();
    // by then what was awaited on its nodes has rejected
    await nextTurn();
    this.#restoreGlobals();
    present = null;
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
      const found = site.quorate === null ? ['to be started'] : (site.quorate.status?.waits ?? []);
      return found.map((wait) => `\n  ${nameOf(site)} waits: ${wait}`);
    });
    const text = `${what}: not within ${withinMs} ms of the cluster's time (seed ${this.seed})${waits.join('')}`;
    throw new QuorateError(
      'timeout',
      `${text}\n  What waits for the world outside, as for an answer of a server, belongs into cluster.pauseFor.`,
    );
  }

  #siteOf(node: NodeOrName, of: string): Site {
    const name = node instanceof TestNode ? node.name : node;
    const site = this.#world.sites.find((one) => nameOf(one) === name);
    if (site !== undefined && (node === name || this.nodes[site.place] === node)) return site;
    const names = this.nodes.map((one) => one.name).join(', ');
    throw new BadArgumentError(`${of}: takes a node of this cluster, ${names}, not ${String(name)}`);
  }

  #running(node: NodeOrName, of: string): Site {
    const site = this.#siteOf(node, of);
    if (site.quorate !== null) return site;
    throw new QuorateError('node_down', `${of}: ${nameOf(site)} does not run`);
  }

  #assertOpen(): void {
    if (this.#closed !== null) throw new QuorateError('closed', 'this cluster was closed: its test is over');
  }
}

const nameOf = ({ place }: Site): string => `n${place + 1}`;
