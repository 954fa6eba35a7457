/**
 * Membership of the cluster and of a bucket on the step machines, under losses, reordering, partitions, crashes and
 * clean stops.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BUCKET, MemberWorld, type LeftOut } from '../kit/member-world.ts';
import { times } from '../../kit/soak.ts';

const NAMES = ['n1', 'n2', 'n3', 'n4', 'n5'];

/** A cluster of three that restarts, stops, is cut, and is resized to 4 and 5 and back, while keys are written. */
function life(seed: number, leftOut: LeftOut | null = null, rough = true): MemberWorld {
  const world = new MemberWorld({ seed, lossRate: rough ? 0.05 : 0, tickMs: 25 }, leftOut);
  world.maySalvage = rough && leftOut === null;
  for (const name of NAMES.slice(0, 3)) world.startNode(name);
  world.run(2000);
  for (let i = 0; i < 60; i++) {
    for (const name of NAMES) world.write(name);
    act(world, rough);
    world.run(50 + world.random() * 300);
    world.check();
  }
  return world;
}

function pick<T>(world: MemberWorld, list: readonly T[]): T {
  return list[Math.floor(world.random() * list.length)] as T;
}

function act(world: MemberWorld, rough: boolean): void {
  const [name, other] = [pick(world, NAMES), pick(world, NAMES)];
  const isUp = world.nodes.get(name)?.state != null;
  const dice = world.random();
  // without this limit most runs would soon have lost all state, and show nothing any more
  const isSparing = world.canSpare(name) || (rough && world.random() < 0.03);
  if (dice < 0.25 && !isUp) world.startNode(name);
  else if (dice < 0.35 && isSparing) world.crash(name);
  else if (dice < 0.45 && isUp && isSparing) world.ask(name, { kind: 'leave', bucket: null }, 1000);
  else if (dice < 0.52 && rough && name !== other) world.cut(name, other, true);
  else if (dice < 0.8 && name !== other) world.cut(name, other, false);
  else if (dice < 0.9) world.ask(name, { kind: 'resize', clusterSize: 3 + Math.floor(world.random() * 3) }, 3000);
  else if (name !== other)
    world.ask(pick(world, NAMES), { kind: 'replaceMember', leaving: name, joining: other }, 2000);
  for (const [stopping, { state }] of world.nodes) {
    if (state?.isStopping && !state.requests.some(({ request }) => request.kind === 'leave')) world.crash(stopping);
  }
}

function heal(world: MemberWorld): void {
  world.lossRate = 0;
  for (const a of NAMES) for (const b of NAMES) if (a < b) world.cut(a, b, false);
  for (const name of NAMES) {
    const state = world.nodes.get(name)?.state;
    if (state?.isStopping) world.crash(name);
    if (world.nodes.get(name)?.state == null) world.startNode(name);
  }
  world.run(12_000);
}

test('through restarts, clean stops, partitions, resizes and replacements there is one configuration per epoch and no acknowledged value is lost', () => {
  let [acknowledged, epochs] = [0, 0];
  for (let seed = 1; seed <= times(30); seed++) {
    const world = life(seed);
    assert.deepEqual(world.conflicts(), [], `seed ${seed}`);
    heal(world);
    world.check();
    assert.deepEqual(world.violations, [], `seed ${seed}`);
    assert.equal(world.clusters.size, 1, `seed ${seed}`);
    acknowledged += world.acknowledged.size;
    epochs += world.config('n1', BUCKET)?.epoch ?? 0;
  }
  assert.ok(acknowledged > times(1000), `${acknowledged} acknowledged keys were checked`);
  assert.ok(epochs > times(80), `${epochs} steps were taken`);
});

test('where one node at a time restarts or stops, everything settles again, and all that was acknowledged is there', () => {
  for (let seed = 1; seed <= times(20); seed++) {
    const world = life(seed, null, false);
    heal(world);
    world.check();
    assert.deepEqual(world.violations, [], `seed ${seed}`);
    assert.deepEqual(world.lost, [], `seed ${seed}: nothing began anew, or was salvaged`);
    const config = world.config('n1', BUCKET);
    const own = world.config('n1');
    assert.ok(world.isSettled(NAMES), `seed ${seed}: settled`);
    assert.equal(config?.size, own?.seats, `seed ${seed}: the bucket followed the cluster`);
    assert.equal(config?.members.length, config?.size, `seed ${seed}: every seat is taken`);
  }
});

for (const leftOut of ['merge', 'enough states', 'new boot'] as const) {
  test(`negative control: without ${leftOut} an acknowledged value is lost`, () => {
    for (let seed = 1; seed <= 200; seed++) if (life(seed, leftOut).violations.length > 0) return;
    assert.fail('not caught in 200 runs');
  });
}

test('a joiner whose merge nobody can serve any more takes a new boot, so that it does not block the others from beginning anew', () => {
  const world = new MemberWorld({ seed: 3, tickMs: 5 });
  world.startNode('n1');
  world.startNode('n2');
  world.run(2000);
  world.write('n1');
  world.startNode('n3');
  for (let i = 0; i < 400 && world.config('n3', BUCKET)?.epoch !== 2; i++) world.run(5);
  const joined = world.config('n3', BUCKET)?.members.find((m) => m.name === 'n3')?.boot ?? 0;
  assert.equal(world.sites.get('n3')?.acceptor.active, false, 'it has its seat and has not merged');
  for (const name of ['n1', 'n2']) world.crash(name);
  for (const name of ['n1', 'n2']) world.startNode(name);
  world.run(6000);
  const fresh = world.config('n3', BUCKET);
  assert.equal(fresh?.members.length, 3);
  assert.ok((fresh?.members.find((m) => m.name === 'n3')?.boot ?? 0) > joined);
  assert.ok(world.lost.length > 0 && world.isSettled(['n1', 'n2', 'n3']));
});

test('a member that is removed while it lives hands over what it holds, takes a new boot, and later a new record', () => {
  const world = new MemberWorld({ seed: 5 });
  for (const name of ['n1', 'n2', 'n3', 'n4']) world.startNode(name);
  world.run(3000);
  for (let i = 0; i < 20; i++) world.write('n1');
  world.run(200);
  const id = world.nodes.get('n1')?.state?.record.id;
  world.ask('n2', { kind: 'replaceMember', leaving: 'n1', joining: 'n4' });
  world.run(3000);
  assert.deepEqual(
    world.config('n2', BUCKET)?.members.map((m) => m.name),
    ['n4', 'n2', 'n3'],
  );
  assert.notEqual(world.nodes.get('n1')?.state?.record.id, id, 'nobody takes it for the member that it was');
  world.ask('n2', { kind: 'resize', clusterSize: 4 });
  world.run(3000);
  assert.equal(world.config('n1', BUCKET)?.members.length, 4);
  world.check();
  assert.deepEqual([world.violations, world.acknowledged.size], [[], 20]);
  assert.deepEqual(world.answers, ['ok', 'ok']);
});

test('a resize goes on when the node that was asked for it dies', () => {
  for (let seed = 1; seed <= times(10); seed++) {
    const world = new MemberWorld({ seed });
    for (const name of NAMES) world.startNode(name);
    world.run(3000);
    world.ask('n1', { kind: 'resize', clusterSize: 5 });
    world.runUntil(() => world.config('n2')?.seats === 4);
    world.crash('n1');
    world.run(5000);
    assert.equal(world.config('n2')?.seats, 5, `seed ${seed}`);
    assert.deepEqual(world.nodes.get('n2')?.state?.requests, [], `seed ${seed}: it is over`);
  }
});

test('a step that somebody began and cannot finish is finished by those who voted for it', () => {
  const isOpen = (world: MemberWorld, name: string): boolean => {
    const disk = world.nodes.get(name)?.disk;
    return disk != null && [disk.system, ...Object.values(disk.buckets)].some(({ vote }) => vote.config !== null);
  };
  for (let seed = 1; seed <= times(10); seed++) {
    for (const isOfBucket of [false, true]) {
      const world = new MemberWorld({ seed });
      for (const name of ['n1', 'n2', 'n3', 'n4']) world.startNode(name);
      world.run(3000);
      // by who asked for another member, and by who comes back and takes its seat again
      if (!isOfBucket) world.ask('n2', { kind: 'replaceMember', leaving: 'n1', joining: 'n4' });
      else {
        world.crash('n2');
        world.startNode('n2');
      }
      world.runUntil(() => isOpen(world, 'n3'));
      world.crash('n2');
      world.run(7000);
      assert.deepEqual([isOpen(world, 'n1'), isOpen(world, 'n3')], [false, false], `seed ${seed}, ${isOfBucket}`);
      const newest = world.config('n3', isOfBucket ? BUCKET : '$c');
      assert.ok((newest?.epoch ?? 0) > 1, `seed ${seed}, ${isOfBucket}: the step was taken`);
    }
  }
});

test('a member is replaced only when the new one votes', () => {
  for (let seed = 1; seed <= times(10); seed++) {
    const world = new MemberWorld({ seed });
    for (const name of ['n1', 'n2', 'n3', 'n4']) world.startNode(name);
    world.run(3000);
    world.ask('n2', { kind: 'replaceMember', leaving: 'n1', joining: 'n4' });
    world.runUntil(() => world.answers.length !== 0);
    assert.deepEqual([world.answers, world.sites.get('n4')?.acceptor.active], [['ok'], true], `seed ${seed}`);
  }
});

test('another resize that goes the other way ends the first with a conflict, and a request that is too late says what it waited for', () => {
  const world = new MemberWorld({ seed: 6 });
  for (const name of ['n1', 'n2', 'n3']) world.startNode(name);
  world.run(3000);
  world.crash('n3');
  world.ask('n1', { kind: 'resize', clusterSize: 4 }, 5000);
  world.run(400);
  world.ask('n2', { kind: 'resize', clusterSize: 2 }, 3000);
  world.run(4000);
  assert.equal(world.config('n1')?.seats, 2);
  world.ask('n1', { kind: 'resize', clusterSize: 4 }, 500);
  world.run(1000);
  assert.deepEqual(world.answers, ['resize_conflict', 'ok', 'timeout']);
});

test('a resize to the present size is not done while an earlier one may still change that', () => {
  const world = new MemberWorld({ seed: 6 });
  for (const name of ['n1', 'n2', 'n3']) world.startNode(name);
  world.run(3000);
  world.ask('n1', { kind: 'resize', clusterSize: 2 }, 2000);
  world.ask('n1', { kind: 'resize', clusterSize: 3 }, 5000);
  world.run(3000);
  assert.deepEqual(world.answers, ['timeout', 'ok']);
});

test('a node that lost its seat and is wanted again at once gets one as the member that it becomes, not as the one that it was', () => {
  for (let seed = 1; seed <= times(15); seed++) {
    const world = new MemberWorld({ seed, isOrdered: true, clusterSize: 2, founders: () => ['n1', 'n2'] });
    for (const name of ['n1', 'n2', 'n3']) world.startNode(name);
    world.run(1000);
    world.ask('n2', { kind: 'replaceMember', leaving: 'n1', joining: 'n3' });
    world.runUntil(() => world.config('n2')?.epoch !== 1);
    world.ask('n2', { kind: 'replaceMember', leaving: 'n3', joining: 'n1' });
    world.run(2000);
    assert.deepEqual(world.answers, ['ok', 'ok'], `seed ${seed}`);
    assert.equal(world.nodes.get('n1')?.state?.record.active, true, `seed ${seed}: it votes`);
  }
});

test('a node that stops without a quorum changes nothing any more when there is one again before it has ended', () => {
  const world = new MemberWorld({ seed: 8, isOrdered: true, clusterSize: 5, founders: () => NAMES });
  const others = ['n1', 'n2', 'n3', 'n4'];
  const isolate = (name: string, isCut: boolean): void => {
    for (const other of NAMES) if (other !== name) world.cut(name, other, isCut);
  };
  for (const name of NAMES) world.startNode(name);
  world.run(3000);
  world.write('n1');
  isolate('n5', true);
  world.run(500);
  world.ask('n5', { kind: 'leave', bucket: null });
  world.run(500);
  assert.deepEqual(world.answers, ['ok'], 'nobody can be asked whether it is needed');
  world.crash('n3');
  isolate('n2', true);
  for (const other of ['n1', 'n4']) world.cut('n5', other, false);
  world.run(2000);
  assert.ok(
    world.config('n1', BUCKET)?.members.some(({ name }) => name === 'n2'),
    'n2 keeps what it holds, and its seat',
  );
  world.crash('n5');
  isolate('n2', false);
  for (const name of others) world.cut('n5', name, false);
  for (const name of ['n3', 'n5']) world.startNode(name);
  world.run(6000);
  world.check();
  assert.ok(world.isSettled(NAMES));
  assert.deepEqual([world.violations, world.lost], [[], []]);
});

for (const chain of ['$c', BUCKET]) {
  test(`a node that comes late to its seat merges from those that have, where former members are gone for good: ${chain}`, () => {
    const world = new MemberWorld({ seed: 7, isOrdered: true, tickMs: 5 });
    for (const name of NAMES) world.startNode(name);
    world.run(3000);
    const others = ['n1', 'n2', 'n3', 'n4'];
    world.ask('n1', { kind: 'replaceMember', leaving: 'n2', joining: 'n5' });
    world.runUntil(() => world.config('n1', chain)?.members.some(({ name }) => name === 'n5') === true);
    for (const name of others) world.cut(name, 'n5', true);
    world.run(2000);
    world.ask('n1', { kind: 'replaceMember', leaving: 'n3', joining: 'n4' });
    world.run(4000);
    assert.deepEqual(world.answers, ['ok'], 'the first is not done, and does not hold up the second');
    const hasMerged = (): boolean | undefined =>
      chain === BUCKET ? world.sites.get('n5')?.acceptor.active : world.nodes.get('n5')?.state?.record.active;
    assert.equal(hasMerged(), false, 'it has its seat and has not merged');
    for (const name of ['n2', 'n3']) world.crash(name);
    for (const name of others) world.cut(name, 'n5', false);
    const boot = world.sites.get('n5')?.acceptor.me.boot ?? 0;
    for (let merged = 1; merged <= 40; merged++) {
      world.run(200);
      world.input('n5', { kind: 'bucketActive', bucket: BUCKET, boot, epoch: 0, merged });
    }
    if (chain === BUCKET)
      assert.equal(world.sites.get('n5')?.acceptor.me.boot, boot, 'a merge that goes on is not given up');
    world.run(8000);
    assert.equal(hasMerged(), true);
    assert.ok(world.isSettled(['n1', 'n4', 'n5']));
  });
}

/** Three members with twenty values, and a node without a seat. */
function withHeir(): MemberWorld {
  const world = new MemberWorld({ seed: 5 });
  for (const name of ['n1', 'n2', 'n3', 'n4']) world.startNode(name);
  world.run(3000);
  for (let i = 0; i < 20; i++) world.write('n1');
  world.run(200);
  return world;
}

/** Its bucket is not there, so it gets a seat in the cluster only. */
function stopBucket(world: MemberWorld, name: string): void {
  const boot = world.sites.get(name)?.acceptor.me.boot ?? 0;
  world.sites.delete(name);
  world.input(name, { kind: 'bucketDown', bucket: BUCKET, boot });
}

test('a node that stops has handed over only when its heir has its seat in the bucket too', () => {
  const world = withHeir();
  stopBucket(world, 'n4');
  world.ask('n1', { kind: 'leave', bucket: null });
  world.run(1000);
  assert.deepEqual([world.config('n1')?.members[0]?.name, world.answers], ['n4', []]);
  world.crash('n4');
  world.startNode('n4');
  world.run(3000);
  assert.deepEqual(world.answers, ['ok']);
});

test('a bucket goes on with what is left on a node that has lost its seat in the cluster', () => {
  const world = withHeir();
  stopBucket(world, 'n4');
  world.ask('n1', { kind: 'replaceMember', leaving: 'n1', joining: 'n4' });
  world.run(1000);
  for (const name of ['n2', 'n3', 'n4']) world.crash(name);
  for (const name of ['n2', 'n3', 'n4']) world.startNode(name);
  world.run(20_000);
  assert.equal(world.sites.get('n4')?.acceptor.keys.size, 20);
  assert.equal(world.lost[0]?.forced, true, 'whoever listens is told');
});

test('a member that cannot save its record does not keep another one from being replaced', () => {
  const world = withHeir();
  world.input('n2', { kind: 'unsaved', why: 'the disk is full' });
  world.ask('n1', { kind: 'replaceMember', leaving: 'n3', joining: 'n4' });
  world.run(3000);
  assert.equal(world.sites.get('n4')?.acceptor.keys.size, 20);
});

test('a replacement whose newcomer was replaced in turn is not made again', () => {
  const world = withHeir();
  world.ask('n1', { kind: 'replaceMember', leaving: 'n3', joining: 'n4' });
  world.runUntil(() => world.config('n1', BUCKET)?.members.some(({ name }) => name === 'n4') === true);
  world.crash('n4');
  world.ask('n1', { kind: 'replaceMember', leaving: 'n4', joining: 'n3' });
  world.run(8000);
  world.startNode('n4');
  world.run(8000);
  assert.deepEqual(world.answers, ['no_member', 'ok']);
  assert.deepEqual(
    world.config('n1')?.members.map(({ name }) => name),
    ['n1', 'n2', 'n3'],
  );
});

for (const request of [
  { kind: 'replaceMember', leaving: 'n3', joining: 'n4' },
  { kind: 'resize', clusterSize: 4 },
] as const)
  test(`a newcomer is waited for also in a bucket that the asked node does not run: ${request.kind}`, () => {
    const world = withHeir();
    stopBucket(world, 'n1');
    world.run(1000);
    world.ask('n1', request);
    world.runUntil(() => world.answers.length !== 0);
    assert.deepEqual([world.answers, world.sites.get('n4')?.acceptor.active], [['ok'], true]);
  });

test('where members have founded another cluster in empty folders, the advice is to give them their former ones', () => {
  const world = withHeir();
  for (const name of NAMES) world.crash(name);
  for (const name of ['n2', 'n3']) world.nodes.delete(name);
  for (const name of ['n2', 'n3', 'n1']) {
    world.startNode(name);
    world.run(3000);
  }
  assert.match(JSON.stringify(world.nodes.get('n2')?.log), /another cluster.*give them the former one/);
});
