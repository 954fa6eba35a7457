/**
 * The runner of a singleton: a process that holds the lock on the name, starts the singleton as its child, tells
 * callers the child's pid, and exits with it. It runs on the singleton's thread, so that it can end the singleton at
 * once.
 */
import {
  Exit,
  isDown,
  isExit,
  isTagged,
  tuple,
  type Atom,
  type Pid,
  type Self,
  type Tuple,
} from '../../../runtime/index.ts';
import {
  assertAlive,
  describeValue,
  GEN_CALL,
  innerOf,
  isCast,
  nameAtom,
  onAbort,
  runProcess,
  tuple2,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { isRequest, replyTo, type RequestMessage } from '../../../supervisors/server/call.ts';
import { askToRetire, exitRetired, skipBacklog } from '../../../supervisors/server/retire.ts';
import { moduleOf } from '../../../supervisors/start/start-class.ts';
import { endChild, startChildProcess } from '../../../supervisors/supervisor/start-child.ts';
import { asStoreError } from '../../errors.ts';
import { markInternal, sleepInProcess } from '../../servers/processes.ts';
import { acquire } from '../locks/acquire.ts';
import type { Hold, LockHold } from '../locks/hold.ts';
import { isLockLostReason, lockLostReason } from '../locks/process-lock.ts';
import { log } from '../log-messages.ts';
import { liveEntries } from '../lock-server/client.ts';
import type { LossReason } from '../lock-server/messages.ts';
import { watchIdleness } from './idle.ts';
import { AGAIN, ERROR, LOCATE, MOVE, OK, RECALL, singletonKey, WHERE, type RunnerRole } from './messages.ts';
import { chooseOtherNode, startRunnerOn } from './placement.ts';
import { addRunning, type RunningSingleton } from './running.ts';
import { shutdownMsOf, type SingletonJob } from './spec.ts';
import { SingletonTree } from './tree.ts';

const IGNORE: Atom = nameAtom('ignore');
/** The exit reason of a runner that leaves the singleton to another node. */
const MOVED: Atom = nameAtom('moved');

/** How long an `onDemand` runner waits for its caller's `WHERE` request, and then for the lock. */
const ON_DEMAND_MS = 5000;
/** How long a retiring server continues with its mailbox. The remaining calls go to its successor. */
const BACKLOG_MS = 1000;
/** How long a runner waits for the threads that have cached the singleton's pid. */
export const RECALL_MS = 1000;
const POLL_MS = 10;
const STANDBY_RETRY_MS = 100;

const isWhere = (message: unknown): message is RequestMessage =>
  isRequest(message, GEN_CALL) && (message[2] === WHERE || message[2] === LOCATE);
const isMove = (message: unknown): message is RequestMessage =>
  isRequest(message, GEN_CALL) && isTagged(message[2], MOVE, 2);
const isAnyDown = isDown();
const isRunnerRequest = (message: unknown): message is RequestMessage => isWhere(message) || isMove(message);

/** A standby runner is linked to its parent, and exits with the singleton's reason. */
export async function spawnRunner(self: Self, job: SingletonJob, role: RunnerRole): Promise<Pid> {
  const link = role === 'standby';
  const { start } = job;
  if (typeof start === 'function' || start.thread === undefined)
    return self.spawn((own) => runSingleton(own, job, role), { link });
  const portable =
    'server' in start
      ? { ...moduleOf(start.server), args: [start.args] }
      : { module: start.module, exported: start.exported, args: start.args ?? [] };
  return self.spawn(import.meta.url, 'runSingleton', [{ ...job, start: portable }, role], {
    thread: start.thread,
    link,
  });
}

/** Whether a runner has exited only because the singleton must run elsewhere. */
export function isHandoff(reason: unknown): boolean {
  return reason === MOVED || isLockLostReason(reason);
}

/**
 * The function of a runner. Other threads start it by its name.
 *
 * @public
 */
export async function runSingleton(self: Self, job: SingletonJob, role: RunnerRole): Promise<void> {
  markInternal(self);
  if (role === 'onDemand') {
    // The caller must learn why a start has failed, so the start waits for the caller's request.
    const request = await self.receive(isWhere, { timeoutMs: ON_DEMAND_MS, otherwise: null });
    if (request === null) return;
    self.send(self.pid, request);
  }
  const reason = await new Runner(self, job, role).run();
  if (role === 'standby') self.exit(reason);
}

class Runner {
  readonly #self: Self;
  readonly #at: Scheduler;
  readonly #job: SingletonJob;
  readonly #role: RunnerRole;
  readonly #tree: SingletonTree;
  /** The processes that have cached the singleton's pid, by the key of their monitor. */
  readonly #locators = new Map<string, Pid>();
  #pid: Pid | null = null;
  /** The callback that was running when the singleton was killed. JavaScript code cannot be interrupted. */
  #unfinished: Promise<unknown> | null = null;

  constructor(self: Self, job: SingletonJob, role: RunnerRole) {
    this.#self = self;
    this.#at = innerOf(self).scheduler;
    this.#job = job;
    this.#role = role;
    this.#tree = new SingletonTree(self);
  }

  /** Resolves to the reason why the singleton has ended. */
  async run(): Promise<unknown> {
    const self = this.#self;
    // Listeners run in order, so a runner that is killed ends its processes before its lock is released.
    onAbort(self.signal, () => this.#tree.endNow(Exit.killed));
    const hold = await this.#acquire();
    if (hold === null) return this.#answerAll(AGAIN);
    self.trapExit(true);
    // If the node stops during an unfinished callback, the runner outlives its hold, and the lock must wait for it.
    const afterLoss = (done: () => void): unknown =>
      hold.state === 'lost' && this.#at.env.setTimer(hold.lease.times.stopMs, done, true);
    hold.guard(new Promise<void>((resolve) => onAbort(self.signal, () => afterLoss(resolve))));
    const running: RunningSingleton = {
      job: this.#job,
      startedMs: this.#at.env.now(),
      runner: self.pid,
      hold,
      pid: null,
    };
    onAbort(self.signal, addRunning(this.#at, running));
    const started = await startChildProcess(self, this.#job.start);
    const failure = started.kind === 'error' ? started.reason : IGNORE;
    const reason = started.kind === 'ok' ? await this.#serve((running.pid = started.pid), hold) : failure;
    await this.#tree.killOrphans();
    await this.#unfinished;
    assertAlive(self);
    // The lock is released before any caller learns of the exit, so that the next call can start the singleton again.
    hold.abandon();
    await hold.release();
    this.#answerAll(started.kind === 'ok' ? AGAIN : tuple2(ERROR, failure));
    return reason;
  }

  async #acquire(): Promise<LockHold | null> {
    const self = this.#self;
    const { key: name, classId: data } = this.#job;
    const onLost = (_error: unknown, why: LossReason): void => {
      if (why === 'lock_stopped') this.#noteUnfinished();
      this.#tree.endNow(lockLostReason(name));
      if (why !== 'lock_stopped' || this.#unfinished === null) innerOf(self).end(lockLostReason(name));
    };
    const onStopping = (): void => this.#at.send(self.pid, self.pid, MOVED);
    const mode = this.#role === 'onDemand' ? 'ifAvailable' : 'wait';
    const acquisition = {
      operation: 'Paxtor.name',
      kind: 'singleton',
      name,
      owner: self,
      mode,
      data,
      onLost,
      onStopping,
    } as const;
    const limits =
      this.#role === 'standby' ? {} : { timeoutMs: ON_DEMAND_MS + (mode === 'wait' ? shutdownMsOf(this.#job) : 0) };
    for (;;) {
      const hold = await acquire(this.#at, acquisition, limits).catch((error: unknown) => (asStoreError(error), null));
      while (hold?.isUnconfirmed === true) await hold.nextVerdict();
      assertAlive(self);
      if (hold !== null || this.#role !== 'standby') return hold;
      await sleepInProcess(self, STANDBY_RETRY_MS);
    }
  }

  async #serve(pid: Pid, hold: Hold): Promise<unknown> {
    const self = this.#self;
    const { idleMs, classId } = this.#job;
    this.#tree.onStarted((this.#pid = pid));
    const untilIdleMs = idleMs !== null && this.#isServer(pid) ? watchIdleness(this.#at, pid, idleMs) : () => Infinity;
    for (const [isChildExit, isAnyExit] = [isExit(pid), isExit()]; ;) {
      const message = await self.receive({ timeoutMs: untilIdleMs(), otherwise: null });
      if (isWhere(message)) {
        const [, from, request] = message;
        if (request === LOCATE) this.#locators.set(self.monitor(from[0]).key, from[0]);
        replyTo(self, from, tuple(OK, pid, hold.token, classId));
      } else if (isAnyDown(message)) this.#locators.delete(message.ref.key);
      else if (isChildExit(message)) return message.reason;
      else if (isAnyExit(message)) return this.#stop(pid, message.reason);
      else if (message === MOVED) return this.#stop(pid, MOVED);
      else if (message === null && untilIdleMs() === 0) {
        await this.#recall();
        if (untilIdleMs() === 0) return this.#stop(pid, MOVED);
      } else if (isMove(message)) {
        const target = (message[2] as Tuple)[1] as string | null;
        const isMoving = await runProcess(this.#at, (own) => this.#queueSuccessor(own, target)).catch(() => false);
        if (!isMoving) replyTo(self, message[1], OK);
        else return (self.send(self.pid, message), this.#stop(pid, MOVED));
      }
    }
  }

  /** Waits until the casts that are in flight have arrived. Later casts wait for a new lookup. */
  async #recall(): Promise<void> {
    const self = this.#self;
    for (const locator of this.#locators.values()) self.send(locator, RECALL);
    for (const endMs = this.#at.env.now() + RECALL_MS; this.#locators.size > 0;) {
      const down = await self.receive(isAnyDown, {
        timeoutMs: Math.max(0, endMs - this.#at.env.now()),
        otherwise: null,
      });
      if (down === null) this.#locators.clear();
      else this.#locators.delete(down.ref.key);
    }
  }

  /** Ends the singleton as a supervisor would, and resolves to `reason`. */
  async #stop(pid: Pid, reason: unknown): Promise<unknown> {
    const { key, shutdown } = this.#job;
    await this.#recall();
    const exitReason = await (this.#isServer(pid) ? this.#retire(pid) : endChild(this.#self, pid, shutdown));
    if (exitReason === Exit.killed && shutdown !== 'brutalKill')
      log(this.#at, { code: 'singleton_killed', key: describeValue(key) });
    return reason;
  }

  /** Lets a server finish its running call and its casts, and resolves to its exit reason. */
  async #retire(pid: Pid): Promise<unknown> {
    const self = this.#self;
    const shutdownMs = shutdownMsOf(this.#job);
    const exitWithin = (timeoutMs: number): Promise<{ readonly reason: unknown } | null> =>
      self.receive(isExit(pid), { timeoutMs, otherwise: null });
    let exit = null;
    if (shutdownMs > 0) {
      const backlogMs = Math.min(BACKLOG_MS, shutdownMs / 2);
      askToRetire(self, pid);
      let leftMs = shutdownMs;
      // The successor gets the calls that are skipped, but not the casts. They may use all time except the last step.
      do {
        exit = await exitWithin(backlogMs);
        leftMs -= backlogMs;
      } while (exit === null && leftMs >= 2 * backlogMs && this.#countCasts(pid) > 0);
      if (exit === null) {
        this.#reportCasts(pid);
        skipBacklog(self, pid);
        exit = await exitWithin(leftMs);
      }
      this.#noteUnfinished();
    } else this.#reportCasts(pid);
    const process = this.#at.find(pid);
    if (process !== undefined) exitRetired(process, Exit.killed);
    return exit?.reason ?? Exit.killed;
  }

  /** Call this before the singleton is killed. A callback that waits for a message or a reply never continues then. */
  #noteUnfinished(): void {
    const process = this.#pid === null ? undefined : this.#at.find(this.#pid);
    if (process?.waiting === false) this.#unfinished = process.server?.pendingCallback?.catch(() => undefined) ?? null;
  }

  #countCasts(pid: Pid): number {
    let count = 0;
    for (let mail = this.#at.find(pid)?.mailFirst ?? null; mail !== null; mail = mail.next)
      if (isCast(mail.message)) count += 1;
    return count;
  }

  #reportCasts(pid: Pid): void {
    const count = this.#countCasts(pid);
    const detail = `${count} were still waiting at the end of its shutdown time.`;
    if (count > 0) log(this.#at, { code: 'singleton_cast_lost', key: describeValue(this.#job.key), detail });
  }

  /** Resolves to whether a runner on another node waits for the lock. It starts one if there is no standby. */
  async #queueSuccessor(own: Self, target: string | null): Promise<boolean> {
    const at = this.#at;
    const key = singletonKey('Paxtor.move', this.#job.key);
    const isQueued = async (): Promise<boolean> =>
      (await liveEntries(at, key)).some(({ pid }) => pid.node !== own.node);
    if (await isQueued()) return true;
    const node = this.#role === 'standby' ? null : (target ?? (await chooseOtherNode(own, this.#job)));
    const successor = node === null ? null : await startRunnerOn(own, node, this.#job, 'successor');
    if (successor === null) return false;
    // The successor exits if it does not get into the queue, as when its node shuts down.
    const hasExited = isDown(own.monitor(successor));
    while (!(await isQueued()))
      if ((await own.receive(hasExited, { timeoutMs: POLL_MS, otherwise: null })) !== null) return false;
    return true;
  }

  #answerAll(answer: unknown): void {
    for (const [, from] of innerOf(this.#self).takeAll(isRunnerRequest, null)) replyTo(this.#self, from, answer);
  }

  #isServer(pid: Pid): boolean {
    return this.#at.find(pid)?.server?.kind === 'server';
  }
}
