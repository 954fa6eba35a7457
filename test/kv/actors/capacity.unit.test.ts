/** The admission of actors when those in memory are busy and cannot leave. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Capacity, type Resident } from '../../../kv/actors/capacity.ts';
import type { Env } from '../../../runtime/index.ts';

test('a stall opens the reserve, and what does not fit into it is refused', () => {
  const timers: (() => void)[] = [];
  const setTimer: Env['setTimer'] = (_ms, fire) => (timers.push(fire), { cancel: () => undefined });
  // The limit is 10 MB, and the reserve ends at 18 MB. Each actor counts as 4 MB.
  const capacity = new Capacity({ setTimer } as Env, 40e6);
  const events: string[] = [];
  const loading: Resident[] = [];
  const finishLoads = (): void => {
    for (let actor; (actor = loading.shift()) !== undefined;) {
      capacity.onLoaded(actor, actor);
      capacity.onUsed(actor, 0, 2e6);
    }
  };
  const call = (name: string, isNested = false): void => {
    const actor = { isPinned: false, retire: () => undefined };
    const activate = (): Resident => (events.push(name), loading.push(actor), actor);
    capacity.admit({ activate, refuse: () => events.push(`not ${name}`) }, isNested);
    finishLoads();
  };
  for (const name of 'abcde') call(name);
  call('nested', true);
  assert.deepEqual(events, ['a', 'b', 'c', 'nested']);
  for (const fire of timers) fire();
  finishLoads();
  assert.deepEqual(events.slice(4), ['d', 'not e']);
});

test('an actor with a running task is passed over by evictions until the task has ended', () => {
  const capacity = new Capacity({ setTimer: () => ({ cancel: () => undefined }) } as unknown as Env, 40e6);
  const retired: string[] = [];
  const use = (name: string, isPinned = false) => {
    const retire = () => {
      retired.push(name);
      capacity.onEnded(actor);
    };
    const actor = { isPinned, retire };
    capacity.admit({ activate: () => actor, refuse: () => assert.fail(name) }, false);
    capacity.onLoaded(actor, actor);
    capacity.onUsed(actor, 0, 2e6);
    return actor;
  };
  const working = use('working', true);
  for (const name of 'abc') use(name);
  assert.deepEqual(retired, ['a', 'b']);
  working.isPinned = false;
  capacity.onUsed(working, 0, 2e6);
  for (const name of 'de') use(name);
  assert.deepEqual(retired, ['a', 'b', 'c', 'working']);
});
