/**
 * The process of one active actor. It claims the actor, runs its calls in order, and releases it when it is idle.
 *
 * A call runs without waiting for the write of the previous one. Its reply waits until everything that ran before is
 * durable. If a write fails, the process exits, and the callers resend their calls to the next activation.
 */
import { Exit, isPid, tuple, type Pid } from '../../runtime/index.ts';
import { Fifo, innerOf, messageOf, type LocalProcess } from '../../runtime/internal.ts';
import { asStoreError, type StoreError } from '../errors.ts';
import { coordinationError } from '../coordination/error-messages.ts';
import type { LockHold } from '../coordination/locks/hold.ts';
import { log } from '../coordination/log-messages.ts';
import { toSentError } from '../coordination/lock-server/messages.ts';
import { ActivationInfo } from './inspection.ts';
import { ActorInstance, type Invocation } from './instance.ts';
import { failed, hasReturned, labelOf, PID, returned, valueOf, WAKE } from './messages.ts';
import type { ActorAnswer, ActorCall, Outcome } from './messages.ts';
import { CALL_MS_MAX, type Definition } from './options.ts';
import { Ownership, type Owner } from './ownership.ts';
import type { ActorRecord, ActorTimer } from './record.ts';

export interface ActivationHost extends Owner {
  readonly process: LocalProcess;
  readonly definition: Definition;
  readonly hold: LockHold;
  reply(call: ActorCall, answer: ActorAnswer): void;
  retry(call: ActorCall, mayHaveRun: boolean): void;
  onEnded(key: string): void;
}

interface Job {
  readonly call: ActorCall;
  readonly deadlineMs: number;
  answer: ActorAnswer | null;
}

/** How long a retiring activation continues with the calls that it had queued. The others go to its successor. */
const BACKLOG_MS = 1000;
/** A wake-up starts timers for this long. The others wait for the next one, so that writes and calls get their turn. */
const WAKEUP_MS = 100;
const TIMER_RETRY_MS_MIN = 1000;
const TIMER_RETRY_MS_MAX = 600_000;
const IDLE = Symbol('idle');

export class Activation {
  /** True after the activation has answered its last call. */
  isReleasing = false;
  readonly #host: ActivationHost;
  readonly #key: string;
  readonly #self: LocalProcess;
  readonly #ownership: Ownership;
  readonly #queue = new Fifo<Job>();
  /** The calls that have started and have no reply yet, in order. */
  readonly #started: Job[] = [];
  #queued = 0;
  #record!: ActorRecord;
  #instance: ActorInstance | null = null;
  #flushing: Promise<void> | null = null;
  #isWaiting = false;
  #wasWoken = false;
  /** Set when the activation retires: the number of queued calls that it may still start, and the deadline for that. */
  #backlog: { calls: number; readonly untilMs: number } | null = null;
  #otherOwner: Pid | null = null;

  constructor(host: ActivationHost, key: string) {
    const { at, process } = host;
    this.#host = host;
    this.#key = key;
    this.#ownership = new Ownership(host, key);
    this.#self = at.find(at.spawn(() => this.#run(), { link: true }, process)) as LocalProcess;
    this.#self.onEnd = () => this.#onEnd();
  }

  get pid(): Pid {
    return this.#self.pid;
  }

  enqueue(call: ActorCall): void {
    const refusal = this.#refusalOf(call);
    if (refusal !== null) return this.#host.reply(call, { kind: 'refused', error: toSentError(refusal) });
    this.#queue.push({ call, deadlineMs: this.#host.at.env.now() + call.timeoutMs, answer: null });
    this.#queued += 1;
    this.#resume();
  }

  /** Finishes the running call, releases the actor and exits. */
  retire(): void {
    this.#backlog ??= { calls: this.#queued, untilMs: this.#host.at.env.now() + BACKLOG_MS };
    this.#resume();
  }

  end(reason: unknown): void {
    innerOf(this.#self).end(reason);
  }

  #refusalOf({ method, path = [] }: ActorCall): StoreError | null {
    const { type, definition } = this.#host;
    const callId = this.#instance?.runningCallId;
    const start = path.findIndex((step) => step.callId === callId);
    if (start !== -1) {
      const labels = [...path.slice(start).map(({ label }) => label), labelOf(type, this.#key, method)];
      return coordinationError('actor_cycle', 'not-applied', { cycle: labels.join(' -> ') });
    }
    const limit = definition.queueMax;
    if (this.#queued < limit || method === WAKE) return null;
    return coordinationError('actor_overloaded', 'not-applied', { actor: labelOf(type, this.#key), limit });
  }

  #resume(): void {
    if (this.#isWaiting) this.#host.at.send(this.#host.pid, this.#self.pid, null);
    this.#isWaiting = false;
  }

  async #run(): Promise<void> {
    const self = this.#self;
    const claimed = await this.#ownership.claim().catch(this.#fail);
    if (isPid(claimed)) this.#otherOwner = claimed;
    if (isPid(claimed) || claimed === undefined) return;
    const { definition } = this.#host;
    this.#record = claimed;
    this.#instance = new ActorInstance(self, definition, this.#key, claimed);
    innerOf(self).becomeServer(new ActivationInfo(this.#host, this.#instance));
    while (self.alive) {
      const job = this.#nextJob();
      if (job !== undefined) {
        const pending = this.#start(job);
        if (pending !== undefined) await pending;
      } else if (this.#backlog !== null) {
        await this.#flushing;
        this.isReleasing = true;
        if (self.alive) await this.#ownership.release(claimed).catch(this.#fail);
        return;
      } else {
        this.#isWaiting = true;
        if ((await self.receive({ timeoutMs: definition.idleMs, otherwise: IDLE })) === IDLE) this.retire();
        this.#isWaiting = false;
      }
    }
  }

  #nextJob(): Job | undefined {
    const nowMs = this.#host.at.env.now();
    const backlog = this.#backlog;
    while (this.#queued > 0 && (backlog === null || (backlog.calls-- > 0 && nowMs < backlog.untilMs))) {
      const job = this.#queue.shift() as Job;
      this.#queued -= 1;
      if (nowMs < job.deadlineMs) return job;
    }
    return undefined;
  }

  /** Returns a promise only if the call is asynchronous. */
  #start(job: Job): Promise<void> | undefined {
    const finish = (answer: ActorAnswer): undefined => {
      job.answer = answer;
      this.#flushing ??= this.#flush().catch(this.#fail);
    };
    this.#started.push(job);
    const answer = this.#answer(job.call);
    return answer instanceof Promise ? answer.then(finish) : finish(answer);
  }

  #answer(call: ActorCall): ActorAnswer | Promise<ActorAnswer> {
    const { method, args, path = [], idempotencyKey } = call;
    const { at, type } = this.#host;
    const { results } = this.#record;
    if (method === PID) return done(returned(type, this.#self.pid));
    if (method === WAKE) return this.#runTimers().then(() => done(returned(type, null)));
    const known = results.find(call);
    if (known !== undefined)
      return known === null ? { kind: 'forgotten', forgottenMs: results.forgottenMs } : done(known);
    const byKey = idempotencyKey === undefined ? undefined : results.findByKey(call, at.env.systemTime());
    if (byKey !== undefined) return this.#remember(call, byKey ?? failed(this.#keyForgotten(call)), false);
    const callId = `${labelOf(type, this.#key, method)}/${idempotencyKey ?? `${call.session}.${call.number}`}`;
    const instance = this.#instance as ActorInstance;
    const { commits } = instance;
    const finish = (outcome: Outcome): ActorAnswer => {
      const isKeyUsed = idempotencyKey !== undefined && hasReturned(outcome);
      if (isKeyUsed) results.addByKey(call, outcome, at.env.systemTime());
      return this.#remember(call, outcome, isKeyUsed || instance.commits !== commits);
    };
    return this.#invoke({ callId, method, args, path }, finish);
  }

  /**
   * A resent call is stored even if it changed nothing. Otherwise its first attempt could arrive late, find another
   * state, and change it after the caller had seen a throw or a refusal.
   */
  #remember(call: ActorCall, outcome: Outcome, hasChanged: boolean): ActorAnswer {
    if (hasChanged || call.isUncertain) {
      this.#record.results.add(call, outcome);
      this.#record.touch(this.#host.at.env.systemTime());
    }
    return done(outcome);
  }

  #keyForgotten({ method }: ActorCall): StoreError {
    return coordinationError('actor_call_forgotten', 'unknown', { call: labelOf(this.#host.type, this.#key, method) });
  }

  /**
   * Runs one invocation on the actor. `finish` runs in the same step as the commit, so that no write contains the new
   * state without the outcome.
   */
  #invoke<T>(invocation: Invocation, finish: (outcome: Outcome) => T): T | Promise<T> {
    const { at, type } = this.#host;
    const result = (this.#instance as ActorInstance).invoke(invocation, finish);
    if (!(result instanceof Promise)) return result;
    const watchdog = at.timers.add(CALL_MS_MAX, () => {
      if (!this.#self.alive) return;
      log(at, { code: 'actor_stuck', call: labelOf(type, this.#key, invocation.method), limitMs: CALL_MS_MAX });
      this.end(Exit.killed);
    });
    return result.finally(() => at.timers.drop(watchdog));
  }

  async #runTimers(): Promise<void> {
    const record = this.#record;
    const { env } = this.#host.at;
    const [nowMs, untilMs] = [env.systemTime(), env.now() + WAKEUP_MS];
    for (const timer of record.timers.filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs)) {
      if (record.timers.includes(timer)) await this.#runTimer(timer);
      if (!this.#self.alive || env.now() >= untilMs) break;
    }
    record.purgeIfDue(nowMs);
    this.#wasWoken = true;
  }

  #runTimer(timer: ActorTimer): void | Promise<void> {
    const { at, type } = this.#host;
    const record = this.#record;
    const { name, method, args, firstDueMs, failures } = timer;
    const call = labelOf(type, this.#key, method);
    return this.#invoke({ callId: `${call}/${name}@${firstDueMs}`, method, args, path: [], timer }, (outcome) => {
      const nowMs = at.env.systemTime();
      if (!hasReturned(outcome)) {
        const retryMs = Math.min(TIMER_RETRY_MS_MIN * 2 ** failures, TIMER_RETRY_MS_MAX);
        const next = { ...timer, dueMs: Math.ceil(nowMs + retryMs), failures: failures + 1 };
        record.timers = record.timers.map((one) => (one === timer ? next : one));
        log(at, { code: 'actor_timer_failed', call, timer: name, retryMs, detail: messageOf(valueOf(outcome)) });
      }
      record.touch(nowMs);
    });
  }

  /**
   * Writes the record and replies until no finished call is left. It starts at the end of the event loop turn, so that
   * one write covers all calls of that turn.
   */
  async #flush(): Promise<void> {
    const { at, hold } = this.#host;
    const [record, started] = [this.#record, this.#started];
    await new Promise<void>((resolve) => at.env.endOfTurn(resolve));
    while (this.#self.alive && (started[0]?.answer ?? null) !== null) {
      const count = started.at(-1)?.answer === null ? started.length - 1 : started.length;
      const wasWoken = this.#wasWoken;
      this.#wasWoken = false;
      if (wasWoken) await this.#ownership.writeAfterWakeup(record);
      else if (record.isChanged) await this.#ownership.write(record);
      // Without a valid lease, another host may have changed the actor, and a call that wrote nothing would be stale.
      while (hold.isUnconfirmed) await hold.lease.nextVerdict();
      if (hold.remainingMs() === 0) return this.end(Exit.shutdown);
      for (const { call, answer } of started.splice(0, count)) this.#host.reply(call, answer as ActorAnswer);
    }
    this.#flushing = null;
  }

  readonly #fail = (error: unknown): undefined => {
    this.end(tuple(Exit.shutdown, asStoreError(error).message));
  };

  #onEnd(): void {
    const [host, owner] = [this.#host, this.#otherOwner];
    host.onEnded(this.#key);
    for (const { call } of this.#started.splice(0)) host.retry(call, true);
    for (let job; (job = this.#queue.shift()) !== undefined;) {
      if (owner === null) host.retry(job.call, false);
      else host.reply(job.call, { kind: 'moved', owner });
    }
    this.#queued = 0;
  }
}

function done(outcome: Outcome): ActorAnswer {
  return { kind: 'done', outcome };
}
