/** Tests how each membership step derives the next configuration. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { forcedConfig, isForced, nextConfig, type Step } from '../../../kv/membership/config.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { configOf, member } from './fixtures.ts';

const THREE = configOf(3, 1, 2, 3);
const FOUR = configOf(4, 1, 2, 3, 4);
const FIVE = configOf(5, 1, 2, 3, 4, 5);

/** `resyncs` is true if the step makes every member do a state transfer. */
type Row = [title: string, before: ClusterConfig, step: Step, size: number, members: number[], resyncs: boolean];

const STEPS: Row[] = [
  ['filling a vacant vote', configOf(3, 1, 2), { kind: 'add', member: member(3), grows: false }, 3, [1, 2, 3], false],
  ['adding a member with a new vote', THREE, { kind: 'add', member: member(4), grows: true }, 4, [1, 2, 3, 4], false],
  ['replacing a member in its place', THREE, { kind: 'replace', id: 'id2', member: member(4) }, 3, [1, 4, 3], false],
  ['removing one of four members', FOUR, { kind: 'remove', id: 'id2' }, 3, [1, 3, 4], false],
  ['removing one of five members', FIVE, { kind: 'remove', id: 'id5' }, 4, [1, 2, 3, 4], true],
  ['removing one of three members', THREE, { kind: 'remove', id: 'id3' }, 2, [1, 2], true],
  ['adding a vacant vote that enlarges the quorum', THREE, { kind: 'resize', by: 1 }, 4, [1, 2, 3], true],
  ['adding a vacant vote that keeps the quorum', FOUR, { kind: 'resize', by: 1 }, 5, [1, 2, 3, 4], false],
  ['removing a vacant vote', configOf(4, 1, 2, 3), { kind: 'resize', by: -1 }, 3, [1, 2, 3], false],
];

for (const [title, before, step, size, members, resyncs] of STEPS) {
  test(`${title} ${resyncs ? 'requires' : 'does not require'} a state transfer of all members`, () => {
    const { prev, ...next } = nextConfig(before, step);
    const expected = { ...before, epoch: 2, size, members: members.map(member), syncEpoch: resyncs ? 2 : 1 };
    assert.deepEqual({ ...next, prev: null }, expected);
    assert.deepEqual([prev?.epoch, prev?.size, prev?.members], [1, before.size, before.members]);
  });
}

test('a configuration keeps only its predecessor, and the last destruction of each bucket', () => {
  const config = ['a', 'b', 'a'].reduce((prev, bucket) => nextConfig(prev, { kind: 'destroy', bucket }), THREE);
  assert.deepEqual(config.destroyed, [
    { bucket: 'b', epoch: 3 },
    { bucket: 'a', epoch: 4 },
  ]);
  assert.deepEqual([config.prev?.epoch, config.prev?.prev], [3, null]);
});

test('the restart of a memory cluster is a reset, but not a force reset', () => {
  const config = nextConfig(THREE, { kind: 'restart', members: THREE.members });
  assert.deepEqual([config.syncEpoch, config.resetEpoch, isForced(THREE, config)], [2, 2, false]);
});

test('a forced configuration is newer than any that the lost members decided, and its members are a quorum', () => {
  const forced = forcedConfig(FIVE, [member(1), member(2)], 0);
  assert.deepEqual([forced.size, forced.syncEpoch, forced.resetEpoch], [3, forced.epoch, forced.epoch]);
  assert.ok(forced.epoch > 100_000 && isForced(FIVE, forced));
  assert.equal(forcedConfig(FIVE, [member(1)], 0).size, 1);
});

test('independent force resets get different epochs, and a later reset is newer than both', () => {
  const [low, high] = [forcedConfig(THREE, [member(1)], 0), forcedConfig(THREE, [member(2)], 0.999)];
  assert.ok(low.epoch < high.epoch);
  assert.ok(isForced(high, forcedConfig(low, [member(1)], 0)));
});
