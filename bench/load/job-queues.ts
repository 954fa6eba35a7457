/** The job queues that actor messages are compared to, each tuned for speed, and with every write synced. */
import { configureDbos, missingDbos } from './dbos.ts';
import { loadPackage, missingPackage } from './packages.ts';
import { missingPostgres, startPostgres } from './postgres.ts';
import { DURABLE, missingRedis, startRedis } from './redis.ts';
import { missingRestate, startRestate } from './restate.ts';
import { post } from './servers.ts';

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

/** With NOTIFY a job starts sooner, but commits wait for each other. */
function pgBoss(name: string, notify: boolean): JobQueue {
  return {
    name,
    isOrdered: true,
    missing: () => missingPackage('pg-boss') ?? missingPostgres(),
    async start(handle) {
      const { PgBoss } = await loadPackage<PgBossModule>('pg-boss');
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
    const graphile = await loadPackage<GraphileModule>('graphile-worker');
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
    const { Queue, Worker } = await loadPackage<BullModule>('bullmq');
    const { client } = await startRedis(DURABLE);
    const connect = (): object => ({ connection: client.duplicate({ maxRetriesPerRequest: null }) });
    const queue = new Queue(QUEUE, { ...connect(), defaultJobOptions: { removeOnComplete: true } });
    const worker = new Worker(QUEUE, ({ data }) => Promise.resolve(handle(data)), { ...connect(), concurrency: 100 });
    await worker.waitUntilReady();
    return (job) => queue.add(QUEUE, job);
  },
};

/** Each key is a partition of the queue, which runs one workflow at a time. */
export const DBOS: JobQueue = {
  name: 'DBOS',
  isOrdered: true,
  missing: missingDbos,
  async start(handle) {
    const dbos = await configureDbos(await startPostgres());
    const workflow = dbos.registerWorkflow((job: Job) => Promise.resolve(handle(job)), { name: 'handle' });
    await dbos.launch();
    await dbos.registerQueue(QUEUE, { partitionConcurrency: 1, minPollingIntervalMs: 10 });
    return (job) =>
      dbos.startWorkflow(workflow, { queueName: QUEUE, enqueueOptions: { queuePartitionKey: String(job.key) } })(job);
  },
};

/** Each key is a virtual object, and a job is a one-way call. */
export const RESTATE: JobQueue = {
  name: 'Restate',
  isOrdered: true,
  missing: missingRestate,
  async start(handle) {
    const url = await startRestate<Job>({ handle: (_context, job) => Promise.resolve(handle(job)) });
    return (job) => post(`${url}/${job.key}/handle/send`, job);
  },
};
