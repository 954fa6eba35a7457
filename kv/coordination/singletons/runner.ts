/**
 * The process behind a singleton: it takes the lock of the name, starts the singleton under itself, tells whoever asks
 * where it is, and ends with it. So there are never two: the lock goes to the next runner when this one has ended, or
 * when it must have ended by the clock of its node, which is cut off.
 */
import {
  describeValue,
  GEN_CALL,
  innerOf,
  isAnswerTo,
  nameAtom,
  runProcess,
  tuple2,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { isExit, isTagged, type Atom, type Pid, type Ref, type Self, type Tuple } from '../../../runtime/index.ts';
import { isRequest, replyTo, type RequestMessage } from '../../../supervisors/server/call.ts';
import { askToHandOver, readHandedOver, type HandedOver } from '../../../supervisors/server/hand-over.ts';
import type { StartResult } from '../../../supervisors/start/start.ts';
import { startChildProcess } from '../../../supervisors/supervisor/start-child.ts';
import type { Hold, TicketHold } from '../../locks/hold.ts';
import type { LossReason } from '../../locks/messages.ts';
import { obtain } from '../../locks/obtain.ts';
import type { Manner } from '../../paxos/tickets.ts';
import { castTerm, castTo, tellTrouble } from '../../server/cast.ts';
import { endHandingOver, findKept, forgetKept, keep, kindOf, startAfter, tellIfKilled } from './hand-over.ts';
import {
  AGAIN,
  encodedLockKeyOf,
  LOCK_LOST,
  lockKeyOf,
  MOVE,
  MOVED,
  NAMES_SERVER,
  NODE_STOPS,
  WHERE,
} from './messages.ts';
import { askRunner, canMove, startNext } from './runners.ts';
import type { Job } from './spec.ts';
import { Tree } from './tree.ts';
import { markInternal } from '../../server/processes.ts';

const OK: Atom = nameAtom('ok');
const ERROR: Atom = nameAtom('error');
const IGNORE: Atom = nameAtom('ignore');
const WAITED: Atom = nameAtom('$waited');
/** How much sooner than the runner itself others may know that it has the lock. */
const GRANTED_WITHIN_MS = 1000;
/** Whoever has a runner started asks it at once. */
const ASKED_WITHIN_MS = 5000;
/** How long a runner that was asked for tries to get the lock while there is no quorum. */
const LOCK_WITHIN_MS = 5000;
/** How long one that was moved may take to start, and any before the log tells of it. */
const START_MS = 10_000;

/** Of singletons of this thread, by the pid of their runner. */
const holds: Map<string, Hold> = new Map();

const isAsked = (message: unknown, what: Atom): message is RequestMessage =>
  isRequest(message, GEN_CALL) && message[2] === what;
const isWhere = (message: unknown): message is RequestMessage => isAsked(message, WHERE);
const isMove = (message: unknown): message is RequestMessage => isAsked(message, MOVE);
const isQuestion = (message: unknown): message is RequestMessage => isWhere(message) || isMove(message);

/** How a run ended. */
interface End {
  readonly reason: unknown;
  readonly left: HandedOver | null;
  /** Nobody had used it for a while. */
  readonly isAsleep?: true;
  /** What those hear who ask where it is; default: they look again. */
  readonly answer?: unknown;
}

/** The hold of the singleton that this process is, or is supervised by. */
export function holdOf(self: Self): Hold | undefined {
  return findHold(innerOf(self).scheduler, self.pid, new Set());
}

/**
 * Runs a singleton unless somebody else does. It is started for who asks where it is, and he gets to know why not.
 * `isNext`: the present one is about to make room for it.
 */
export async function runWhenAsked(self: Self, job: Job, isNext: boolean): Promise<void> {
  const runner = new Runner(self, job, null);
  if (!isNext) {
    const question = await self.receive(isWhere, { timeoutMs: ASKED_WITHIN_MS, otherwise: null });
    if (question === null) return;
    self.send(self.pid, question);
  }
  const hold = await runner.takeLock(isNext ? 'wait' : 'ifAvailable', LOCK_WITHIN_MS).catch(() => null);
  if (hold === null) await answerAll(self, AGAIN);
  else await runner.run(hold);
}

export class Runner {
  readonly #self: Self;
  readonly #job: Job;
  /** Who stands by, and again when it was moved; null: it was started for a use. */
  readonly #parent: Pid | null;
  readonly #tree: Tree;

  constructor(self: Self, job: Job, parent: Pid | null) {
    this.#self = self;
    this.#job = job;
    this.#parent = parent;
    this.#tree = new Tree(self);
    markInternal(self);
  }

  takeLock(manner: Manner, timeoutMs: number): Promise<TicketHold | null> {
    const self = this.#self;
    const key = lockKeyOf(this.#job.key);
    const onLost = (_error: unknown, reason: LossReason): void => this.#endNow(reason);
    const wanted = { key, owner: self.pid, permits: 1, manner, isFenced: false, onLost };
    const taking = obtain('Paxtor.name', innerOf(self).scheduler, { timeoutMs }, { ...wanted, role: 'singleton' });
    return manner === 'wait' ? turnAwayUntil(self, taking) : taking;
  }

  /** Starts it, serves until it has ended, and gives the lock back. Resolves to why it ended. */
  async run(hold: TicketHold): Promise<unknown> {
    const self = this.#self;
    self.trapExit(true);
    holds.set(self.pid.key, hold);
    self.signal.addEventListener('abort', () => {
      holds.delete(self.pid.key);
      hold.onHolderEnd();
    });
    castTo(self, NAMES_SERVER, { kind: 'runs', key: encodedLockKeyOf('Paxtor.name', this.#job.key), runner: self.pid });
    const { reason, left, answer = AGAIN } = await this.#live(hold);
    await keep(self, hold, this.#job.key, left);
    const isMoved = reason === NODE_STOPS || isTagged(reason, MOVED, 2);
    const next = isMoved && this.#parent === null ? await this.#aside((own) => startNext(own, this.#job)) : null;
    hold.onHolderEnd();
    // the lock is free before anybody knows, so that the next use can start it again
    await hold.release();
    if (next !== null) await this.#aside((own) => askRunner(own, next, WHERE, START_MS));
    await answerAll(self, answer);
    return reason;
  }

  /** From its start to its end, and again when something came for it while it fell asleep. */
  async #live(hold: Hold): Promise<End> {
    const self = this.#self;
    const { key } = this.#job;
    const kept = await findKept(hold, this.#job);
    for (let left = kept; ;) {
      const started = await this.#start(left?.handed);
      if (started.kind !== 'ok') {
        await this.#tree.end();
        const reason = started.kind === 'error' ? started.reason : IGNORE;
        return { reason, left, answer: tuple2(ERROR, reason) };
      }
      const { pid } = started;
      this.#tree.onStarted(pid);
      castTo(self, NAMES_SERVER, { kind: 'started', runner: self.pid, singleton: pid });
      // casts that stay in the store would come again at each start, also one that ends it
      if (left !== null && left === kept && !(await forgetKept(hold, key))) left = null;
      for (const cast of left?.casts ?? []) self.send(pid, castTerm(cast));
      await this.#tree.watched();
      const end = await this.#serve(pid);
      await this.#tree.end();
      if (end.isAsleep !== true || end.left === null || end.left.casts.length === 0) return end;
      left = end.left;
    }
  }

  /** To all others one that hangs in its start looks as if it ran. */
  async #start(handed: unknown): Promise<StartResult> {
    const self = this.#self;
    const { key, start } = this.#job;
    const at = innerOf(self).scheduler;
    const tell = (): void => {
      if (self.signal.aborted) return;
      tellTrouble(
        at,
        'singleton_error',
        `${nameFor(at, key)} has been starting for ${START_MS / 1000} s, and answers nobody: see its init`,
      );
    };
    const slow = at.env.setTimer(START_MS, tell, true);
    try {
      return await startChildProcess(self, await startAfter(self, start, handed));
    } finally {
      slow.cancel();
    }
  }

  async #serve(singleton: Pid): Promise<End> {
    const self = this.#self;
    const isEnd = isExit(singleton);
    const isStop = isExit();
    const resting = await this.#letRest(singleton);
    for (;;) {
      const message = await self.receive();
      if (isWhere(message)) replyTo(self, message[1], tuple2(OK, singleton));
      else if (isEnd(message)) return { reason: message.reason, left: null };
      else if (isStop(message)) return { reason: message.reason, left: await this.#end(singleton, resting) };
      else if (resting !== null && isAnswerTo(resting, message)) {
        const left = readHandedOver(message);
        const { reason } = await self.receive(isEnd);
        tellIfKilled(self, this.#job.key, reason);
        return { reason, left, isAsleep: true };
      } else if (isMove(message)) {
        const isPossible = await this.#aside((own) => canMove(own, this.#job, this.#parent !== null));
        if (!isPossible) replyTo(self, message[1], OK);
        else {
          self.send(self.pid, message); // answered when it is done
          const left = await this.#end(singleton, resting);
          return { reason: tuple2(MOVED, this.#job.key), left };
        }
      }
    }
  }

  /** It may have fallen asleep just now: then what it hands over is its answer to `resting`. */
  async #end(singleton: Pid, resting: Ref | null): Promise<HandedOver | null> {
    const left = await endHandingOver(this.#self, singleton, this.#job);
    if (left !== null || resting === null) return left;
    const isAnswer = (message: unknown): message is Tuple => isAnswerTo(resting, message);
    const answer = await this.#self.receive(isAnswer, { timeoutMs: 0, otherwise: null });
    return answer === null ? null : readHandedOver(answer);
  }

  /** One that a use starts again may sleep, if it is a server: others work without being asked. */
  async #letRest(singleton: Pid): Promise<Ref | null> {
    const { idleMs, shutdown } = this.#job;
    if (idleMs === null || this.#parent !== null) return null;
    return (await kindOf(this.#self, singleton)) === 'server'
      ? askToHandOver(this.#self, singleton, idleMs, shutdown)
      : null;
  }

  /** Runs `fn` in a helper process, so that its receives do not touch the runner's mailbox. */
  #aside<T>(fn: (own: Self) => Promise<T>): Promise<T> {
    return runProcess(innerOf(this.#self).scheduler, fn);
  }

  /** The lock is lost: what runs here has to be gone at once, whatever it does and whether it traps exits. */
  #endNow(reason: LossReason): void {
    this.#tree.kill();
    const at = innerOf(this.#self).scheduler;
    if (reason !== 'stolen')
      tellTrouble(at, 'singleton_error', 'singletons of this node have lost their locks, and end without handing over');
    else
      tellTrouble(at, 'singleton_error', `${nameFor(at, this.#job.key)} was taken away, and ends without handing over`);
    innerOf(this.#self).end(tuple2(LOCK_LOST, this.#job.key));
  }
}

const NAMED_EVERY_MS = 5000;
const namedAtMs: WeakMap<Scheduler, number> = new WeakMap();

/** Hundreds may have the same trouble: a line for each would leave the log no room for others. */
function nameFor(at: Scheduler, key: unknown): string {
  if (at.env.now() - (namedAtMs.get(at) ?? -Infinity) < NAMED_EVERY_MS) return 'at least one more singleton';
  namedAtMs.set(at, at.env.now());
  return `the singleton ${describeValue(key)}`;
}

/** One that was read as the holder may wait again: it lost the lock before it knew. Who asks it has to look again. */
async function turnAwayUntil<T>(self: Self, taking: Promise<T>): Promise<T> {
  const isOver = (message: unknown): boolean => message === WAITED;
  const tell = (): void => innerOf(self).scheduler.send(self.pid, self.pid, WAITED);
  taking.then(tell, tell);
  for (;;) {
    const message = await self.receive((one) => isOver(one) || isQuestion(one));
    self.send(self.pid, message);
    if (isOver(await self.receive(isOver, { timeoutMs: GRANTED_WITHIN_MS, otherwise: null }))) return taking;
    await answerAll(self, AGAIN);
  }
}

/** Who asked where it is, or to move it. */
async function answerAll(self: Self, answer: unknown): Promise<void> {
  for (;;) {
    const question = await self.receive(isQuestion, { timeoutMs: 0, otherwise: null });
    if (question === null) return;
    replyTo(self, question[1], answer);
  }
}

/** Among what is linked to a process, and to supervisors of this thread among that. */
function findHold(scheduler: Scheduler, from: Pid, seen: Set<string>): Hold | undefined {
  for (const { pid, active } of scheduler.find(from)?.links?.values() ?? []) {
    if (!active || seen.has(pid.key)) continue;
    seen.add(pid.key);
    const isSupervisor = scheduler.find(pid)?.server?.kind === 'supervisor';
    const hold = holds.get(pid.key) ?? (isSupervisor ? findHold(scheduler, pid, seen) : undefined);
    if (hold !== undefined) return hold;
  }
  return undefined;
}
