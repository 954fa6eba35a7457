/** `erase`, `status`, `result` and `cancel` first recover the logs of the hosts that have left. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { StoreError } from '../../../kv/errors.ts';
import { Actor, actors } from '../../../kv/index.ts';
import { simulateActors } from './kit.ts';

class Subject extends Actor {}

test('a recovery that loses its lock is tried again, and does not fail the erasure', () =>
  simulateActors(Subject, {}, async ({ cluster, subjects, byRole }) => {
    const [owner, other] = await byRole();
    await other.run(() => actors('other', Subject).pid('a'));
    await cluster.advance(1000);
    cluster.crash(other);
    await owner.run(async () => {
      const registers = registersAt(currentScheduler());
      const swap = registers.swap.bind(registers);
      registers.swap = (key, ...rest) => {
        if (!key.includes('$log') || !key.includes('other')) return swap(key, ...rest);
        registers.swap = swap;
        return Promise.reject(new StoreError('lock_lost', 'not-applied', 'The lock was lost.'));
      };
      await subjects.erase('a');
      assert.equal(registers.swap, swap);
    });
  }));
