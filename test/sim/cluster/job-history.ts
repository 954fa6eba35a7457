/** Records what happens to each job, and checks attempts, results, cancellations and erasures. */
import type { MessageStatus, SentMessage, StoreError } from '../../../kv/index.ts';
import { failureOf, resultOf, type JobEvent, type ObservedRun } from './job-actors.ts';
import type { Job } from './job-plan.ts';

export interface JobRecord {
  readonly job: Job;
  send: 'unknown' | 'acknowledged' | 'refused';
  message: SentMessage | null;
  /** `unknown` begins with the call of `cancel`, and lasts unless that call has resolved. */
  cancel: 'none' | 'unknown' | 'canceled';
  /** `unknown` means that the send and an erasure overlap, or that the erasure has not resolved. */
  erasure: 'none' | 'unknown' | 'erased';
  starts: number;
  throws: number;
  /** For each run that has not ended, whether its machine has died or has been paused past its lease. */
  readonly running: Set<() => boolean>;
}

/** What an actor has stored when all its work has ended. */
export interface Stored {
  readonly applied: readonly string[];
  readonly events: readonly JobEvent[];
}

/** A method that is taken for the cause of a crash is charged for this many attempts (messages/quarantine.ts). */
const ATTEMPTS_PER_CRASH = 4;

export class JobHistory {
  readonly records: Map<number, JobRecord> = new Map();
  readonly #fail: (violation: string) => void;
  /** The keys whose erasure has been called and has not resolved. */
  readonly #erasing = new Set<string>();
  /** By key, the failures that were charged because a host or a process had ended. */
  readonly #crashes = new Map<string, number>();

  constructor(fail: (violation: string) => void) {
    this.#fail = fail;
  }

  onSend(job: Job): JobRecord {
    const erasure = this.#erasing.has(job.key) ? 'unknown' : 'none';
    // prettier-ignore
    const record: JobRecord = {
      job, send: 'unknown', message: null, cancel: 'none', erasure, starts: 0, throws: 0, running: new Set(),
    };
    this.records.set(job.id, record);
    return record;
  }

  onStart({ id, key, failures }: Job, attempt: number, isExempt: () => boolean): ObservedRun {
    const record = this.records.get(id) as JobRecord;
    const failed = record.throws + ATTEMPTS_PER_CRASH * (this.#crashes.get(key) ?? 0);
    if (attempt > failed + 1) this.#fail(`job ${id} has used attempts without failing: ${attempt - 1}, not ${failed}`);
    if (record.send === 'refused') this.#fail(`job ${id} started although its send was refused`);
    if (record.cancel === 'canceled' && !isExempt()) this.#fail(`job ${id} started after it was canceled`);
    if (record.erasure === 'erased' && !isExempt()) this.#fail(`job ${id} started after it was erased`);
    record.starts += 1;
    record.running.add(isExempt);
    return {
      mustFail: () => record.throws < failures && ++record.throws > 0,
      end: () => record.running.delete(isExempt),
    };
  }

  onOtherFailure(key: string, error: unknown): void {
    const { code } = error as StoreError;
    if (code === 'crashed' || code === 'stopped') this.#crashes.set(key, (this.#crashes.get(key) ?? 0) + 1);
    else this.#fail(`a job of ${key} has used an attempt for an unexpected error: ${String(error)}`);
  }

  onCancelResolved(record: JobRecord, isCanceled: boolean): void {
    record.cancel = isCanceled ? 'canceled' : 'none';
    if (isCanceled) this.#assertNotRunning(record, 'canceled');
    else if (record.starts === 0 && record.erasure === 'none')
      this.#fail(`job ${record.job.id} had not started, but could not be canceled`);
  }

  /** Returns a function to call when the erasure has resolved, which returns the jobs that must be gone. */
  onErase(key: string): () => Job[] {
    const own = [...this.records.values()].filter(({ job }) => job.key === key);
    const earlier = own.filter(({ send }) => send === 'acknowledged');
    for (const record of own) record.erasure = 'unknown';
    this.#erasing.add(key);
    return () => {
      this.#erasing.delete(key);
      for (const record of earlier) {
        record.erasure = 'erased';
        this.#assertNotRunning(record, 'erased');
      }
      return earlier.map(({ job }) => job);
    };
  }

  onResult({ job, cancel, erasure }: JobRecord, result: unknown): void {
    if (result !== resultOf(job) || job.failures === Infinity || cancel === 'canceled')
      this.#fail(`job ${job.id} has the wrong result ${String(result)} (cancel ${cancel}, erasure ${erasure})`);
  }

  /** Returns whether the error is one with which `result` reports the end of a message. */
  onResultRejected({ job, cancel, erasure }: JobRecord, { code, message }: StoreError): boolean {
    const isParked = job.failures === Infinity;
    const isTrue = new Map([
      [failureOf(job), isParked],
      // The workload discards the parked jobs at its end.
      ['aborted', cancel !== 'none' || isParked],
      ['too_old', erasure !== 'none'],
    ]).get((code as string | undefined) ?? message);
    if (isTrue === false) this.#fail(`job ${job.id} has the wrong result: ${message}`);
    return isTrue !== undefined;
  }

  /** No job may be waiting, running or parked. */
  checkStored(record: JobRecord, { applied, events }: Stored, status: MessageStatus | null): void {
    const { job, send, cancel, erasure } = record;
    const fail = (what: string): void => this.#fail(`job ${job.id} ${what} (send ${send}, cancel ${cancel})`);
    const own = events.filter(({ id }) => id === job.id);
    const effects = applied.filter((secret) => secret === job.secret).length;
    const isTask = job.method === 'stream';
    const isDone = isTask ? own.length === job.steps : effects === 1;
    const mustBeDone = send === 'acknowledged' && cancel === 'none' && erasure === 'none' && job.failures < Infinity;
    if (erasure === 'erased' && own.length + effects > 0) fail('took effect after it was erased');
    if (cancel === 'canceled' && effects > 0) fail('took effect although it was canceled');
    if (own.some(({ isLate }) => isLate)) fail('stored an event after its signal had aborted');
    if (isTask ? own.some(({ step }, i) => step !== i + 1) : own.length !== effects || effects > 1)
      fail(`does not have each event once: ${own.map(({ step }) => step).join()}, with ${effects} effects`);
    if (mustBeDone && !isDone) fail('was lost');
    if (status === null || erasure === 'unknown') return;
    if (status.status === 'done') this.onResult(record, status.result);
    const expected = erasure === 'erased' ? 'unknown' : cancel === 'canceled' ? 'canceled' : mustBeDone ? 'done' : null;
    if (expected !== null && status.status !== expected) fail(`has the status ${status.status}, not ${expected}`);
  }

  #assertNotRunning({ job, running }: JobRecord, event: string): void {
    if ([...running].some((isExempt) => !isExempt())) this.#fail(`job ${job.id} still runs after it was ${event}`);
  }
}
