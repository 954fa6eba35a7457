/** Steps of a bucket that wait for members that are away, also between Prepare and Accept; and those that must not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BACK_SOON_MS } from '../../../kv/cluster/bucket-plan.ts';
import { BUCKET, MemberWorld } from '../kit/member-world.ts';

const MEMBERS = ['n1', 'n2', 'n3', 'n4', 'n5'];

const hasSeat = (world: MemberWorld, name: string, chain?: string): boolean =>
  world.config('n2', chain)?.members.some((member) => member.name === name) === true;

/** The heir of n3 is gone before it had a seat in the bucket, and n1 has just begun to vacate that of n3. */
function vacating(): MemberWorld {
  const world = new MemberWorld({ seed: 1, clusterSize: 5, isOrdered: true });
  for (const name of MEMBERS) world.startNode(name);
  world.run(5000);
  world.start('n6');
  world.ask('n2', { kind: 'replaceMember', leaving: 'n3', joining: 'n6' });
  world.runUntil(() => hasSeat(world, 'n6'));
  world.crash('n6');
  world.runUntil(() => world.nodes.get('n1')?.state?.rounds.has(BUCKET) === true);
  return world;
}

test('a replaced member whose heir is gone gives up its seat', () => {
  const world = vacating();
  world.run(500);
  assert.equal(hasSeat(world, 'n3', BUCKET), false);
});

const LOSSES: Readonly<Record<string, (world: MemberWorld) => void>> = {
  'another member crashes': (world) => world.crash('n4'),
  'the proposer stops': (world) => world.ask('n1', { kind: 'leave', bucket: null }),
};

for (const [loss, suffer] of Object.entries(LOSSES))
  test(`it keeps it for a while when ${loss} during that round`, () => {
    const world = vacating();
    suffer(world);
    world.run(BACK_SOON_MS / 2);
    assert.equal(hasSeat(world, 'n3', BUCKET), true);
    world.run(BACK_SOON_MS * 2);
    assert.equal(hasSeat(world, 'n3', BUCKET), hasSeat(world, 'n3'), 'the bucket follows the cluster in the end');
  });

test('two that stop do not wait for each other, when the heir of one does not run the bucket', () => {
  const world = new MemberWorld({ seed: 1, isOrdered: true });
  for (const name of MEMBERS.slice(0, 3)) world.startNode(name);
  world.start('n4');
  world.run(5000);
  for (const name of ['n2', 'n3']) {
    world.ask(name, { kind: 'leave', bucket: null });
    world.run(40);
  }
  world.runUntil(() => world.config('n1', BUCKET)?.mergeSize === 1);
});

/** The cluster has just given up the seat of n4, which is dead; the bucket has not. */
function shrinking(spares: readonly string[] = []): MemberWorld {
  const world = new MemberWorld({ seed: 1, clusterSize: 4, isOrdered: true });
  for (const name of MEMBERS.slice(0, 4)) world.startNode(name);
  world.run(5000);
  for (const name of spares) world.startNode(name);
  world.run(1000);
  world.crash('n4');
  world.ask('n1', { kind: 'resize', clusterSize: 3 });
  world.runUntil(() => !hasSeat(world, 'n4'));
  return world;
}

test('two that stop beside a dead member shrink the bucket, and hand it to the one that stays', () => {
  const world = shrinking();
  for (const name of ['n2', 'n3']) world.ask(name, { kind: 'leave', bucket: null });
  world.runUntil(() => world.config('n1', BUCKET)?.mergeSize === 1, 2000);
});

test('the others shrink it for one that stops and has no seat in the cluster any more', () => {
  const world = shrinking(['n5']);
  world.ask('n3', { kind: 'leave', bucket: null });
  world.runUntil(() => hasSeat(world, 'n5'));
  world.crash('n1');
  world.runUntil(() => hasSeat(world, 'n5', BUCKET), 3000);
});

test('two that hold all do not wait with a third seat for one of them that stops', () => {
  const world = new MemberWorld({ seed: 1, clusterSize: 2, isOrdered: true });
  for (const name of ['n1', 'n2']) world.startNode(name);
  world.run(5000);
  world.start('n3');
  world.run(1000);
  world.ask('n1', { kind: 'resize', clusterSize: 3 });
  world.runUntil(() => hasSeat(world, 'n3'));
  world.ask('n2', { kind: 'leave', bucket: null });
  world.runUntil(() => world.config('n1', BUCKET)?.seats === 3, 2000);
});

test('a shrink does not wait for the promise of a member that cannot save', () => {
  const world = shrinking();
  // only who has merged after the cluster's step is asked at all
  const votes = (name: string): boolean =>
    world.config(name)?.seats === 3 && world.nodes.get(name)?.disk?.active === true;
  world.runUntil(() => MEMBERS.slice(0, 3).every(votes));
  world.input('n3', { kind: 'unsaved', why: 'its disk is full' });
  world.ask('n2', { kind: 'leave', bucket: null });
  world.runUntil(() => world.config('n1', BUCKET)?.seats === 3, BACK_SOON_MS / 4);
});
