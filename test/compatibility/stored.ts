/** Writes known data to a simulated node, and moves its data directory between the simulated and the real disk. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { Readable } from 'node:stream';
import { mock } from 'node:test';
import { encodeBallot, encodeContent, encodeEpoch } from '../../kv/backends/redis/encoding.ts';
import { Actor, actors, cron, kv, PaxosKV, withLock } from '../../kv/index.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import type { Holding } from '../../kv/paxos/messages.ts';
import { writeBackup, type BackupEntry } from '../../kv/tools/backup/file.ts';
import { readBucket } from '../../kv/tools/backup/read-store.ts';
import { FaultyDisk } from '../../kv/tools/testing/faulty-disk.ts';
import { simulate, type TestCluster, type TestNode } from '../../kv/tools/testing/index.ts';
import { Random } from '../../kv/tools/testing/random.ts';
import { DATA_DIR, SimulatedWorld, type Site } from '../../kv/tools/testing/world.ts';
import { atom, tuple } from '../../runtime/index.ts';
import { realEnv } from '../../runtime/internal.ts';

/** A value with each common type. */
export const VALUE: object = {
  text: 'Zoé',
  numbers: [1, -2.5, 2n ** 70n],
  flags: [true, null, undefined],
  bytes: Buffer.of(0, 255),
  date: new Date('2025-01-01T00:00:00Z'),
  map: new Map([[1, new Set(['a'])]]),
  tuple: tuple(atom('ok'), 1),
};

/** The recording starts at midnight. */
export const EXPIRES_AT: number = Date.parse('2025-01-01T01:00:00Z');

const BALLOT = { epoch: 3, round: 41, proposer: 7 };
const CELL = { live: true, once: true, value: 'encoded', created: BALLOT, bind: null, history: [], historyCut: ZERO };

/** The state of one key on a Redis server. */
export const REDIS_STATE: Holding = {
  acceptedAt: BALLOT,
  lowWaterBefore: ZERO,
  acceptedEpoch: 3,
  chosen: true,
  fast: false,
  cell: CELL,
};

/** Encodes `REDIS_STATE` in the layout that kv/backends/redis/encoding.ts describes. */
export function encodeRedisEntry(): string {
  return `${[BALLOT, BALLOT, ZERO].map(encodeBallot).join('')}${encodeEpoch(3)}1${encodeContent(CELL)}`;
}

export class Cart extends Actor {
  state: { items: string[] } = { items: [] };

  add(item: string): number {
    this.after('abandon', 3_600_000, 'clear');
    return this.state.items.push(item);
  }

  items(): string[] {
    return this.state.items;
  }

  clear(): void {
    this.destroy();
  }
}

/** Runs a cluster of one node. `prepare` receives the node's simulated disks, by path, before its first start. */
async function simulateWithDisks(
  startsAt: string,
  prepare: (disks: Site['directories']) => void,
  test: (cluster: TestCluster) => Promise<void>,
): Promise<void> {
  const spy = mock.method(SimulatedWorld.prototype, 'start', function (this: SimulatedWorld, site: Site) {
    spy.mock.restore();
    prepare(site.directories);
    this.start(site);
  });
  await simulate({ nodes: 1, startsAt }, test);
}

async function writeLatestData(node: TestNode): Promise<void> {
  await node.run(async () => {
    await kv.set('overwritten', 'new');
    await kv.delete('deleted');
    await kv.set('expiring', 1, { until: EXPIRES_AT });
    await kv.set('dependent', 2, { key: 'expiring' });
    await actors('cart', Cart).get('anna').add('tea');
    cron('report', '0 6 * * *', () => undefined, { timeZone: 'Europe/Berlin' });
    await cron.run('report');
    await new Promise<void>((resolve) => {
      // The lock is never released.
      void withLock('printer', async (lock) => {
        await kv.set('token', lock.token, { holding: lock });
        await new Promise(() => resolve());
      }).catch(() => undefined);
    });
  });
}

async function saveBackup(cluster: TestCluster, path: string): Promise<void> {
  const buckets = ['PaxosKV', 'Paxtor'];
  const entries: BackupEntry[] = [];
  await cluster.nodes[0].run(async () => {
    for (const bucket of buckets)
      for await (const batch of readBucket(bucket, new AbortController().signal)) entries.push(...batch);
  });
  const header = { createdAt: cluster.now.toISOString(), buckets };
  await cluster.pauseFor(writeBackup(realEnv, path, header, Readable.from([entries])));
}

/** Writes `data/` and `backup.jsonl` into the directory. Older keys are in a checkpoint, and newer ones in the log. */
export async function recordStoredData(directory: string): Promise<void> {
  let disks: Site['directories'] = new Map();
  const hasCheckpoint = (): boolean => [...disks.values()].some((disk) => disk.names().join().includes('checkpoint'));
  const record = async (cluster: TestCluster): Promise<void> => {
    const [node] = cluster.nodes;
    await node.run(async () => {
      await PaxosKV.put(['write-once', 1], VALUE);
      await kv.set('overwritten', 'old');
      await kv.set('deleted', 'old');
    });
    // Each restart adds a log segment, and too many segments cause a checkpoint.
    while (!hasCheckpoint()) {
      await cluster.stop(node);
      await cluster.restart(node);
      await cluster.advance(100);
    }
    await writeLatestData(node);
    await saveBackup(cluster, join(directory, 'backup.jsonl'));
    for (const [path, disk] of disks) {
      const target = join(directory, 'data', posix.relative(DATA_DIR, path));
      mkdirSync(target, { recursive: true });
      for (const name of disk.names()) writeFileSync(join(target, name), disk.syncedBytes(name) ?? '');
    }
  };
  await simulateWithDisks('2025-01-01T00:00:00Z', (found) => (disks = found), record);
}

async function loadDisks(source: string, path: string, disks: Site['directories']): Promise<void> {
  const disk = new FaultyDisk(new Random(1));
  const directory = disk.open(() => Promise.resolve());
  disks.set(path, disk);
  for (const entry of readdirSync(source, { withFileTypes: true })) {
    if (entry.isDirectory()) await loadDisks(join(source, entry.name), `${path}/${entry.name}`, disks);
    else {
      const file = await directory.create(entry.name);
      await file.write(readFileSync(join(source, entry.name)));
      await file.sync();
      await file.close();
    }
  }
  await directory.sync();
}

/** Starts a simulated node on a copy of a recorded data directory, ten minutes after the recording. */
export async function simulateOn(dataDir: string, test: (cluster: TestCluster) => Promise<void>): Promise<void> {
  const loaded: Site['directories'] = new Map();
  await loadDisks(dataDir, DATA_DIR, loaded);
  const prepare = (disks: Site['directories']): void => loaded.forEach((disk, path) => disks.set(path, disk));
  await simulateWithDisks('2025-01-01T00:10:00Z', prepare, test);
}
