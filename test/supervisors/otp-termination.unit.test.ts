/** Rules of OTP 25 for starting and terminating that the conformance scenarios do not cover. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Exit, isDown, tuple } from '../../runtime/index.ts';
import {
  Action,
  Application,
  GenServer,
  GenStateMachine,
  getState,
  Next,
  replaceState,
  Supervisor,
  Transition,
  type InitResult,
} from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';

const node = createTestNode();

class Keeper extends GenServer<unknown, never, never, unknown, unknown> {
  override init(given: unknown): InitResult<unknown> {
    return Next.ok(given);
  }
}

test('the stop hooks are also called for a tree that has already exited', () =>
  node.run(async (self) => {
    const seen: string[] = [];
    const trees = ['a', 'b'].map((name) => ({
      name,
      children: [],
      registeredName: name,
      prepareStop: () => seen.push(`prepare ${name}`),
      stopped: () => seen.push(`stopped ${name}`),
    }));
    const application = await Application.start(trees, { exit: () => undefined, logger: false, signals: [] });
    await Supervisor.stop('b', Exit.shutdown, { self });
    assert.deepEqual((await application.ended).killed, []);
    assert.deepEqual(seen, ['prepare b', 'stopped b', 'prepare a', 'stopped a']);
  }));

test('a class that serves as a child template receives all start arguments', () =>
  node.run(async (self) => {
    const tree = await Supervisor.startLink({ strategy: 'simpleOneForOne', children: [Keeper.childSpec(0)] }, { self });
    const stateWith = async (...args: number[]): Promise<unknown> =>
      getState((await Supervisor.startDynamicChild(tree, args, { self })) ?? assert.fail(), { self });
    assert.deepEqual([await stateWith(), await stateWith(1), await stateWith(1, 2)], [0, 1, [1, 2]]);
  }));

test('a state machine may throw its init result, and terminate sees the latest state after replaceState', () =>
  node.run(async (self) => {
    let last: unknown;
    class Machine extends GenStateMachine<string, number> {
      override init(): never {
        throw Transition.start('a', 0);
      }
      override handleEvent(_event: unknown, state: string, data: number) {
        if (state === 'b') throw new Error('fails');
        return Transition.next('b', data + 1, [Action.internal(1)]);
      }
      override terminate(_reason: unknown, state: string, data: number): void {
        last = [state, data];
      }
    }
    const pid = await Machine.start(undefined, { self });
    await replaceState(pid, () => tuple('a', 10), { self });
    self.send(pid, 'go');
    await self.receive(isDown(self.monitor(pid)));
    assert.deepEqual(last, ['b', 11]);
  }));

test('a state machine that is killed while it handles an event does not enter the next state', () =>
  node.run(async (self) => {
    const entered: string[] = [];
    class Machine extends GenStateMachine<string, number> {
      override init() {
        return Transition.start('a', 0);
      }
      override async handleEvent() {
        self.exit(this.self.pid, Exit.kill);
        await nextTurn();
        return Transition.next('b', 0);
      }
      override handleEnter(_old: string, state: string) {
        entered.push(state);
        return Transition.keepAll();
      }
    }
    const pid = await Machine.start(undefined, { self });
    self.send(pid, 'go');
    await self.receive(isDown(self.monitor(pid)));
    await nextTurn();
    assert.deepEqual(entered, ['a']);
  }));
