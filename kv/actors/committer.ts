/**
 * The group commit of one activation. One write covers all calls that have finished, and their replies wait for it. If
 * a write fails, the activation ends, and the callers resend their calls to the next one.
 */
import { Exit } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { LockHold } from '../coordination/locks/hold.ts';
import { actorError } from './error-messages.ts';
import type { ActorAnswer, ActorCall } from './messages.ts';
import type { ActorRecord } from './record.ts';
import type { TransactionOwner } from './transaction.ts';

export interface Job {
  readonly call: ActorCall;
  readonly deadlineMs: number;
  answer: ActorAnswer | null;
}

export interface ReplySender {
  readonly at: Scheduler;
  readonly hold: LockHold;
  reply(call: ActorCall, answer: ActorAnswer): void;
  retry(call: ActorCall, mayHaveRun: boolean): void;
}

export interface WrittenActor {
  readonly label: string;
  /** Writes the record. Rejects with a `StoreError`. */
  write(): Promise<void>;
  end(reason: unknown): void;
  fail(error: unknown): undefined;
  reportSize(): void;
}

const UNSENT_BYTES_MAX = 1024 * 1024;
const SENDS_MAX = 1000;

const bytesOf = (answer: ActorAnswer): number => (answer.kind === 'done' ? answer.outcome.length : 0);

export class Committer implements TransactionOwner {
  /** Null while everything that has finished is durable and answered. */
  flushing: Promise<void> | null = null;
  readonly #host: ReplySender;
  readonly #actor: WrittenActor;
  readonly #record: ActorRecord;
  /** The calls that have started and have no reply yet, in order. */
  readonly #started: Job[] = [];
  /** The code that waits in `whenDurable`. It is told whether the write has succeeded. */
  readonly #waiting: ((isDurable: boolean) => void)[] = [];
  /** The size of the outcomes that have not been sent. */
  #unsentBytes = 0;
  #isWriting = false;
  #hasEnded = false;

  constructor(host: ReplySender, actor: WrittenActor, record: ActorRecord) {
    this.#host = host;
    this.#actor = actor;
    this.#record = record;
  }

  /** Whether the next call must wait for the replies to be sent. */
  get isFull(): boolean {
    return (
      this.#unsentBytes + this.#record.rows.bytes + this.#record.ledger.bytes > UNSENT_BYTES_MAX ||
      this.#record.sends.length > SENDS_MAX
    );
  }

  start(job: Job): void {
    this.#started.push(job);
  }

  finish(job: Job, answer: ActorAnswer): undefined {
    job.answer = answer;
    this.#unsentBytes += bytesOf(answer);
    this.#flushSoon();
  }

  whenDurable(isRunning: boolean): Promise<void> | null {
    // A connection pool that a method has created keeps that method's context for as long as it lives.
    if (!(this.#record.isChanged || this.#isWriting) || (this.#hasEnded && !isRunning)) return null;
    return new Promise((resolve, reject) => {
      const settle = (isDurable: boolean): void =>
        isDurable ? resolve() : reject(actorError('actor_not_durable', 'not-applied', { actor: this.#actor.label }));
      if (this.#hasEnded) return settle(false);
      this.#waiting.push(settle);
      this.#flushSoon();
    });
  }

  /** Resolves to whether the host's lease is valid. If not, another host may have changed the actor. */
  async isOwner(): Promise<boolean> {
    const { hold } = this.#host;
    while (hold.isUnconfirmed) await hold.nextVerdict();
    return hold.remainingMs() > 0 && !this.#hasEnded;
  }

  onEnd(): void {
    this.#hasEnded = true;
    for (const { call } of this.#started.splice(0)) this.#host.retry(call, true);
    for (const settle of this.#waiting.splice(0)) settle(false);
  }

  #flushSoon(): void {
    this.flushing ??= this.#flush().catch((error: unknown) => this.#actor.fail(error));
  }

  /**
   * Writes the record and replies until no finished call is left. It starts at the end of the event loop turn, so that
   * one write covers all calls of that turn.
   */
  async #flush(): Promise<void> {
    const { at } = this.#host;
    const [record, started, waiting] = [this.#record, this.#started, this.#waiting];
    await new Promise<void>((resolve) => at.env.endOfTurn(resolve));
    while ((started[0]?.answer ?? null) !== null || waiting.length > 0) {
      const count = started.at(-1)?.answer === null ? started.length - 1 : started.length;
      const waiters = waiting.length;
      this.#isWriting = record.isChanged;
      if (record.isChanged) await this.#actor.write();
      this.#isWriting = false;
      // A call that wrote nothing would be stale.
      if (!(await this.isOwner())) return this.#actor.end(Exit.shutdown);
      for (const { call, answer } of started.splice(0, count)) {
        this.#unsentBytes -= bytesOf(answer as ActorAnswer);
        this.#host.reply(call, answer as ActorAnswer);
      }
      for (const settle of waiting.splice(0, waiters)) settle(true);
      this.#actor.reportSize();
    }
    this.flushing = null;
  }
}
