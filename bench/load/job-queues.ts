/**
 * The job queues that actor messages are compared to, each with the tuning that it documents, and with every write
 * synced. Their packages are not dependencies, so this file declares the few types that it needs.
 */
import { createRequire } from 'node:module';
import { missingPostgres, startPostgres } from './postgres.ts';
import { DURABLE, missingRedis, startRedis } from './redis.ts';

export interface Job {
  readonly key: number;
  /** Counts the jobs of the key from 1. */
  readonly number: number;
}

export type Handler = (job: Job) => void;
/** Resolves when the job is durable. */
export type Enqueue = (job: Job) => Promise<unknown>;

export interface JobQueue {
  readonly name: string;
  /** Whether the jobs of one key start in the order in which they were enqueued. */
  readonly isOrdered: boolean;
  readonly missing: () => string | null;
  /** Starts a server and a worker, which stop when this OS process exits. */
  start(handle: Handler): Promise<Enqueue>;
}

interface PgBossModule {
  readonly PgBoss: new (options: object) => {
    start(): Promise<unknown>;
    createQueue(queue: string, options: object): Promise<unknown>;
    work(queue: string, options: object, handle: (jobs: { data: Job }[]) => Promise<void>): Promise<unknown>;
    send(queue: string, job: Job, options: object): Promise<unknown>;
  };
}

interface GraphileModule {
  readonly Logger: new (factory: () => () => void) => object;
  run(options: object): Promise<unknown>;
  makeWorkerUtils(options: object): Promise<{ addJob(task: string, job: Job, options: object): Promise<unknown> }>;
}

interface BullModule {
  readonly Queue: new (queue: string, options: object) => { add(name: string, job: Job): Promise<unknown> };
  readonly Worker: new (
    queue: string,
    handle: (job: { data: Job }) => Promise<void>,
    options: object,
  ) => { waitUntilReady(): Promise<unknown> };
}

const QUEUE = 'jobs';
const NODE_MAJOR_MIN = 24;

function missingPackage(name: string): string | null {
  if (parseInt(process.versions.node) < NODE_MAJOR_MIN) return `${name} is measured on Node.js ${NODE_MAJOR_MIN}`;
  try {
    createRequire(import.meta.url).resolve(name);
    return null;
  } catch {
    return `${name} is not installed (see --help)`;
  }
}

/** The compiler does not look for a package whose name is a variable. */
function load<Module>(name: string): Promise<Module> {
  return import(name) as Promise<Module>;
}

/** With NOTIFY a job starts sooner, but commits wait for each other. */
function pgBoss(name: string, notify: boolean): JobQueue {
  return {
    name,
    isOrdered: true,
    missing: () => missingPackage('pg-boss') ?? missingPostgres(),
    async start(handle) {
      const { PgBoss } = await load<PgBossModule>('pg-boss');
      const boss = new PgBoss({ connectionString: await startPostgres(), useListenNotify: notify });
      await boss.start();
      await boss.createQueue(QUEUE, { policy: 'key_strict_fifo', notify });
      const polling = { pollingIntervalSeconds: 0.5, notifyPollingIntervalSeconds: 0.5 };
      await boss.work(QUEUE, { batchSize: 500, burstWhenBatchFull: true, ...polling }, (jobs) => {
        for (const { data } of jobs) handle(data);
        return Promise.resolve();
      });
      return (job) => boss.send(QUEUE, job, { singletonKey: String(job.key) });
    },
  };
}

export const PG_BOSS: JobQueue = pgBoss('pg-boss', false);
export const PG_BOSS_NOTIFY: JobQueue = pgBoss('pg-boss, NOTIFY', true);

/** Each key has a named queue, which runs one job at a time. */
export const GRAPHILE: JobQueue = {
  name: 'graphile-worker',
  isOrdered: true,
  missing: () => missingPackage('graphile-worker') ?? missingPostgres(),
  async start(handle) {
    const graphile = await load<GraphileModule>('graphile-worker');
    const [connectionString, logger] = [await startPostgres(), new graphile.Logger(() => () => undefined)];
    const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
    const preset = { worker: { connectionString, concurrentJobs: 24, maxPoolSize: 25, ...batching } };
    await graphile.run({ preset, logger, taskList: { [QUEUE]: handle }, crontab: '', noHandleSignals: true });
    const utils = await graphile.makeWorkerUtils({ connectionString, logger });
    return (job) => utils.addJob(QUEUE, job, { queueName: String(job.key) });
  },
};

/** The free edition has no order per key. */
export const BULLMQ: JobQueue = {
  name: 'BullMQ, appendfsync always',
  isOrdered: false,
  missing: () => missingPackage('bullmq') ?? missingRedis(),
  async start(handle) {
    const { Queue, Worker } = await load<BullModule>('bullmq');
    const { client } = await startRedis(DURABLE);
    const connect = (): object => ({ connection: client.duplicate({ maxRetriesPerRequest: null }) });
    const queue = new Queue(QUEUE, { ...connect(), defaultJobOptions: { removeOnComplete: true } });
    const worker = new Worker(QUEUE, ({ data }) => Promise.resolve(handle(data)), { ...connect(), concurrency: 100 });
    await worker.waitUntilReady();
    return (job) => queue.add(QUEUE, job);
  },
};
