/** Tests that recovery accepts a torn last write, and reports every other loss as damage. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FaultyDisk } from '../../../kv/tools/testing/faulty-disk.ts';
import { until } from '../../kit/wait.ts';
import { StoredMember } from './stored-member.ts';

const [CHECKPOINT, EARLIER_LOG, LAST_LOG] = ['1.checkpoint-1-2', '1.wal-2', '1.wal-3'];

/** Destroying a table starts a compaction. */
async function compact(member: StoredMember): Promise<void> {
  member.table('scratch');
  member.destroy('scratch');
  await until(() => !member.disk.names().includes('1.wal-1'));
}

/** A stopped member with three keys in a checkpoint, and three more in each of two log segments. */
async function stoppedMember(): Promise<StoredMember> {
  const member = await StoredMember.create();
  for (let key = 0; key < 9; key++) {
    if (key === 3) await compact(member);
    if (key === 6) await member.restart();
    member.set('bucket', `k${key}`, 'x'.repeat(100));
    await member.synced();
  }
  await member.storage.close();
  return member;
}

const remove = (disk: FaultyDisk, name: string): Promise<void> => disk.open(() => Promise.resolve()).remove(name);

const DAMAGES: Record<string, (disk: FaultyDisk, name: string) => unknown> = {
  'is missing': remove,
  'is empty': (disk, name) => disk.cut(name, 0),
  'has lost its second half': (disk, name) => disk.cut(name, disk.sizeOf(name) >> 1),
  'has a flipped bit near its start': (disk, name) => disk.flipBit(name, 30),
};

for (const name of ['1.manifest', CHECKPOINT, EARLIER_LOG, LAST_LOG]) {
  for (const [what, damage] of Object.entries(DAMAGES)) {
    test(`recovery names the file and changes nothing if ${name} ${what}`, async () => {
      const member = await stoppedMember();
      const { disk } = member;
      await damage(disk, name);
      const before = [disk.names(), disk.bytes, 0];
      await assert.rejects(member.recover(), { code: 'state_damaged', message: new RegExp(name) });
      assert.deepEqual([disk.names(), disk.bytes, disk.openFiles], before);
    });
  }
}

test('an incomplete last batch is damage if it had been synced', async () => {
  const member = await stoppedMember();
  member.disk.cut(LAST_LOG, member.disk.sizeOf(LAST_LOG) - 1);
  await assert.rejects(member.recover(), { code: 'state_damaged' });
});

test('a torn last batch is dropped, and stays dropped in later recoveries', async () => {
  const member = await stoppedMember();
  await member.recover();
  await member.synced();
  member.disk.freeBytes = member.disk.bytes + 50;
  member.set('bucket', 'torn', 'x'.repeat(100));
  await until(() => member.errors.length > 0);
  member.disk.freeBytes = Infinity;
  for (const size of [9, 10]) {
    await member.restart();
    assert.deepEqual([member.table('bucket').acceptor.keys.size, member.get('bucket', 'torn')], [size, undefined]);
    member.set('bucket', 'later', 'x');
  }
});

test('a batch whose sync failed survives a power loss once a recovery has read it', async () => {
  const member = await stoppedMember();
  await member.recover();
  await member.synced();
  member.disk.failure = 1;
  member.set('bucket', 'cached', 'value');
  await until(() => member.errors.length > 0);
  member.disk.failure = 0;
  await member.restart();
  assert.equal(member.get('bucket', 'cached'), 'value');
  await member.synced();
  member.disk.powerLoss();
  await member.recover();
  assert.equal(member.get('bucket', 'cached'), 'value');
});

for (const source of ['the log', 'a checkpoint']) {
  test(`entries, chosen flags and the low-water mark are recovered from ${source}`, async () => {
    const member = await StoredMember.create();
    const table = member.table('bucket');
    const ballot = member.set('bucket', 'chosen', 'a');
    Object.assign(table.acceptor.keys.get('chosen') ?? {}, { chosen: true });
    member.storage.record(table, { kind: 'chosen', key: 'chosen', acceptedAt: ballot });
    member.set('bucket', 'accepted', 'b');
    member.purge('bucket', 'purged');
    const contents = (): unknown => {
      const { acceptor } = member.table('bucket');
      return [new Map(acceptor.keys), acceptor.lowWater, acceptor.clock];
    };
    const before = contents();
    if (source === 'a checkpoint') await compact(member);
    await member.restart();
    assert.deepEqual(contents(), before);
  });
}
