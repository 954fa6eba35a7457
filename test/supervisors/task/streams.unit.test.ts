/** Tests streams of supervised tasks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DynamicSupervisor, resume, suspend, TaskSupervisor } from '../../../supervisors/index.ts';
import { createTestNode } from '../kit.ts';

const node = createTestNode();

async function countOk(outcomes: AsyncIterable<{ readonly kind: string }>): Promise<number> {
  let count = 0;
  for await (const { kind } of outcomes) if (kind === 'ok') count += 1;
  return count;
}

test('a supervised stream succeeds when maxConcurrency equals maxChildren', () =>
  node.run(async () => {
    const supervisor = await TaskSupervisor.startLink({ maxChildren: 4 });
    const work = async (item: number): Promise<void> => {
      for (let turn = 0; turn <= item % 3; turn++) await nextTurn();
    };
    const outcomes = TaskSupervisor.asyncStream(supervisor, Array(100).keys(), work, { maxConcurrency: 4 });
    assert.equal(await countOk(outcomes), 100);
  }));

test('a supervised stream starts no item after its loop is left', () =>
  node.run(async () => {
    const supervisor = await TaskSupervisor.startLink();
    const begun: number[] = [];
    const work = (item: number): unknown => (item === 0 ? suspend(supervisor) : begun.push(item));
    for await (const _ of TaskSupervisor.asyncStream(supervisor, [0, 1], work, { maxConcurrency: 1 })) {
      await nextTurn();
      break;
    }
    await resume(supervisor);
    while ((await DynamicSupervisor.countChildren(supervisor)).active > 0) await nextTurn();
    assert.deepEqual(begun, []);
  }));
