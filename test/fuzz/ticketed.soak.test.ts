/**
 * What the fuzzer of the live store cannot reach, as it has no ticket: answers about membership from the very member
 * that was asked. Each part of each is wrong in each way that the wire lets through, in a cluster of its own.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SystemMessage } from '../../kv/cluster/messages/system-messages.ts';
import { hasShape } from '../../kv/cluster/messages/system-shape.ts';
import type { ClusterInput } from '../../kv/cluster/state.ts';
import { World } from '../kv/kit/cluster-world.ts';
import { allSpoilt } from './live-store.ts';

type Change = (answer: SystemMessage, number: number) => SystemMessage;

/** Three found a cluster, and a fourth takes the seat of one. Gives the answers that were sent meanwhile. */
function replaceMember(change: Change): SystemMessage[] {
  const answers: SystemMessage[] = [];
  const world = new (class extends World {
    override input(name: string, input: ClusterInput): void {
      if (input.kind !== 'message' || !['voted', 'snapshotGiven'].includes(input.message.kind))
        return super.input(name, input);
      const number = answers.push(input.message) - 1;
      super.input(name, { ...input, message: change(input.message, number) });
    }
  })({ seed: 1, tickMs: 50 });
  for (const name of ['n1', 'n2', 'n3', 'n4']) world.start(name, 'B');
  world.run(1500);
  const request = { kind: 'replaceMember', leaving: 'n3', joining: 'n4' } as const;
  world.input('n1', { kind: 'request', id: 1, request, until: Infinity });
  world.run(1500);
  for (const { disk } of world.nodes.values()) assert.deepEqual(JSON.parse(JSON.stringify(disk)), disk);
  return answers;
}

const sortOf = (answer: SystemMessage): string =>
  answer.kind === 'voted' ? `${answer.chain} ${answer.epoch > 0} ${answer.reply.kind}` : answer.kind;

test('no wrong part of an answer fails a step of the cluster, or its record', () => {
  const answers = replaceMember((answer) => answer);
  const sorts = answers.map(sortOf);
  assert.ok(
    ['$c true promise', 'B true accepted', 'snapshotGiven'].every((sort) => sorts.includes(sort)),
    sorts.join(),
  );
  for (const [number, answer] of answers.entries()) {
    if (sorts.indexOf(sortOf(answer)) < number) continue;
    const spoilt = allSpoilt(answer).filter((one) => hasShape(answer.kind, { ...(one as object), ticket: 't' }));
    const arriving = (spoilt as SystemMessage[]).filter(({ kind }) => kind === answer.kind);
    assert.notDeepEqual(arriving, []);
    for (const one of arriving) replaceMember((real, at) => (at === number ? one : real));
  }
});

test('control: an answer that the wire would refuse does fail it', () => {
  const hollow: Change = (answer) => ({ ...answer, reply: null }) as unknown as SystemMessage;
  assert.throws(() => replaceMember(hollow), TypeError);
});
