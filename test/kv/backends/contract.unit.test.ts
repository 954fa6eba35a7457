/** The negative controls of the contract: an in-memory store passes it, and each deliberate defect fails it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { settle } from '../../../kv/tools/testing/virtual-clock.ts';
import { CONTRACT, describeContract, type WithStore } from './contract.ts';
import { DEFECTS, MemoryStore, type Defect } from './contract/memory-store.ts';

function inMemory(defect: Defect): WithStore {
  return async (check) => {
    const store = new MemoryStore(defect);
    const checked = check(store);
    checked.catch(() => undefined);
    await settle();
    await store.clockwork.run(600_000);
    await checked;
  };
}

describeContract('an in-memory store without defects', inMemory(null));

for (const [name, check] of Object.entries(CONTRACT))
  test(`"${name}" detects its defects`, async () => {
    const defects = Object.entries(DEFECTS).filter(([, starts]) => starts.some((start) => name.startsWith(start)));
    assert.notEqual(defects.length, 0, 'every check needs a negative control');
    for (const [defect] of defects)
      await assert.rejects(inMemory(defect as Defect)(check), assert.AssertionError, `a store with ${defect} passes`);
  });

test('every defect names checks that exist', () => {
  const names = Object.keys(CONTRACT);
  for (const start of Object.values(DEFECTS).flat())
    assert.equal(names.filter((name) => name.startsWith(start)).length, 1, start);
});
