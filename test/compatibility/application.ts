/** The application whose data the fixtures hold. It takes the package as an argument, so any version can run it. */
import type * as Current from '../../kv/index.ts';

export type Package = typeof Current;

export const RECORDED_AT: number = Date.parse('2025-01-01T00:00:00Z');
export const MINUTE_MS = 60_000;

/** The options of all modes. */
export const OPTIONS: Current.QuorateOptions = { buckets: ['jobs'], leaseMs: 2000, threads: 0, stopOnSignals: false };

/** A value with each common type. */
export const VALUE: object = {
  text: 'Zoé',
  numbers: [1, -2.5, 2n ** 70n],
  flags: [true, null, undefined],
  bytes: Buffer.of(0, 255),
  date: new Date(RECORDED_AT),
  map: new Map([[1, new Set(['a'])]]),
};

export function voterOptions(dataDir: string, epmdPort: number): Current.QuorateOptions[] {
  const peers = ['n1', 'n2', 'n3'].map((name) => `${name}@127.0.0.1`);
  const shared = { peers, cookie: 'cookie-of-the-fixtures', epmd: { port: epmdPort } };
  return peers.map((name) => ({ ...shared, name, dataDir: `${dataDir}/${name.slice(0, 2)}` }));
}

/** The fencing tokens that the recording was granted. */
export type Tokens = Readonly<Record<'released' | 'held' | 'leader', number>>;

interface AccountStub {
  deposit(amount: number): Promise<number>;
  read(): Promise<unknown>;
  remindIn(minutes: number): Promise<void>;
}

export interface Application {
  readonly accounts: { get(key: string, options?: { readonly idempotencyKey: string }): AccountStub };
  /** The names of the jobs that have run. */
  readonly runs: readonly string[];
}

/** Registers the actor type and the schedules. */
export function startApplication({ Actor, actors, cron, kv }: Package): Application {
  class Account extends Actor {
    state = { balance: 0, tags: new Set<string>() };

    deposit(amount: number): number {
      this.state.tags.add(`deposit of ${amount}`);
      return (this.state.balance += amount);
    }

    read(): unknown {
      return this.state;
    }

    remindIn(minutes: number): void {
      this.after(`reminder ${minutes}`, minutes * MINUTE_MS, 'remind', minutes);
    }

    async remind(minutes: number): Promise<void> {
      await kv.set(['reminded', minutes], this.state.balance);
    }
  }
  const runs: string[] = [];
  // The first tick is half an hour after the recording.
  for (const name of ['paused', 'report'])
    cron(name, '30 1 * * *', () => void runs.push(name), { timeZone: 'Europe/Berlin', missed: 'once' });
  return { accounts: actors('account', Account), runs };
}

export async function writeKeys({ kv, PaxosKV }: Package): Promise<void> {
  await kv.set('plain', VALUE);
  await kv.set('plain', 'in the second bucket', { bucket: 'jobs' });
  await PaxosKV.put(['write-once', 1], 'first');
  await kv.set('overwritten', 'old');
  await kv.set('deleted', 'old');
}

/** Writes the rest of the data. One lock and the leadership are still held when it resolves. */
export async function writeRest(quorate: Package): Promise<Tokens> {
  const { Cluster, cron, kv, leader, once, withLock } = quorate;
  const { accounts } = startApplication(quorate);
  await kv.set('overwritten', 'new');
  await kv.delete('deleted');
  // Postgres and Redis count a TTL on their own clocks, so a short one would end an hour after the real recording.
  if ((await Cluster.status()).backend === undefined)
    await kv.set('expiring', 'for an hour', { ttlMs: 60 * MINUTE_MS });
  await kv.set('lasting', 'for a century', { ttlMs: 36_500 * 24 * 60 * MINUTE_MS });
  await once('migration', () => ({ rows: 42 }));
  await accounts.get('anna').deposit(100);
  await accounts.get('anna', { idempotencyKey: 'order-1' }).deposit(20);
  await accounts.get('anna').deposit(3);
  await accounts.get('ben').deposit(7);
  for (const minutes of [5, 60]) await accounts.get('ben').remindIn(minutes);
  await cron.run('report');
  await cron.pause('paused');
  const released = await withLock('released', async (lock) => {
    await lock.fence('fenced');
    await kv.set('fenced', 9, { holding: lock });
    return lock.token;
  });
  const held = await new Promise<number>((resolve) => {
    void withLock('held', ({ token }) => new Promise(() => resolve(token)));
  });
  const { hold } = await leader.campaign('indexer', 'recorded');
  return { released, held, leader: hold.token };
}
