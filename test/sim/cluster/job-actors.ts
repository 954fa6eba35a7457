/** The actors of the job workload. Their methods report each run, and leave the secret of a job wherever they can. */
import type { Actor, Actors, SentMessage } from '../../../kv/index.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { groupOf, type Job, type JobParameters } from './job-plan.ts';
import { sleepOn } from './lock-callers.ts';
import type { System } from './system.ts';

export const WORKER_TYPE = 'worker';
export const RELAY_TYPE = 'relay';

/** A message emits step 0. A task emits the steps from 1, and `isLate` says that its signal had aborted by then. */
export interface JobEvent {
  readonly id: number;
  readonly step: number;
  readonly secret: string;
  readonly isLate: boolean;
}

export type Worker = Actor<JobEvent> & { state: { applied: string[] } } & {
  [Method in Job['method']]: (job: Job) => string | Promise<string>;
} & { forward(job: Job): SentMessage | null };

export interface ObservedRun {
  /** Whether the method must throw instead of succeeding. */
  mustFail(): boolean;
  end(): void;
}

export interface RunObserver {
  onStart(job: Job, attempt: number, signal: AbortSignal): ObservedRun;
  /** Called for a failure that uses up an attempt, and that the method has not thrown. */
  onOtherFailure(key: string, error: unknown): void;
}

/** What the methods throw. */
export interface JobFailure extends Error {
  readonly isFinal: boolean;
}

export const resultOf = ({ secret }: Job): string => `the result of ${secret}`;
export const failureOf = ({ secret }: Job): string => `the failure of ${secret}`;

export function sendOptionsOf({ id, delayMs, hasKey }: Job): { delayMs: number; idempotencyKey?: string } {
  return { delayMs, ...(hasKey && { idempotencyKey: String(id) }) };
}

/** Hosts the workers, and the relays, which only forward jobs to workers. */
export function hostJobs(
  system: System,
  life: Incarnation,
  { limits, idleMs, concurrency }: JobParameters,
  observer: RunObserver,
): Record<'workers' | 'relays', Actors<Worker>> {
  const Class = defineWorker(system, life, observer, () => workers);
  const workers: Actors<Worker> = system.actors(WORKER_TYPE, Class, {
    ...limits,
    idleMs,
    concurrency,
    group: groupOf,
    readOnly: ['stream'],
    limited: ['mark', 'work', 'stream'],
    attemptsMax: 1000,
    afterParking: 'continue',
    retry: (error: Partial<JobFailure>, { key }) => {
      if (error.isFinal === undefined) observer.onOtherFailure(key, error);
      return error.isFinal === true ? 'park' : 100;
    },
  });
  return { workers, relays: system.actors(RELAY_TYPE, Class, { idleMs }) };
}

/** The base class depends on the simulated copy of the library. */
function defineWorker(
  system: System,
  life: Incarnation,
  observer: RunObserver,
  workers: () => Actors<Worker>,
): new () => Worker {
  const finish = (job: Job, run: ObservedRun): string => {
    run.end();
    // The error is stored, and with a stack its size would depend on the paths of the modules.
    if (run.mustFail())
      throw Object.assign(new Error(failureOf(job)), { isFinal: job.failures === Infinity, stack: '' });
    return resultOf(job);
  };
  return class extends system.Actor<JobEvent> {
    declare attempt: number;
    declare progress: { step: number; secret: string } | undefined;
    declare saveProgress: (progress: { step: number; secret: string }) => Promise<void>;
    state = { applied: [] as string[] };
    rows = this.storage<number, string>('secrets');

    mark(job: Job): string {
      const run = observer.onStart(job, this.attempt, this.signal);
      this.apply(job);
      return finish(job, run);
    }

    /** The limits do not apply to it. */
    note(job: Job): string {
      return this.mark(job);
    }

    async work(job: Job): Promise<string> {
      const run = observer.onStart(job, this.attempt, this.signal);
      this.apply(job);
      await sleepOn(life, job.ms);
      return finish(job, run);
    }

    /** It ignores its signal, so only the library can keep it from storing more. */
    async stream(job: Job): Promise<string> {
      const [{ id, secret, steps, ms }, { signal }] = [job, this];
      const run = observer.onStart(job, this.attempt, signal);
      for (let step = (this.progress?.step ?? 0) + 1; step <= steps; step++) {
        await sleepOn(life, ms);
        let saved: Promise<void>;
        try {
          this.emit({ id, step, secret, isLate: signal.aborted });
        } finally {
          saved = this.saveProgress({ step, secret });
        }
        if (step % 2 === 0) await saved;
        if (step < steps && step % 3 === 0 && run.mustFail()) return finish(job, { ...run, mustFail: () => true });
      }
      return finish(job, run);
    }

    forward(job: Job): SentMessage | null {
      const options = sendOptionsOf(job);
      if (job.isFollowed) return this.send(workers(), job.key, { ...options, follow: true })[job.method](job);
      this.send(workers(), job.key, options)[job.method](job);
      return null;
    }

    apply({ id, secret }: Job): void {
      this.state.applied.push(secret);
      this.rows.set(id, secret);
      this.emit({ id, step: 0, secret, isLate: false });
    }
  };
}
