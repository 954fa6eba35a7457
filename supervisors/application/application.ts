/**
 * Starts an application's supervision trees in order, and stops them in reverse order on shutdown.
 *
 * ```ts
 * const application = await Application.start([
 *   { name: 'store', children: [Store.childSpec('data')] },
 *   { name: 'web', children: [Server.childSpec(8080)], prepareStop: () => closeIdleConnections() },
 * ]);
 * await application.ended; // after SIGTERM or SIGINT, application.stop(), or when a tree gave up
 * ```
 *
 * On the first SIGTERM or SIGINT the trees drain: of the last started first `prepareStop`, then its children in reverse
 * order of their start, each within its `shutdown` time, the tree within `stopTimeoutMs`; what is left then is killed.
 * Another signal, more than a second later, ends the program at once. Signals are listened to from the end of the start
 * on. Of several applications the slowest is waited for. A node of `startQuorate` that still runs then hands over.
 * A tree that gives up ends the program in the same way, with all applications of its node that listen to signals.
 *
 * Exit codes: 0 drained after a signal; 1 a tree ended by itself, or had to be killed, or a hook failed (how a child
 * ends is its supervisor's to log); 128 + the signal's number after a second signal. `application.stop()` leaves the
 * program running, unless a signal comes meanwhile.
 *
 * Source: OTP 25, application(3), of a permanent application.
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
import { inherit } from '../supervisor/orphans.ts';
import type { SupervisorFlags } from '../supervisor/supervisor-flags.ts';
import { Supervisor } from '../supervisor/supervisor.ts';
import { afterEcho, holdErrors, lastStops } from './shutdown.ts';

export interface ApplicationOptions {
  /** Which signals drain and end the program. Default SIGTERM and SIGINT; an empty list for none. */
  readonly signals?: readonly NodeJS.Signals[];
  /** After the trees, unless their node has stopped: as `() => node.stop()`. Its failure makes the exit code 1. */
  readonly afterStop?: () => unknown;
  /** Ends the program; default `process.exit`, after the stop of a node of `startQuorate`, which is else yours. */
  readonly exit?: (code: number) => void;
  /** Told what happens, one line each: a function, or a logger as pino's; default: to stderr. False: nobody. */
  readonly logger?: Logger | false;
}

/** How it ended. */
export interface ApplicationEnd {
  /** `signal`, `stop` (it or its node was told to), `tree` (one ended by itself). */
  readonly cause: 'signal' | 'stop' | 'tree';
  /** The signal's name, or the tree's exit reason. */
  readonly reason: unknown;
  /** The trees that could not be ended in time and were killed. */
  readonly killed: readonly string[];
  readonly exitCode: number;
}

type Cause = Pick<ApplicationEnd, 'cause' | 'reason'>;

const STOP: Atom = nameAtom('$stop');
const SIGNALS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT'];
/** What a program exits with that ended with an error. */
const FAILED = 1;
const SIGNAL_BASE = 128;
/** For whoever has stopped the node under the trees, to get to the end of that. */
const NODE_STOP_MS = 5000;

/** Those that a signal would stop. */
const listening: Set<Application> = new Set();
/** Those that stop since the program ends. */
const draining: Set<Application> = new Set();

/**
 * A program's trees: started in order, ended in reverse.
 *
 * ```ts
 * const application = await Application.start([{ name: 'store', children: [Store.childSpec('data')] }]);
 * ```
 */
export class Application {
  /** Settles when all trees are down. Never rejects. */
  readonly ended: Promise<ApplicationEnd>;
  readonly #trees: ApplicationTrees;
  readonly #options: ApplicationOptions;
  readonly #scheduler: Scheduler;
  #self: Self | null = null;
  #cause: Cause | null = null;
  #signalled = false;
  /** Until the echo of the first signal cannot come any more. */
  #echo: Promise<void> | null = null;
  #releaseErrors: (() => void) | undefined;
  /** Rejects at an error that would have ended the program: whatever threw it may never come to its end. */
  #uncaught: Promise<never> = new Promise(() => undefined);
  #treesDown: Promise<StopReport> | null = null;
  /** Its node was stopped under it. */
  #isCutShort = false;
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
   * Starts the trees one after the other; resolves when all run. If one fails, those before it are ended again in
   * reverse.
   *
   * ```ts
   * const application = await Application.start(specs, { afterStop: () => node.stop() });
   * ```
   *
   * @throws StartError (rejects), as `Supervisor.startLink`; `no_node` when no node runs in this thread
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

  /** The supervisor of a tree, by the name of its spec. @throws `not_found` */
  supervisor(name: string): ReturnType<ApplicationTrees['supervisor']> {
    return this.#trees.supervisor(name);
  }

  /**
   * Ends the trees, last started first, and resolves when they are down. The program goes on, unless one of `signals`
   * has come: who calls this from a handler of his own gives `signals: []`.
   */
  stop(): Promise<ApplicationEnd> {
    this.#tellToStop({ cause: 'stop', reason: undefined });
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
    if (this.#echo !== null) return;
    if (this.#signalled) {
      this.#log({ code: 'shutdown_forced', signal });
      this.#exit(SIGNAL_BASE + constants.signals[signal]);
      return;
    }
    this.#signalled = true;
    this.#echo = new Promise<void>(afterEcho).then(() => void (this.#echo = null));
    draining.add(this);
    this.#log({ code: 'shutdown_requested', signal });
    this.#tellToStop({ cause: 'signal', reason: signal });
  }

  #tellToStop(cause: Cause): void {
    if (this.#cause !== null || this.#self === null) return;
    this.#cause = cause;
    this.#scheduler.send(this.#self.pid, this.#self.pid, STOP);
  }

  async #drainWhenTold(self: Self): Promise<StopReport> {
    const ended = await self.receive((message) => message === STOP || this.#trees.isEndOfTree(message));
    if (ended !== STOP) {
      const { name, reason } = this.#trees.readEnd(ended);
      this.#cause ??= { cause: 'tree', reason };
      this.#log({ code: 'tree_exited', tree: name, reason: explainReason(reason).text });
    }
    // calls to the trees fail from here on, and the node has still to hand over
    if (lastStops.size > 0) this.#holdErrors();
    return this.#trees.stop(self);
  }

  #holdErrors(): void {
    this.#uncaught = new Promise((_, reject) => {
      const endsProgram = (): boolean => this.#cause?.cause !== 'stop' || this.#signalled;
      this.#releaseErrors = holdErrors({ endsProgram, onHeld: () => reject(new Error('an error was not caught')) });
    });
    this.#uncaught.catch(() => undefined);
  }

  async #runUntilStopped(self: Self): Promise<ApplicationEnd> {
    const cutShort = new Promise<StopReport>((resolve) =>
      onAbort(self.signal, () =>
        resolve({
          killed: [],
          failures: this.#cause === null ? [] : ['the node was stopped before the trees: do that in afterStop'],
        }),
      ),
    );
    this.#treesDown = Promise.race([cutShort, this.#drainWhenTold(self)]);
    const { killed, failures } = await this.#treesDown;
    this.#isCutShort = self.signal.aborted;
    const speaksForProgram = listening.delete(this) || this.#options.exit === undefined;
    if (speaksForProgram && this.#cause?.cause === 'tree') this.#stopOthers(this.#cause);
    // `afterStop` may stop the node, which the others need
    if (draining.has(this)) for (const other of draining) await other.#treesDown;
    try {
      if (!this.#isCutShort) await Promise.race([this.#uncaught, this.#options.afterStop?.()]);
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
      one.#tellToStop(cause);
    }
  }

  #finish(killed: readonly string[], failures: readonly unknown[]): ApplicationEnd {
    const cause = this.#cause ?? { cause: 'stop', reason: undefined };
    const clean = cause.cause !== 'tree' && killed.length === 0 && failures.length === 0;
    const end: ApplicationEnd = { ...cause, killed, exitCode: clean ? 0 : FAILED };
    // Once the program was told to end by a signal, or has lost a tree that it needs, it ends.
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
    // with its node the program may have lost all that keeps it running
    if (this.#options.exit === undefined) process.exitCode = code;
    if (this.#isCutShort) await sleep(this.#scheduler.env, NODE_STOP_MS, true);
    if (this.#options.exit === undefined) {
      await Promise.allSettled(Array.from(lastStops, (one) => one.stop({ endsProgram: true })));
      this.#releaseErrors?.();
    }
    this.#scheduler.env.yieldTurn(() => {
      void Promise.resolve(this.#echo).then(() => this.#unlisten());
      this.#exit(code);
      this.#releaseErrors?.(); // an `exit` that stops the node has begun with that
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

/** One tree: the flags and children of its supervisor, and what is to be done around its end. */
export interface ApplicationSpec extends SupervisorFlags {
  /** For messages, and to find the supervisor again. */
  readonly name: string;
  readonly children: readonly ChildSpec[];
  /** Registers the supervisor. */
  readonly registeredName?: ServerName;
  /** Before the children are ended: stop taking in work. Counts into the time. Of a tree that gave up they are gone. */
  readonly prepareStop?: () => unknown;
  /** After the children have ended, in the time that is left. Both are called also when the supervisor has given up. */
  readonly stopped?: () => unknown;
  /** How long the end of this tree may take in all; then it is killed. Default 30,000. */
  readonly stopTimeoutMs?: number;
}

interface Tree {
  readonly spec: ApplicationSpec;
  readonly pid: Pid;
  /** What killed supervisors in it have left behind on this node. */
  orphans: readonly Pid[];
}

interface StopReport {
  /** Names of the trees that were killed. */
  readonly killed: string[];
  /** What `prepareStop` and `stopped` threw. */
  readonly failures: unknown[];
}

const STOP_TIMEOUT_MS = 30_000;
/** How long other threads may be silent about what is below their supervisors, before a tree is killed. */
const SILENCE_MS = 250;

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

  /** @throws StartError (rejects) of the first that fails, when those before it are down again */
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

  /** Which tree has ended. It stays among those to be stopped: its hooks are called all the same. */
  readEnd(message: unknown): { name: string; reason: unknown } {
    const { pid, reason } = message as ExitMessage;
    const found = this.#trees.find((tree) => samePid(tree.pid, pid));
    return { name: found?.spec.name ?? '', reason };
  }

  /** Ends what runs, last started first. */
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

  /** A hook that hangs must not keep the tree up: it has the time of the tree. */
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
  if (top !== undefined) inherit(top, (more) => (tree.orphans = [...tree.orphans, ...more].filter(lives)));
  return tree;
}

/** Kills these and their children, down through those of this node: a child might trap its exit. */
async function killTrees(self: Self, tops: readonly Pid[]): Promise<void> {
  const { scheduler } = innerOf(self);
  const found = new Map<string, Pid>();
  let answers = 0;
  const look = async (pid: Pid): Promise<void> => {
    if (found.has(pid.key)) return;
    found.set(pid.key, pid);
    const info = await scheduler.processInfo(pid).catch(() => undefined); // of another node, or its thread has ended
    answers += 1;
    if (info?.kind !== 'supervisor') return;
    const ofItsInit = info.links.filter((one) => scheduler.find(one)?.server?.parent.equals(pid));
    await Promise.all([...info.children, ...ofItsInit].map(look));
  };
  const whole = Promise.all(tops.map(look));
  // for as long as answers come: another thread may be what does not answer
  for (let before = -1; answers > before;) {
    before = answers;
    await Promise.race([whole, sleep(scheduler.env, SILENCE_MS, true)]);
  }
  for (const pid of found.values()) self.exit(pid, Exit.kill);
}
