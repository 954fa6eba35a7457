/**
 * The trees of an application: each a supervisor, linked to the application's process, started in order and ended in
 * reverse.
 */
import { sleep } from '../../runtime/env.ts';
import { otpError } from '../errors.ts';
import { invalidArgument } from '../../runtime/invalid-argument.ts';
import { isDown, isExit, type ExitMessage } from '../../runtime/process/message.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { explainReason } from '../../runtime/term/explain.ts';
import { samePid, type Pid } from '../../runtime/term/pid.ts';
import type { ChildSpec } from '../start/child-spec.ts';
import type { ServerName } from '../start/names.ts';
import { startClass } from '../start/start-class.ts';
import { pidOf } from '../start/start.ts';
import { inherit } from '../supervisor/orphans.ts';
import type { SupervisorFlags } from '../supervisor/supervisor-flags.ts';
import { Supervisor } from '../supervisor/supervisor.ts';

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

export interface StopReport {
  /** Names of the trees that were killed. */
  readonly killed: string[];
  /** What `prepareStop` and `stopped` threw. */
  readonly failures: unknown[];
}

const STOP_TIMEOUT_MS = 30_000;
/** How long other threads may be silent about what is below their supervisors, before a tree is killed. */
const SILENCE_MS = 250;

export class ApplicationTrees {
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
