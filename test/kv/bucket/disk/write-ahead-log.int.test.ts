/** The log that the buckets of a node share, on disks that lose power, fail, fill up and rot. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeLog } from '../../../../kv/bucket/disk/node-log.ts';
import type { Share } from '../../../../kv/bucket/disk/own-log.ts';
import { isPiece, withPieces, type Piece } from '../../../../kv/bucket/disk/pieces.ts';
import { DamagedError, recover } from '../../../../kv/bucket/disk/recover.ts';
import { FaultyDisk } from '../../../../kv/testing/faulty-disk.ts';
import { Random } from '../../../../kv/testing/random.ts';
import type { Folder } from '../../../../runtime/files.ts';
import { env, Member } from '../../kit/disk-member.ts';

const BUCKETS = ['a', 'b', 'c'];
const FILE_BYTES = 3000;

/** What is switched off, to see that it is needed. */
type Control = 'startsUnsettled' | 'removesUnsettled' | 'repliesEarly' | null;

class Machine {
  readonly random: Random;
  readonly members: readonly Member[];
  /** Of the log. */
  readonly disk: FaultyDisk;
  readonly #control: Control;
  log!: NodeLog;
  /** What could not be settled at the last start. */
  left: readonly Piece[] = [];
  readonly said: string[] = [];
  shared = 0;
  refused = 0;
  unsettled = 0;

  constructor(seed: number, control: Control = null) {
    this.random = new Random(seed);
    this.members = BUCKETS.map((_, i) => new Member(seed * BUCKETS.length + i));
    this.disk = new FaultyDisk(this.random);
    this.#control = control;
  }

  get disks(): FaultyDisk[] {
    return [this.disk, ...this.members.map(({ disk }) => disk)];
  }

  /** Those of this life: what is done with them after a loss of power does not count. */
  #folders(): (path: string) => Folder {
    const own = this.disk.open(() => new Promise((resolve) => setImmediate(resolve)));
    const ofMembers = this.members.map((member) => member.open());
    return (path) => {
      if (path === '$log') return own;
      if (path === '') return { ...own, list: () => Promise.resolve(BUCKETS) };
      const folder = ofMembers[BUCKETS.indexOf(path)] ?? own;
      return this.#control === 'removesUnsettled' ? { ...folder, patch: () => Promise.resolve() } : folder;
    };
  }

  async settle(fileBytes = FILE_BYTES): Promise<void> {
    let nowMs = 0;
    this.log = new NodeLog(
      this.#folders(),
      { ...env, now: () => (nowMs += 100) },
      (text) => this.said.push(text),
      fileBytes,
    );
    this.left = this.#control === 'startsUnsettled' ? [] : await this.log.settle();
  }

  async start(fileBytes?: number): Promise<void> {
    await this.settle(fileBytes);
    const { log } = this;
    for (const [i, member] of this.members.entries()) {
      const pieces = this.left.filter(({ folder }) => folder === BUCKETS[i]);
      const share: Share = async (file, patch) => {
        const told = new Promise<boolean>((resolve) =>
          log.append({ folder: BUCKETS[i] as string, file, ...patch }, resolve),
        );
        const isSafe = this.#control === 'repliesEarly' || (await told);
        this[isSafe ? 'shared' : 'refused'] += 1;
        return isSafe;
      };
      await member.start(share, (folder) => recover(withPieces(folder, pieces)));
    }
  }

  async run(requests: number): Promise<void> {
    await Promise.all(this.members.map((member) => member.run(this.random.below(requests))));
  }

  /** All buckets write at once, so many times. */
  async write(times: number, keys = 1): Promise<void> {
    for (let i = 0; i < times; i++)
      await Promise.all(this.members.map((member) => member.write(`k${i % keys}`, `v${i}`)));
  }

  powerLoss(): void {
    for (const disk of this.disks) {
      disk.powerLoss();
      disk.failure = 0;
    }
  }
}

async function live(seed: number, control: Control = null): Promise<Machine> {
  const machine = new Machine(seed, control);
  const { random } = machine;
  for (let life = 0; life < 6; life++) {
    if (life > 0 && random.chance(0.3)) for (const disk of machine.disks) disk.freeBytes = disk.bytes;
    await machine.start();
    machine.unsettled += machine.left.length;
    for (const disk of machine.disks) {
      if (random.chance(0.2)) disk.failure = 0.1;
      if (random.chance(0.1)) disk.freeBytes = disk.bytes + random.below(500);
    }
    await machine.run(200);
    for (const disk of machine.disks) disk.freeBytes = Infinity;
    await machine.run(60);
    // killed while its syncs fail, and started before they all work again
    while (random.chance(0.4)) {
      for (const disk of machine.disks) disk.failure = random.pick([0, 0.5, 1]);
      await machine.run(60);
      for (const disk of machine.disks) disk.endLife();
      for (const disk of machine.disks) disk.failure = random.pick([0, 0, 0.5]);
      await machine.start();
      await machine.run(60);
    }
    machine.powerLoss();
    // and again, while it is settled
    if (random.chance(0.3)) {
      void machine.settle();
      for (let turns = random.below(20); turns > 0; turns--) await new Promise((resolve) => setImmediate(resolve));
      machine.powerLoss();
    }
  }
  await machine.start();
  return machine;
}

test('buckets that share a log and lose power again and again know all that they have told', async () => {
  let [shared, refused, unsettled] = [0, 0, 0];
  for (let seed = 1; seed <= 60; seed++) {
    const machine = await live(seed).catch((error: unknown) => {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
    });
    shared += machine.shared;
    refused += machine.refused;
    unsettled += machine.unsettled;
  }
  assert.ok(shared > 2000 && refused > 300, `${shared} batches were shared, ${refused} refused`);
  assert.ok(unsettled > 100, `${unsettled} pieces were read where they had no room`);
});

const controls: readonly (readonly [Control, string])[] = [
  ['startsUnsettled', 'buckets that are read before the log is settled'],
  ['removesUnsettled', 'a log that is removed before the buckets have its pieces'],
  ['repliesEarly', 'a reply before the log is synced'],
];
for (const [control, what] of controls) {
  test(`the test sees ${what}`, async () => {
    const all = async (): Promise<void> => {
      for (let seed = 1; seed <= 60; seed++) await live(seed, control);
    };
    await assert.rejects(all, (error) => error instanceof assert.AssertionError || error instanceof DamagedError);
  });
}

test('three buckets that write at once need one sync, not three', async () => {
  const machine = new Machine(1);
  await machine.start(Infinity);
  await machine.write(2);
  const syncs = (): number => machine.disks.reduce((sum, disk) => sum + disk.syncs, 0);
  const before = syncs();
  await machine.write(20, 20);
  assert.equal(syncs() - before, 20);
});

test('the log stays small, also beside a bucket that was stopped, whose folder is whole by itself', async () => {
  const machine = new Machine(2);
  await machine.start();
  await machine.write(5, 5);
  const [stopped, busy] = machine.members as [Member, Member];
  await stopped.close();
  for (let i = 0; i < 500; i++) {
    await busy.write('k', `v${i}`);
    assert.ok(machine.disk.bytes < 2.2 * FILE_BYTES, `${machine.disk.bytes} bytes`);
  }
  stopped.disk.powerLoss();
  await stopped.start();
  assert.equal(stopped.acceptor.keys.size, 5);
});

test('damage before the last batch makes all buckets say that they may lack something, until they are written anew', async () => {
  const machine = new Machine(3);
  await machine.start(Infinity);
  await machine.write(10, 10);
  machine.powerLoss();
  machine.disk.rot('shared-1', machine.disk.sizeOf('shared-1') >> 1);
  await machine.settle();
  machine.powerLoss();
  for (const member of machine.members) {
    await assert.rejects(recover(member.open()), /the log of this node was damaged/);
    await member.startEmpty();
    await member.write('k', 'v');
    assert.equal((await recover(member.open()))?.acceptor.keys.size, 1);
  }
});

test('a bucket whose disk fails is named, keeps only its own pieces in the log, and damage is told once', async () => {
  const machine = new Machine(5);
  const [failing, other] = machine.members as [Member, Member];
  await machine.start(Infinity);
  await machine.write(10, 10);
  machine.powerLoss();
  machine.disk.rot('shared-1', machine.disk.sizeOf('shared-1') >> 1);
  failing.disk.failure = 1;
  await machine.settle();
  assert.deepEqual([...new Set(machine.left.map(({ folder }) => folder))], ['a']);
  assert.match(machine.said.join(), /^cannot write to disk \(input.output error\): its last values stay in/);
  await other.startEmpty();
  await other.write('k', 'v');
  await machine.settle();
  assert.ok(machine.left.length > 0);
  assert.equal((await recover(other.open()))?.acceptor.keys.size, 1);
});

test('a log that cannot be written says so, and the buckets go on by themselves', async () => {
  const machine = new Machine(4);
  await machine.start(Infinity);
  machine.disk.failure = 1;
  await machine.write(3, 3);
  assert.match(machine.said.join(), /^cannot write to disk \(input.output error\): meanwhile each bucket syncs/);
  machine.disk.failure = 0;
  machine.powerLoss();
  await machine.start();
  for (const member of machine.members) assert.equal(member.acceptor.keys.size, 3);
});

test('damage of what this run has written harms nobody', async () => {
  const machine = new Machine(3);
  await machine.start(Infinity);
  await machine.write(10, 10);
  machine.disk.rot('shared-1', 100);
  await machine.log.settle();
  machine.powerLoss();
  await machine.start();
});

test('a log that is closed promises nothing more, not even what it is writing', async () => {
  const machine = new Machine(4);
  await machine.settle();
  const piece = { folder: 'a', file: 'log-1', position: 0, bytes: Buffer.from('vote') };
  const append = (): Promise<boolean> => new Promise((resolve) => machine.log.append(piece, resolve));
  assert.equal(await append(), true);
  const underWay = append();
  machine.log.close();
  assert.deepEqual([await underWay, await append()], [false, false]);
  await machine.log.settle();
  assert.deepEqual([machine.disk.names(), machine.disk.openFiles], [[], 0]);
});

test('a piece names the log of a bucket, and nothing else', () => {
  const piece = { folder: '%2E.', file: 'log-1', position: 0, bytes: new Uint8Array(1) };
  assert.ok(isPiece(piece));
  const others = [
    { folder: '..' },
    { folder: 'a/../..' },
    { folder: '$log' },
    { file: '../../record.json' },
    { position: -1 },
  ];
  for (const other of others) assert.ok(!isPiece({ ...piece, ...other }), JSON.stringify(other));
});

test('a log whose process was killed leaves the files of its successor alone', async () => {
  const machine = new Machine(4);
  await machine.settle();
  const killed = machine.log;
  killed.abandon();
  await machine.settle();
  const piece = { folder: 'a', file: 'log-1', position: 0, bytes: Buffer.from('vote') };
  assert.equal(await new Promise((resolve) => machine.log.append(piece, resolve)), true);
  await killed.settle().catch(() => undefined);
  assert.deepEqual(machine.disk.names(), ['shared-1']);
});

test('a disk that fails, is written anew and fails again has one attempt ahead, not two that overlap', async (t) => {
  const member = new Member(1);
  await member.start();
  const timers = new Set<unknown>();
  t.mock.method(env, 'setTimer', (_ms: number, fn: () => void) => {
    timers.add(fn);
    return { cancel: () => void timers.delete(fn) };
  });
  const counts: number[] = [];
  for (const freeBytes of [Infinity, 0, Infinity, 0]) {
    member.disk.freeBytes = freeBytes;
    await member.renew();
    counts.push(timers.size);
  }
  assert.equal(counts[3], counts[1]);
});
