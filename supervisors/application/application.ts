/**
 * Starting a program's trees in order, and ending them in reverse when the program is told to stop.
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
import { assertKnown } from '../../runtime/process/assert-options.ts';
import { constants } from 'node:os';
import { sleep } from '../../runtime/env.ts';
import { logLine, stderrLogger, writeLog, type Logger } from '../../runtime/log.ts';
import type { EventOf } from '../../runtime/log-table.ts';
import { withScheduler } from '../../runtime/node/default.ts';
import { onAbort } from '../../runtime/on-abort.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { explainReason } from '../../runtime/term/explain.ts';
import { ApplicationTrees, type ApplicationSpec, type StopReport } from './application-trees.ts';
import { afterEcho, holdErrors, lastStops } from './ending.ts';
import { APPLICATION_LOG, type ApplicationLogFields } from '../log-messages.ts';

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
