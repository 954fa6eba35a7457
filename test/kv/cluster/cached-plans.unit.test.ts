/** Plans and status that are taken from before are what they would be if they were worked out now. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plansFor } from '../../../kv/cluster/plan.ts';
import { copyState, type ClusterInput } from '../../../kv/cluster/state.ts';
import { statusOf } from '../../../kv/membership/status.ts';
import type { NodeName } from '../../../kv/paxos/messages.ts';
import { World } from '../kit/cluster-world.ts';

const BUCKET = 'PaxosKV';

class SuspiciousWorld extends World {
  readonly seen = new Set<string>();

  override input(name: NodeName, input: ClusterInput): void {
    super.input(name, input);
    const state = this.nodes.get(name)?.state;
    if (state == null) return;
    const afresh = copyState(state);
    assert.deepEqual(statusOf(state), statusOf(afresh), `status after ${input.kind}`);
    assert.deepEqual(plansFor(state), plansFor(afresh), `plans after ${input.kind}`);
    this.seen.add(JSON.stringify(statusOf(state).waits));
  }
}

test('what is remembered of a state is never old, whatever happens to the state', () => {
  const world = new SuspiciousWorld({ seed: 5, lossRate: 0.02 });
  for (const name of ['n1', 'n2', 'n3', 'n4']) world.start(name, BUCKET);
  world.run(3000);
  world.crash('n3');
  world.run(500);
  world.input('n1', { kind: 'unreachable', reasons: new Map([['n3', 'bad_cookie']]) });
  world.input('n1', { kind: 'unsaved', why: 'the disk is full' });
  world.run(500);
  world.input('n1', { kind: 'unsaved', why: null });
  world.start('n3', BUCKET);
  world.run(2000);
  const resize = { kind: 'resize', clusterSize: 4 } as const;
  world.input('n2', { kind: 'request', id: 1, request: resize, until: world.now + 5000 });
  world.run(2000);
  assert.equal(world.config('n4')?.seats, 4);
  world.cut('n1', 'n2', true);
  world.input('n4', { kind: 'request', id: 2, request: { kind: 'leave', bucket: null }, until: world.now + 1000 });
  world.run(2000);
  world.cut('n1', 'n2', false);
  world.run(2000);
  assert.ok(world.seen.size > 10, `only ${world.seen.size} different waits`);
});
