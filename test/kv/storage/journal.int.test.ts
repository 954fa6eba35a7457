/** Tests group commit, compaction, and how the log closes after an error. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasCode, type Directory } from '../../../runtime/index.ts';
import { until } from '../../kit/wait.ts';
import { StoredMember } from './stored-member.ts';
import { unlessSoak } from '../../kit/soak.ts';

const checkpointsOf = ({ disk }: StoredMember): string[] => disk.names().filter((name) => name.includes('checkpoint'));

test('writes to several buckets in one turn share one sync', async () => {
  const member = await StoredMember.create();
  const before = member.disk.syncs;
  for (const bucket of ['a', 'b', 'c']) for (const key of ['k1', 'k2']) member.set(bucket, key, 'value');
  await member.synced();
  assert.equal(member.disk.syncs - before, 1);
});

test(
  'disk use stays proportional to the live data, even if each log batch is large',
  { skip: unlessSoak },
  async () => {
    const [keys, valueBytes] = [400, 50_000];
    const member = await StoredMember.create({ wasteBytesMin: 1000 });
    let peak = 0;
    for (let i = 0; i < 10 * keys; i++) {
      member.set('bucket', `k${i % keys}`, 'x'.repeat(valueBytes));
      if (i % 25 === 0) await member.synced();
      peak = Math.max(peak, member.disk.bytes / (keys * valueBytes));
    }
    await member.storage.close();
    assert.ok(peak < 5.5, `The disk held ${peak} times the live data.`);
  },
);

test('new keys are written only once, and the space of purged keys is freed', async () => {
  const member = await StoredMember.create({ wasteBytesMin: 10_000 });
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
  for (const key of keys) {
    member.set('bucket', key, 'x'.repeat(1000));
    await member.synced();
  }
  assert.deepEqual(checkpointsOf(member), []);
  for (const key of keys) member.purge('bucket', key);
  await until(() => member.disk.bytes < 20_000);
});

test('a compaction keeps the checkpoint of an idle table, and removes the checkpoint of a destroyed table', async () => {
  const member = await StoredMember.create();
  for (const bucket of ['idle', 'second', 'first']) member.set(bucket, 'key', bucket);
  member.destroy('first');
  await until(() => !member.disk.names().includes('1.wal-1'));
  const [idle] = checkpointsOf(member);
  member.destroy('second');
  await until(() => !member.disk.names().includes('1.wal-2'));
  assert.deepEqual(checkpointsOf(member), [idle]);
});

test('restarts do not accumulate files', async () => {
  const member = await StoredMember.create();
  for (let i = 0; i < 50; i++) {
    await member.restart();
    member.set('bucket', `k${i}`, 'value');
    await member.synced();
    await member.pause(100);
  }
  assert.ok(member.disk.names().length < 25, member.disk.names().join());
  assert.equal(member.table('bucket').acceptor.keys.size, 50);
});

test('a disk that fills up at any point is reported once, and no file stays open', async () => {
  for (let seed = 1; seed <= 30; seed++) {
    const member = await StoredMember.create({ seed, wasteBytesMin: 500 });
    const { acceptor } = member.table('bucket');
    member.disk.freeBytes = 100 * (seed + 3);
    for (let i = 0; member.storage.epoch > 0; await member.pause(20)) member.set('bucket', `k${i++ % 40}`, 'value');
    await member.storage.close();
    assert.deepEqual(
      [member.errors.map((error) => hasCode(error, 'ENOSPC')), acceptor.active, member.disk.openFiles],
      [[true], false, 0],
    );
  }
});

test('a write that hangs fails the log, is never acknowledged, and delays the close', async () => {
  let resume = (): void => undefined;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  const wrap = (directory: Directory): Directory => ({
    ...directory,
    async create(name, isLog) {
      const file = await directory.create(name);
      return isLog === true ? { ...file, sync: () => resumed } : file;
    },
  });
  const member = await StoredMember.create({ wrap });
  const events: string[] = [];
  member.hasTimeouts = true;
  member.set('bucket', 'key', 'value');
  member.storage.whenSynced(() => events.push('acknowledged'));
  await until(() => member.errors.some((error) => hasCode(error, 'ETIMEDOUT')));
  const closed = member.storage.close().then(() => events.push('closed'));
  await member.pause(100);
  events.push('resumed');
  resume();
  await closed;
  assert.deepEqual(events, ['resumed', 'closed']);
});
