/**
 * Starts an application's supervision trees in order, and stops them in reverse order on shutdown.
 *
 * Invariants:
 * - One process owns all trees of an `Application`. A tree starts after the previous tree has started, and stops after
 *   the next tree has stopped.
 * - Stopping a tree is bounded by its `stopTimeoutMs`. The processes that remain after that are killed.
 * - If several applications drain, the OS process exits only after all of them have finished.
 */
import { constants } from 'node:os';
import {
  assertKnown,
  explainReason,
  innerOf,
  invalidArgument,
  logLine,
  nameAtom,
  onAbort,
  samePid,
  sleep,
  stderrLogger,
  withScheduler,
  writeLog,
  type EventOf,
  type Scheduler,
} from '../../runtime/internal.ts';
import {
  Exit,
  isDown,
  isExit,
  type Atom,
  type ExitMessage,
  type Logger,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import { otpError } from '../errors.ts';
import { APPLICATION_LOG, type ApplicationLogFields } from '../log-messages.ts';
import type { ChildSpec } from '../start/child-spec.ts';
import type { ServerName } from '../start/names.ts';
import { startClass } from '../start/start-class.ts';
import { pidOf } from '../start/start.ts';
import { watchOrphans } from '../supervisor/orphans.ts';
import type { SupervisorFlags } from '../supervisor/supervisor-flags.ts';
import { Supervisor } from '../supervisor/supervisor.ts';
import { afterDuplicateWindow, holdErrors, stopBeforeExit } from './shutdown.ts';

/** The options of `Application.start`. */
export interface ApplicationOptions {
  /** The signals that stop the trees and exit the OS process. Default: SIGTERM and SIGINT. Pass `[]` for none. */
  readonly signals?: readonly NodeJS.Signals[];
  /**
   * Runs after the trees have stopped, unless their node has already stopped. A typical value is `() => node.stop()`.
   * If it throws, the exit code is 1.
   */
  readonly afterStop?: () => unknown;
  /**
   * Exits the OS process. By default, a node from `startQuorate` is stopped and then `process.exit` is called. If you
   * pass this option, you must stop that node yourself.
   */
  readonly exit?: (code: number) => void;
  /** Receives the log lines: a function or a pino-style logger. `false` disables logging. Default: stderr. */
  readonly logger?: Logger | false;
}

/** Describes how an application ended. */
export interface ApplicationEnd {
  /** `signal`: an OS signal arrived. `stop`: the application or its node was stopped. `tree`: a tree exited. */
  readonly cause: 'signal' | 'stop' | 'tree';
  /** The name of the signal, or the exit reason of the tree. */
  readonly reason: unknown;
  /** The names of the trees that were killed because they did not stop in time. */
  readonly killed: readonly string[];
  /** 0 after a clean shutdown. 1 if a tree exited by itself or was killed, or if a hook failed. */
  readonly exitCode: number;
}

type Cause = Pick<ApplicationEnd, 'cause' | 'reason'>;

const STOP: Atom = nameAtom('$stop');
const SIGNALS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT'];
/** The exit code after a failure. */
const FAILED = 1;
const SIGNAL_BASE = 128;
/** If the node was stopped before the trees, the code that stops it gets this long to finish before the exit. */
const NODE_STOP_MS = 5000;

/** The applications that listen for signals. */
const listening: Set<Application> = new Set();
/** The applications that are stopping because the OS process is about to exit. */
const draining: Set<Application> = new Set();

/**
 * Starts supervision trees in order, and stops them in reverse order on shutdown.
 *
 * ```ts
 * const application = await Application.start([
 *   { name: 'store', children: [Store.childSpec('data')] },
 *   { name: 'web', children: [Server.childSpec(8080)], prepareStop: () => closeIdleConnections() },
 * ]);
 * await application.ended; // after SIGTERM or SIGINT, application.stop(), or when a tree gave up
 * ```
 *
 * On the first SIGTERM or SIGINT, each tree runs `prepareStop` and then stops its children in reverse order. Each child
 * gets its `shutdown` time, and the whole tree gets `stopTimeoutMs`. Whatever remains is killed. When all applications
 * have stopped, a node from `startQuorate` shuts down gracefully and the OS process exits. The signal handlers are
 * installed when `start` has finished.
 *
 * If a tree exits by itself, the OS process exits in the same way. The other applications of the node that listen for
 * signals are stopped too.
 *
 * | Exit code | Cause |
 * | --- | --- |
 * | 0 | The trees stopped cleanly after a signal. |
 * | 1 | A tree exited by itself or was killed, or a hook failed. |
 * | 128 + signal number | Another signal arrived more than 1 s after the first, which exits immediately. |
 *
 * Source: OTP 25, `application`, for a permanent application.
 */
export class Application {
  /** Resolves when all trees have stopped. It never rejects. */
  readonly ended: Promise<ApplicationEnd>;
  readonly #trees: ApplicationTrees;
  readonly #options: ApplicationOptions;
  readonly #scheduler: Scheduler;
  #self: Self | null = null;
  #cause: Cause | null = null;
  #signalled = false;
  /** Pending while another signal would count as a duplicate of the first signal. */
  #duplicateWindow: Promise<void> | null = null;
  #releaseErrors: (() => void) | undefined;
  /** Rejects on an uncaught error, because the code that threw it may never finish and must not be awaited. */
  #uncaught: Promise<never> = new Promise(() => undefined);
  #treesDown: Promise<StopReport> | null = null;
  /** Whether the node was stopped before the trees. */
  #isNodeStopped = false;
  readonly #onSignal = (signal: NodeJS.Signals): void => this.#signal(signal);

  private constructor(
    at: Scheduler,
    trees: ApplicationTrees,
    options: ApplicationOptions,
    started: (error: unknown) => void,
  ) {
    this.#trees = trees;
    this.#options = options;
    this.#scheduler = at;
    this.ended = new Promise((resolve) => {
      const run = async (self: Self): Promise<void> => {
        this.#self = self;
        innerOf(self).isInternal = true;
        try {
          await trees.start(self);
        } catch (error) {
          started(error);
          return;
        }
        started(null);
        resolve(await this.#runUntilStopped(self));
      };
      this.#scheduler.spawn(run, { trapExit: true });
    });
  }

  /**
   * Starts the trees in order and resolves when all are running. If a tree fails to start, the earlier trees are
   * stopped in reverse order.
   *
   * ```ts
   * const application = await Application.start(specs, { afterStop: () => node.stop() });
   * ```
   *
   * Source: OTP 25, `application:start/2`.
   *
   * @throws StartError (rejects) as `Supervisor.startLink` does; `no_node` if no node runs on this thread
   */
  static async start(
    specs: ApplicationSpec | readonly ApplicationSpec[],
    options: ApplicationOptions = {},
  ): Promise<Application> {
    assertKnown(options, { signals: true, afterStop: true, exit: true, logger: true }, 'Application.start');
    const trees = new ApplicationTrees(
      Array.isArray(specs) ? (specs as ApplicationSpec[]) : [specs as ApplicationSpec],
    );
    const begin = (at: Scheduler): Promise<Application> =>
      new Promise((resolve, reject) => {
        const application: Application = new Application(at, trees, options, (error) => {
          if (error !== null) reject(error as Error);
          else {
            application.#listen();
            resolve(application);
          }
        });
      });
    return withScheduler(begin);
  }

  /**
   * Returns the top supervisor of the tree with this name.
   *
   * @throws `not_found` if no such tree is running
   */
  supervisor(name: string): ReturnType<ApplicationTrees['supervisor']> {
    return this.#trees.supervisor(name);
  }

  /**
   * Stops the trees in reverse order and resolves when they have stopped. The OS process keeps running, unless one of
   * `signals` has arrived. To call this from your own signal handler, pass `signals: []` to `start`.
   *
   * Source: OTP 25, `application:stop/1`.
   */
  stop(): Promise<ApplicationEnd> {
    this.#requestStop({ cause: 'stop', reason: undefined });
    return this.ended;
  }

  #listen(): void {
    if (this.#options.signals?.length !== 0) listening.add(this);
    for (const signal of this.#options.signals ?? SIGNALS) process.on(signal, this.#onSignal);
  }

  #unlisten(): void {
    for (const signal of this.#options.signals ?? SIGNALS) process.off(signal, this.#onSignal);
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#duplicateWindow !== null) return;
    if (this.#signalled) {
      this.#log({ code: 'shutdown_forced', signal });
      this.#exit(SIGNAL_BASE + constants.signals[signal]);
      return;
    }
    this.#signalled = true;
    this.#duplicateWindow = new Promise<void>(afterDuplicateWindow).then(() => void (this.#duplicateWindow = null));
    draining.add(this);
    this.#log({ code: 'shutdown_requested', signal });
    this.#requestStop({ cause: 'signal', reason: signal });
  }

  #requestStop(cause: Cause): void {
    if (this.#cause !== null || this.#self === null) return;
    this.#cause = cause;
    this.#scheduler.send(this.#self.pid, this.#self.pid, STOP);
  }

  async #drainOnRequest(self: Self): Promise<StopReport> {
    const ended = await self.receive((message) => message === STOP || this.#trees.isEndOfTree(message));
    if (ended !== STOP) {
      const { name, reason } = this.#trees.readEnd(ended);
      this.#cause ??= { cause: 'tree', reason };
      this.#log({ code: 'tree_exited', tree: name, reason: explainReason(reason).text });
    }
    // Calls to the trees fail from now on. An uncaught failure must not exit before the node has handed off its work.
    if (stopBeforeExit.size > 0) this.#holdErrors();
    return this.#trees.stop(self);
  }

  #holdErrors(): void {
    this.#uncaught = new Promise((_, reject) => {
      const endsProgram = (): boolean => this.#cause?.cause !== 'stop' || this.#signalled;
      this.#releaseErrors = holdErrors({
        endsProgram,
        onHeld: () => reject(new Error('An uncaught error interrupted afterStop.')),
      });
    });
    this.#uncaught.catch(() => undefined);
  }

  async #runUntilStopped(self: Self): Promise<ApplicationEnd> {
    const nodeStopped = new Promise<StopReport>((resolve) =>
      onAbort(self.signal, () =>
        resolve({
          killed: [],
          failures:
            this.#cause === null
              ? []
              : ['The node was stopped before the supervision trees. Stop the node in afterStop.'],
        }),
      ),
    );
    this.#treesDown = Promise.race([nodeStopped, this.#drainOnRequest(self)]);
    const { killed, failures } = await this.#treesDown;
    this.#isNodeStopped = self.signal.aborted;
    const stopsOthers = listening.delete(this) || this.#options.exit === undefined;
    if (stopsOthers && this.#cause?.cause === 'tree') this.#stopOthers(this.#cause);
    // `afterStop` may stop the node, which the other applications still need.
    if (draining.has(this)) for (const other of draining) await other.#treesDown;
    try {
      if (!this.#isNodeStopped) await Promise.race([this.#uncaught, this.#options.afterStop?.()]);
    } catch (error) {
      failures.push(error);
    }
    for (const failure of failures) this.#log({ code: 'shutdown_step_failed', detail: String(failure) });
    if (killed.length > 0) this.#log({ code: 'shutdown_timed_out', killed });
    return this.#finish(killed, failures);
  }

  #stopOthers(cause: Cause): void {
    for (const one of [this, ...listening]) {
      if (one.#scheduler !== this.#scheduler) continue;
      draining.add(one);
      one.#requestStop(cause);
    }
  }

  #finish(killed: readonly string[], failures: readonly unknown[]): ApplicationEnd {
    const cause = this.#cause ?? { cause: 'stop', reason: undefined };
    const clean = cause.cause !== 'tree' && killed.length === 0 && failures.length === 0;
    const end: ApplicationEnd = { ...cause, killed, exitCode: clean ? 0 : FAILED };
    // A signal or the exit of a tree ends the OS process. A plain `stop()` does not.
    if (cause.cause !== 'stop' || this.#signalled) void this.#exitWithOthers();
    else {
      draining.delete(this);
      this.#releaseErrors?.();
      this.#unlisten();
    }
    return end;
  }

  async #exitWithOthers(): Promise<void> {
    const ends = await Promise.all([this, ...draining].map(({ ended }) => ended));
    draining.delete(this);
    const code = Math.max(...ends.map(({ exitCode }) => exitCode));
    // With the node stopped, the event loop may be empty, and Node.js may exit before `#exit` is called.
    if (this.#options.exit === undefined) process.exitCode = code;
    if (this.#isNodeStopped) await sleep(this.#scheduler.env, NODE_STOP_MS, true);
    if (this.#options.exit === undefined) {
      await Promise.allSettled(Array.from(stopBeforeExit, (one) => one.stop({ endsProgram: true })));
      this.#releaseErrors?.();
    }
    this.#scheduler.env.yieldTurn(() => {
      void Promise.resolve(this.#duplicateWindow).then(() => this.#unlisten());
      this.#exit(code);
      this.#releaseErrors?.(); // This comes last, so that a custom `exit` can begin to stop the node first.
    });
  }

  #log(event: EventOf<ApplicationLogFields>): void {
    const { env, nodeName } = this.#scheduler;
    writeLog(this.#options.logger ?? stderrLogger(env), logLine(APPLICATION_LOG, nodeName.name, event));
  }

  #exit(code: number): void {
    if (this.#options.exit !== undefined) this.#options.exit(code);
    else process.exit(code);
  }
}

/** Describes one supervision tree: the flags and children of its supervisor, and its shutdown hooks. */
export interface ApplicationSpec extends SupervisorFlags {
  /** Identifies the tree in messages and in `application.supervisor(name)`. */
  readonly name: string;
  /** The child specs, in start order. */
  readonly children: readonly ChildSpec[];
  /** A name to register the tree's supervisor under. Default: none. */
  readonly registeredName?: ServerName;
  /**
   * Runs before the children are stopped, for example to stop accepting work. Its duration counts toward
   * `stopTimeoutMs`. It also runs if the tree has exited by itself, in which case the children are already gone.
   *
   * Source: OTP 25, the `prep_stop/1` callback of `application`.
   */
  readonly prepareStop?: () => unknown;
  /**
   * Runs after the children have stopped, within the rest of `stopTimeoutMs`. It also runs if the tree has exited by
   * itself.
   *
   * Source: OTP 25, the `stop/1` callback of `application`.
   */
  readonly stopped?: () => unknown;
  /** The time in milliseconds that the tree may take to stop before it is killed. Default: 30,000. */
  readonly stopTimeoutMs?: number;
}

interface Tree {
  readonly spec: ApplicationSpec;
  readonly pid: Pid;
  /** The local children of supervisors in this tree that were killed. */
  orphans: readonly Pid[];
}

interface StopReport {
  /** The names of the trees that were killed. */
  readonly killed: string[];
  /** The errors from `prepareStop` and `stopped`. */
  readonly failures: unknown[];
}

const STOP_TIMEOUT_MS = 30_000;
/** How long `killTrees` waits for another thread to list a supervisor's children before it kills what it has found. */
const THREAD_REPLY_TIMEOUT_MS = 250;

/** The supervision trees of an application. Each tree is a supervisor linked to the application's process. */
class ApplicationTrees {
  readonly #specs: readonly ApplicationSpec[];
  #trees: Tree[] = [];

  constructor(specs: readonly ApplicationSpec[]) {
    for (const { name, stopTimeoutMs: ms = STOP_TIMEOUT_MS } of specs)
      if (!(typeof ms === 'number' && ms >= 0))
        throw invalidArgument('Application.start', `stopTimeoutMs of ${name}`, 'a number >= 0', ms);
    this.#specs = specs;
  }

  /** Starts the trees in order. If a tree fails to start, stops the earlier trees and rejects with the `StartError`. */
  async start(self: Self): Promise<void> {
    for (const spec of this.#specs) {
      try {
        const {
          name: _name,
          registeredName,
          prepareStop: _before,
          stopped: _after,
          stopTimeoutMs: _ms,
          ...init
        } = spec;
        const options = registeredName === undefined ? {} : { name: registeredName };
        const result = await startClass(self, Supervisor, init, options);
        this.#trees.push(createTree(self, spec, pidOf(`the tree ${spec.name}`, result)));
      } catch (error) {
        await this.stop(self);
        throw error;
      }
    }
  }

  supervisor(name: string): Pid {
    const found = this.#trees.find(({ spec }) => spec.name === name);
    if (found !== undefined) return found.pid;
    const names = this.#trees.map(({ spec }) => spec.name);
    throw otpError('unknown_tree', { name, known: names });
  }

  isEndOfTree(message: unknown): boolean {
    return isExit()(message) && this.#trees.some(({ pid }) => samePid(pid, message.pid));
  }

  /** Identifies the tree that exited. The tree stays in the list, so that its hooks still run. */
  readEnd(message: unknown): { name: string; reason: unknown } {
    const { pid, reason } = message as ExitMessage;
    const found = this.#trees.find((tree) => samePid(tree.pid, pid));
    return { name: found?.spec.name ?? '', reason };
  }

  /** Stops the trees in reverse start order. */
  async stop(self: Self): Promise<StopReport> {
    const report: StopReport = { killed: [], failures: [] };
    for (const tree of this.#trees.toReversed()) {
      await this.#stopTree(self, tree, report);
      this.#trees = this.#trees.filter((one) => one !== tree);
    }
    return report;
  }

  async #stopTree(self: Self, tree: Tree, report: StopReport): Promise<void> {
    const { spec, pid } = tree;
    const { env } = innerOf(self).scheduler;
    const endsAt = env.now() + (spec.stopTimeoutMs ?? STOP_TIMEOUT_MS);
    const left = (): number => Math.max(0, endsAt - env.now());
    const isGone = isDown(self.monitor(pid));
    await this.#runHook(self, spec.prepareStop, left(), report);
    self.exit(pid, Exit.shutdown);
    if ((await self.receive(isGone, { timeoutMs: left(), otherwise: null })) === null) {
      report.killed.push(spec.name);
      await killTrees(self, [pid]);
      await self.receive(isGone);
    }
    if (tree.orphans.length > 0) await killTrees(self, tree.orphans);
    await this.#runHook(self, spec.stopped, left(), report);
  }

  /** Runs a hook in a separate process with a timeout, so that a hanging hook cannot block the shutdown. */
  async #runHook(self: Self, hook: (() => unknown) | undefined, timeoutMs: number, report: StopReport): Promise<void> {
    if (hook === undefined) return;
    const [helper, monitor] = self.spawnMonitor(async () => {
      try {
        await hook();
      } catch (error) {
        report.failures.push(error);
      }
    });
    const down = await self.receive(isDown(monitor), { timeoutMs, otherwise: null });
    if (down?.reason === Exit.normal) return;
    if (down !== null) return void report.failures.push(explainReason(down.reason).text);
    self.demonitor(monitor, { flush: true });
    self.exit(helper, Exit.kill);
    report.failures.push(otpError('stop_hook_timeout', {}));
  }
}

function createTree(self: Self, spec: ApplicationSpec, pid: Pid): Tree {
  const { scheduler } = innerOf(self);
  const tree: Tree = { spec, pid, orphans: [] };
  const lives = (one: Pid): boolean => one.nodeAtom === pid.nodeAtom && scheduler.isAlive(one);
  const top = scheduler.find(pid);
  if (top !== undefined) watchOrphans(top, (more) => (tree.orphans = [...tree.orphans, ...more].filter(lives)));
  return tree;
}

/** Kills the processes and their descendants. Each is killed directly, because a child may trap exits. */
async function killTrees(self: Self, tops: readonly Pid[]): Promise<void> {
  const { scheduler } = innerOf(self);
  const found = new Map<string, Pid>();
  let answers = 0;
  const visit = async (pid: Pid): Promise<void> => {
    if (found.has(pid.key)) return;
    found.set(pid.key, pid);
    // This fails for a process on another node or on a thread that has exited.
    const info = await scheduler.processInfo(pid).catch(() => undefined);
    answers += 1;
    if (info?.kind !== 'supervisor') return;
    const startedByInit = info.links.filter((one) => scheduler.find(one)?.server?.parent.equals(pid));
    await Promise.all([...info.children, ...startedByInit].map(visit));
  };
  const whole = Promise.all(tops.map(visit));
  // Wait only while replies keep arriving, because another thread may be unresponsive.
  for (let before = -1; answers > before;) {
    before = answers;
    await Promise.race([whole, sleep(scheduler.env, THREAD_REPLY_TIMEOUT_MS, true)]);
  }
  for (const pid of found.values()) self.exit(pid, Exit.kill);
}
