/**
 * The disk of an acceptor, which loses power again and again: whatever the acceptor told anybody it knows afterwards,
 * or it knows that it does not.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bucketFolder } from '../../../../kv/bucket/acceptor/kept-table.ts';
import { DamagedError, recover } from '../../../../kv/bucket/disk/recover.ts';
import type { FaultyDisk } from '../../../../kv/testing/faulty-disk.ts';
import type { Folder } from '../../../../runtime/files.ts';
import { until } from '../../../kit/wait.ts';
import { Member, type Control } from '../../kit/disk-member.ts';

/** Lives of one member, each of which ends with a loss of power, or is killed. */
async function live(seed: number, lives: number, control: Control = null): Promise<Member> {
  const member = new Member(seed, control);
  for (let life = 0; life < lives; life++) {
    if (control === 'takesRotForTail' && life > 0) rotAndCut(member);
    await member.start();
    member.disk.failure = member.random.chance(0.3) ? 0.1 : 0;
    const isFull = member.random.chance(0.1);
    if (isFull) member.disk.freeBytes = member.disk.bytes + member.random.below(500);
    await member.run(member.random.below(120));
    member.disk.freeBytes = Infinity;
    await member.run(member.random.below(40));
    if (member.random.chance(0.4)) member.disk.endLife();
    else member.disk.powerLoss();
    member.disk.failure = 0;
  }
  await member.start();
  return member;
}

/** As somebody would read it who takes all damage for a write that was not finished. */
function rotAndCut({ disk, random }: Member): void {
  const log = disk.names().find((name) => name.startsWith('log-') && disk.sizeOf(name) > 200);
  if (log !== undefined) disk.cut(log, random.below(disk.sizeOf(log)));
}

test('an acceptor that loses power again and again knows all that it has told', async () => {
  let troubles = 0;
  let syncs = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const member = await live(seed, 8).catch((error: unknown) => {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
    });
    troubles += member.troubles;
    syncs += member.disk.syncs;
  }
  assert.ok(troubles > 20, `${troubles} troubles`);
  assert.ok(syncs > 1000, `${syncs} syncs`);
});

for (const then of ['reads', 'writes'] as const) {
  test(`a batch whose sync failed is in the cache only: who finds it after a restart, and ${then}, keeps it`, async () => {
    const member = new Member(1);
    await member.start();
    await member.write('before', 'told');
    member.disk.failure = 1;
    void member.write('failed', 'not told');
    await until(() => member.trouble !== null);
    member.disk.endLife();
    member.disk.failure = 0;
    await member.start();
    await (then === 'reads' ? member.synced() : member.write('after', 'told'));
    member.disk.powerLoss();
    await member.start();
    assert.equal(member.acceptor.keys.get('failed')?.cell?.value, 'not told');
  });
}

test('one that nobody writes to does not gather a log with each start', async () => {
  const member = new Member(1);
  await member.start();
  await member.write('key', 'value');
  for (let life = 0; life < 40; life++) {
    await member.close();
    await member.start();
    await until(() => member.disk.names().length < 22, 'a checkpoint', 5000);
  }
});

const controls: readonly (readonly [Control, string])[] = [
  ['repliesEarly', 'a reply before the sync'],
  ['syncsAgain', 'a failed sync that is tried again'],
  ['takesRotForTail', 'damage in the middle that is taken for the end'],
];
for (const [control, what] of controls) {
  test(`the test sees ${what}`, async () => {
    let caught = 0;
    for (let seed = 1; seed <= 60 && caught === 0; seed++) {
      await live(seed, 8, control).catch((error: unknown) => {
        assert.ok(error instanceof assert.AssertionError || error instanceof DamagedError, String(error));
        caught += 1;
      });
    }
    assert.equal(caught, 1);
  });
}

test('damage before the last batch is seen, the last batch that was half written is cut', async () => {
  const disk = await stoppedAfter(10);
  await remove(disk, /^synced/);
  let verdicts = '';
  for (let at = 0; at < disk.sizeOf('log-1'); at++) {
    disk.rot('log-1', at);
    verdicts += await recover(folderOf(disk)).then(
      () => 'c',
      (error: unknown) => (error instanceof DamagedError ? 'd' : '?'),
    );
    disk.rot('log-1', at);
  }
  assert.match(verdicts, /^d{500,}c{21,110}$/);
});

/** A member that has written some batches in each life, and was stopped in order. */
async function stoppedAfter(...lives: readonly number[]): Promise<FaultyDisk> {
  const member = new Member(1);
  for (const batches of lives) {
    await member.start();
    for (let i = 0; i < batches; i++) {
      member.request();
      await member.synced();
    }
    await member.close();
  }
  return member.disk;
}

const folderOf = (disk: FaultyDisk): Folder => disk.open(() => Promise.resolve());

function remove(disk: FaultyDisk, names: RegExp): Promise<unknown> {
  return Promise.all(disk.names().flatMap((name) => (names.test(name) ? [folderOf(disk).remove(name)] : [])));
}

/** What is seen without the mark is tried without it: a loss of power may leave none. */
const losses: readonly (readonly [what: string, lives: number[], isMarked: boolean, (disk: FaultyDisk) => unknown])[] =
  [
    ['a sector with several batches', [15], false, (disk) => disk.rot('log-1', 400, 512)],
    ['all of an earlier log', [5, 5], false, (disk) => disk.cut('log-1', 0)],
    ['the checkpoint, after a life without a write', [5, 0], false, (disk) => remove(disk, /^checkpoint/)],
    ['half of the last log', [15], true, (disk) => disk.cut('log-1', disk.sizeOf('log-1') >> 1)],
    ['its last byte', [15], true, (disk) => disk.rot('log-1', disk.sizeOf('log-1') - 1)],
    ['the newest log', [5, 5], true, (disk) => remove(disk, /^log-2/)],
    ['all logs and checkpoints', [5], true, (disk) => remove(disk, /^log|^checkpoint/)],
  ];
for (const [what, lives, isMarked, lose] of losses) {
  test(`what was synced and is lost is not taken for a torn write: ${what}`, async () => {
    const disk = await stoppedAfter(...lives);
    if (!isMarked) await remove(disk, /^synced/);
    assert.notEqual(await recover(folderOf(disk)), null);
    await lose(disk);
    await assert.rejects(recover(folderOf(disk)), DamagedError);
  });
}

test('the disk holds at most three times what is live, also when writers are quicker than a checkpoint', async () => {
  for (const bytes of [100, 20_000]) {
    const member = new Member(7);
    await member.start();
    let [most, written] = [0, 0];
    const write = async (): Promise<void> => {
      while (written < 2500) {
        await member.write(`k${written++ % 500}`, 'x'.repeat(bytes));
        most = Math.max(most, member.disk.bytes);
      }
    };
    await Promise.all(Array.from({ length: 16 }, write));
    await member.close();
    const live = member.disk.sizeOf(member.disk.names().find((name) => /^checkpoint-\d+$/.test(name)) ?? '');
    assert.ok(live > 500 * bytes && most < 3 * live, `${most} bytes for ${live}`);
  }
});

test('new keys are written once, and the room of large values is free soon after their end', async () => {
  const member = new Member(7);
  await member.start();
  const checkpoints = (): string[] => member.disk.names().filter((name) => name.startsWith('checkpoint'));
  const first = checkpoints();
  for (let i = 0; i < 100; i++) await member.write(`k${i}`, 'x'.repeat(10_000));
  assert.deepEqual(checkpoints(), first);
  for (let i = 1; i < 100; i++) await member.write(`k${i}`, null);
  await until(() => member.disk.bytes < 50_000, 'the room to be free');
});

/** A member whose disk is full until it has tried several times to write. */
async function fullFor(troubles: number, member: Member): Promise<void> {
  member.disk.freeBytes = member.disk.bytes;
  const wanted = member.troubles + troubles;
  while (member.troubles < wanted) await member.run(5);
}

test('a disk that is full, or fails, leaves no file open', async () => {
  for (let seed = 200; seed < 210; seed++) {
    const member = new Member(seed);
    await member.start();
    await member.run(100);
    member.disk.failure = seed % 2 === 0 ? 0 : 0.5;
    await fullFor(10, member);
    assert.ok(member.disk.openFiles <= 2, `seed ${seed}: ${member.disk.openFiles} files are open`);
    await member.close();
    while (member.disk.openFiles > 0) await new Promise((resolve) => setImmediate(resolve));
  }
});

test('a member whose disk was full needs no room for its whole table, and has left nothing there', async () => {
  for (let seed = 300; seed < 310; seed++) {
    const member = new Member(seed, null, 200);
    await member.start();
    await member.run(2000);
    const { disk } = member;
    await fullFor(1, member);
    assert.match(
      member.trouble ?? '',
      /no space left\): it needs \d+ KB there, free some space there .*; it is tried again/,
    );
    const { bytes } = disk;
    await fullFor(10, member);
    assert.ok(disk.bytes <= bytes, `seed ${seed}: ${disk.bytes} bytes, ${bytes} before`);
    const table = Math.max(...disk.names().map((name) => (name.startsWith('checkpoint') ? disk.sizeOf(name) : 0)));
    assert.ok(table > 8000, `${table} bytes`);
    disk.freeBytes = disk.bytes + 4000;
    for (let turns = 0; member.trouble !== null; turns++) {
      assert.ok(turns < 1000, `seed ${seed}: ${member.trouble}`);
      await new Promise((resolve) => setImmediate(resolve));
    }
    disk.freeBytes = Infinity;
    await member.run(20);
    disk.powerLoss();
    await member.start();
    assert.ok(!disk.names().some((name) => name.endsWith('.new')), 'what was half written is removed');
  }
});

test('whatever a bucket is called, it has a folder of its own among the others', () => {
  const folders = ['.', '..', '../..', '%2E', 'a/b', 'a', '鍵'.repeat(40), '鍵'.repeat(41)].map((bucket) =>
    bucketFolder('/state', bucket),
  );
  assert.equal(new Set(folders).size, folders.length);
  for (const folder of folders) assert.match(folder, /^\/state\/buckets\/[^/]{1,255}$/);
});

test('a table that is written anew while that is under way takes no file from the first attempt', async () => {
  for (let seed = 1; seed <= 100; seed++) {
    const member = new Member(seed);
    await member.start();
    await member.write('k', 'v');
    const first = member.renew();
    for (let turns = seed % 10; turns > 0; turns--) await new Promise(setImmediate);
    await Promise.all([first, member.renew()]);
    assert.equal(member.troubles, 0, `seed ${seed}`);
    await member.write('k', 'w');
    member.disk.powerLoss();
    await member.start();
  }
});
