/** Why all members merge after a shrink (PROTOCOL.md, 7.6). Random runs come upon this too seldom. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemberWorld, type LeftOut } from '../kit/member-world.ts';

const NAMES = ['n1', 'n2', 'n3', 'n4', 'n5'];
const SEEDS = [1, 2, 3];

/** Three of five have a value, and two of these go. */
function violationsOf(seed: number, leftOut: LeftOut | null): readonly string[] {
  const world = new MemberWorld({ seed, clusterSize: 5, founders: () => NAMES }, leftOut);
  for (const name of NAMES) world.startNode(name);
  world.run(6000);
  for (const name of ['n1', 'n2']) world.cut('n5', name, true);
  world.write('n5');
  world.run(200);
  assert.equal(world.acknowledged.size, 1);
  for (const clusterSize of [4, 3]) {
    world.crash(`n${clusterSize + 1}`);
    world.ask('n1', { kind: 'resize', clusterSize });
    world.run(3000);
  }
  assert.deepEqual(world.answers, ['ok', 'ok']);
  world.check();
  return world.violations;
}

test('a value outlives two shrinks that take most of its holders', () => {
  for (const seed of SEEDS) assert.deepEqual(violationsOf(seed, null), [], `seed ${seed}`);
});

test('negative control: without merge of all an acknowledged value is lost', () => {
  for (const seed of SEEDS) assert.match(violationsOf(seed, 'merge of all').join(), /k1 .* is lost/, `seed ${seed}`);
});
