/** Durable messages of actors, and job queues. Each job is enqueued by its own call, in the process of the worker. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Actor, actors } from '../../kv/index.ts';
import type { BenchCase, Ratio, Samples, Size, Variant } from '../case.ts';
import { driveFor, WARMUP_MS } from '../load/drive.ts';
import { BULLMQ, DBOS, GRAPHILE, PG_BOSS, PG_BOSS_NOTIFY, RESTATE } from '../load/job-queues.ts';
import type { Enqueue, Job, JobQueue } from '../load/job-queues.ts';
import { JobTally } from '../load/job-tally.ts';
import { CALLERS } from '../load/levels.ts';
import { LOCAL, ON_POSTGRES, onOneInstance } from '../load/single-instance.ts';

const KEYS = 1000;
/** It spans several polling intervals of the queues. */
const MEASURE_MS = 4000;
const IDLE_JOBS = 200;
/** The pause in which the system finishes the previous job. */
const IDLE_MS = 10;

type Measure = (size: Size, enqueue: Enqueue, tally: JobTally) => Promise<Samples>;

/** Each key belongs to one caller, so that its jobs have a defined order. */
const measureThroughput: Measure = async (size, enqueue, tally) => {
  const keys = Array.from({ length: CALLERS }, (_, caller) => caller);
  const request = (_: number, caller: number): Promise<unknown> => {
    const key = keys[caller] as number;
    keys[caller] = key + CALLERS < KEYS ? key + CALLERS : caller;
    return enqueue(tally.issue(key));
  };
  await driveFor(size.of(WARMUP_MS, 0), CALLERS, request);
  await tally.drain();
  const [startMs, before] = [performance.now(), tally.started];
  const { length } = await driveFor(size.of(MEASURE_MS, 0), CALLERS, request);
  const [lengthMs, started] = [performance.now() - startMs, tally.started - before];
  await tally.drain();
  // A queue that polls is behind at the end, and one that cannot keep up has a backlog. Each gets its better figure.
  const rate = Math.max(started / lengthMs, length / (performance.now() - startMs));
  return { rate: [rate * 1000], enqueued: [(length * 1000) / lengthMs] };
};

/** The first half of the jobs is the warm-up. The keys repeat, so the actors are active. */
const measureIdleStart: Measure = async (size, enqueue, tally) => {
  const count = size.of(IDLE_JOBS, 1);
  const samples: number[] = [];
  for (let i = 0; i < 2 * count; i++) {
    await sleep(IDLE_MS);
    const startMs = performance.now();
    const enqueued = enqueue(tally.issue(i % 10));
    const [tookMs] = await Promise.all([tally.drain().then(() => performance.now() - startMs), enqueued]);
    samples.push(tookMs * 1000);
  }
  return { start: samples.slice(count) };
};

/** Unlike the handlers of the queues, the method also changes durable state, which is checked at the end. */
async function withActors(size: Size, measure: Measure): Promise<Samples> {
  const tally = new JobTally(true);
  class Worker extends Actor {
    state = { count: 0 };

    handle(job: Job): void {
      this.state.count += 1;
      tally.onStart(job);
    }

    count(): number {
      return this.state.count;
    }
  }
  const workers = actors('worker', Worker);
  const samples = await measure(size, (job) => workers.send(String(job.key)).handle(job), tally);
  for (const [key, issued] of tally.issued) {
    const count = await workers.get(String(key)).count();
    if (count !== issued) throw new Error(`the actor ${key} has counted ${count} of ${issued} messages`);
  }
  return samples;
}

function variantsOf(measure: Measure, queues: readonly JobQueue[]): Variant[] {
  const withQueue = async (size: Size, queue: JobQueue): Promise<Samples> => {
    const tally = new JobTally(queue.isOrdered);
    return measure(size, await queue.start((job) => tally.onStart(job)), tally);
  };
  return [
    ...onOneInstance((size) => withActors(size, measure)),
    ...queues.map((queue): Variant => ({ ...queue, run: (size) => withQueue(size, queue) })),
  ];
}

function toQueue(of: string, { name }: JobQueue, label: string, atLeast: number): Ratio {
  return { figure: 'rate', of, to: name, target: { label: `Ordered messages, ${label}`, atLeast } };
}

export const actorMessageCases: readonly BenchCase[] = [
  {
    name: 'actors/messages',
    about: 'messages sent by 64 callers and handled in order over 1,000 keys; and job queues (BullMQ keeps no order)',
    figures: { rate: 'per_s', enqueued: 'per_s' },
    variants: variantsOf(measureThroughput, [PG_BOSS, GRAPHILE, BULLMQ, DBOS, RESTATE]),
    ratios: [
      toQueue(ON_POSTGRES, PG_BOSS, 'on Postgres, to pg-boss', 8),
      toQueue(ON_POSTGRES, GRAPHILE, 'on Postgres, to graphile-worker', 8),
      toQueue(LOCAL, BULLMQ, 'local, to BullMQ that syncs', 2),
    ],
  },
  {
    name: 'actors/message-start',
    about: 'the time from a send until its method starts, in an idle system; and the same for job queues',
    figures: { start: 'us' },
    variants: variantsOf(measureIdleStart, [PG_BOSS_NOTIFY, GRAPHILE, BULLMQ, DBOS, RESTATE]),
    ratios: [LOCAL, ON_POSTGRES].map((of) => ({ figure: 'start', of, to: GRAPHILE.name })),
  },
];
