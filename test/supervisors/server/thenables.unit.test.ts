/**
 * Thenables that are not instances of this realm's `Promise` must be awaited too. Query builders return such values,
 * and so do the built-in modules under Jest.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { Agent, GenServer, GenStateMachine, getState, Task, Transition } from '../../../supervisors/index.ts';
import type { MachineInit, StepResult } from '../../../supervisors/index.ts';
import { createTestNode } from '../kit.ts';

const node = createTestNode();
const later = runInNewContext('async (value) => value') as <T>(value: T) => Promise<T>;

class Door extends GenStateMachine<string, null> {
  override init(): MachineInit<string, null> {
    return Transition.start('closed', null);
  }
  override handleEvent(): Promise<StepResult<string, null>> {
    return later(Transition.next('open', null));
  }
}

test('a state machine awaits a thenable from its callback', () =>
  node.run(async (self) => {
    const door = await Door.start(undefined, { self });
    GenServer.cast(door, null as never, { self });
    assert.match(JSON.stringify(await getState(door, { self })), /open/);
  }));

test('a thenable from an agent function or a via registry is awaited', () =>
  node.run(async (self) => {
    const agent = await Agent.start(() => 1, { self });
    const via = { whereis: () => later(agent), register: () => true, unregister: () => undefined };
    assert.equal(await Agent.get({ via, name: 'one' }, later, { self }), 1);
  }));

test('a stream awaits a thenable from its source', () =>
  node.run(async (self) => {
    const numbers = [7].values();
    const items = { [Symbol.asyncIterator]: () => ({ next: () => later(numbers.next()) }) };
    assert.match(JSON.stringify(await Task.asyncStream(items, (item) => item, { self }).next()), /7/);
  }));
