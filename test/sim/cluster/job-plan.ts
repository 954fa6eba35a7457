/** Draws the limits of the job workload for a run, and its jobs and erasures with their nodes and times. */
import type { ActorsOptions } from '../../../kv/index.ts';
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { MailFaults } from './mail-faults.ts';
import type { Parameters } from './parameters.ts';

export type JobLimits = Pick<ActorsOptions, 'rate' | 'groupRate' | 'globalConcurrency' | 'groupConcurrency'>;

export interface JobSpec {
  readonly count: readonly [least: number, most: number];
  /** Default: the whole of `LIMITS`. */
  readonly limits?: readonly JobLimits[];
  /** The share of the jobs that are canceled, and of the actors that are erased. */
  readonly cancels: number;
  readonly erasures: number;
  /** The shares of the requests for permits that are lost or late, of which a run has one. */
  readonly lostPermits?: readonly number[];
  /** The share of the batches of messages that are delayed. */
  readonly slowMail?: number;
}

export interface JobParameters extends Pick<JobSpec, 'cancels'> {
  readonly count: number;
  readonly limits: JobLimits;
  readonly keys: readonly string[];
  readonly erasedKeys: readonly string[];
  readonly idleMs: number;
  readonly concurrency: number;
  readonly lostPermits: number;
  readonly slowMail: number;
  readonly mailFaults: MailFaults | null;
}

/** The argument of a method of job-actors.ts. */
export interface Job {
  readonly id: number;
  readonly key: string;
  readonly method: 'mark' | 'note' | 'work' | 'stream';
  /** The text by which the values of the job are found in registers. */
  readonly secret: string;
  /** The duration of `work`, and of each step of `stream`. */
  readonly ms: number;
  readonly steps: number;
  /** How often the method throws before it succeeds. With Infinity, it is parked at its first failure. */
  readonly failures: number;
  readonly delayMs: number;
  readonly isFollowed: boolean;
  readonly hasKey: boolean;
}

interface Planned {
  readonly id: number;
  readonly atMs: number;
  readonly place: number;
}

export interface PlannedJob extends Planned {
  readonly job: Job;
  /** The application sends the job itself, or calls an actor of the same type or of another type that sends it. */
  readonly sender: 'application' | 'sameType' | 'otherType';
  /** The nodes that wait for its result and cancel it. `afterMs` begins at its acknowledgment, or at its start. */
  readonly follower: number;
  readonly cancel: { readonly place: number; readonly afterMs: number; readonly awaitsStart: boolean } | null;
}

export interface PlannedErasure extends Planned {
  readonly key: string;
}

export type PlannedWork = PlannedJob | PlannedErasure;

export const LIMITS: Record<'rate' | 'groupRate' | 'concurrency' | 'all', readonly JobLimits[]> = {
  rate: [{ rate: { limit: 8, perMs: 500 } }, { rate: { limit: 20, perMs: 1500 } }],
  groupRate: [{ groupRate: { limit: 3, perMs: 400 } }],
  concurrency: [{ globalConcurrency: 3 }, { groupConcurrency: 1 }, { globalConcurrency: 4, groupConcurrency: 2 }],
  all: [
    { rate: { limit: 10, perMs: 400 }, groupRate: { limit: 6, perMs: 500 }, globalConcurrency: 5, groupConcurrency: 3 },
  ],
};

const GROUPS = 3;
const BURST_MS = 500;

export const groupOf = (key: string): string => key.split('/')[0] as string;

export function drawJobParameters(
  random: Random,
  spec: JobSpec,
  mailFaults: readonly MailFaults[] = [],
): JobParameters {
  const [least, most] = spec.count;
  const first = random.below(1000);
  const keys = Array.from({ length: random.pick([6, 12]) }, (_, i) => `tenant${i % GROUPS}/${first + i}`);
  return {
    count: least + random.below(most - least + 1),
    limits: random.pick(spec.limits ?? Object.values(LIMITS).flat()),
    keys,
    erasedKeys: keys.slice(0, Math.ceil(spec.erasures * keys.length)),
    cancels: spec.cancels,
    idleMs: random.pick([20, 200, 2500]),
    concurrency: random.pick([2, 256, 256]),
    lostPermits: random.pick(spec.lostPermits ?? [0]),
    slowMail: spec.slowMail ?? 0,
    mailFaults: mailFaults.length === 0 ? null : random.pick(mailFaults),
  };
}

export function drawWork(random: Random, { jobs, machines, busyMs }: Parameters): PlannedWork[] {
  if (jobs === null) return [];
  const sends = Array.from({ length: jobs.count }, (_, i): PlannedJob => {
    const isCanceled = random.chance(jobs.cancels);
    const job = drawJob(random, i + 1, random.pick(jobs.keys), isCanceled);
    const drawnMs = random.between(0, busyMs);
    const afterMs = random.between(0, random.pick([20, 200, 600]));
    return {
      id: job.id,
      atMs: random.chance(0.5) ? drawnMs - (drawnMs % BURST_MS) : drawnMs,
      place: random.below(machines),
      job,
      sender: random.pick(['application', 'application', 'sameType', 'otherType'] as const),
      follower: random.below(machines),
      cancel: isCanceled ? { place: random.below(machines), afterMs, awaitsStart: random.chance(0.5) } : null,
    };
  });
  const erasures = jobs.erasedKeys.map((key, i): PlannedErasure => {
    // Shortly after a send, its message may still be in an outbox or a mailbox.
    const own = sends.filter(({ job }) => job.key === key);
    const atMs = (own.length === 0 ? 0 : random.pick(own).atMs) + random.between(0, random.pick([50, 500]));
    return { id: jobs.count + i + 1, atMs, place: random.below(machines), key };
  });
  return [...sends, ...erasures];
}

function drawJob(random: Random, id: number, key: string, isCanceled: boolean): Job {
  const method = random.pick(['mark', 'note', 'work', 'work', 'stream', 'stream'] as const);
  return {
    id,
    key,
    method,
    secret: `<secret ${id}>`,
    ms: random.between(0, method === 'work' ? random.pick([20, 400]) : 150),
    steps: method === 'stream' ? 2 + random.below(4) : 0,
    failures: random.chance(0.2) ? random.pick([1, 1, 2, Infinity]) : 0,
    delayMs: random.chance(0.2) ? random.between(1, 1500) : 0,
    isFollowed: isCanceled || random.chance(0.4),
    hasKey: random.chance(0.2),
  };
}

export function describeJobs(parameters: JobParameters): string {
  const { count, keys, erasedKeys, limits, idleMs, concurrency, lostPermits, mailFaults } = parameters;
  const faults = mailFaults === null ? '' : `, lost mail ${mailFaults.lostMail}, kills ${mailFaults.kills}`;
  return (
    `${count} jobs for ${keys.length} actors, of which ${erasedKeys.length} are erased (${JSON.stringify(limits)}, ` +
    `idleMs ${idleMs}, concurrency ${concurrency}, lost permits ${lostPermits}${faults})`
  );
}
