/** Loops that never wait for a message must still yield to timers and sockets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  Action,
  GenServer,
  GenStateMachine,
  Next,
  Registry,
  Transition,
  type CastResult,
  type EnterResult,
  type InitResult,
  type MachineInit,
  type StepResult,
} from '../../../supervisors/index.ts';
import { Exit } from '../../../runtime/index.ts';
import { createTestNode } from '../kit.ts';

const node = createTestNode();
const STEPS_MAX = 20_000;

let [steps, hadTurn] = [0, false];
/** Returns true until the event loop has had a turn since the first step, or until `STEPS_MAX` is reached. */
function shouldContinue(): boolean {
  if (steps === 0) setImmediate(() => (hadTurn = true));
  return ++steps < STEPS_MAX && !hadTurn;
}

class Batches extends GenServer<null> {
  override init(): InitResult<null> {
    return Next.ok(null, { continue: 'next' });
  }
  override handleContinue(): CastResult<null> {
    return shouldContinue() ? Next.noreply(null, { continue: 'next' }) : Next.noreply(null);
  }
}

class Driven extends GenStateMachine<string, null> {
  override init(): MachineInit<string, null> {
    return Transition.start('busy', null, [Action.stateTimeout(0, 'next')]);
  }
  override handleEvent(): StepResult<string, null> {
    return Transition.keep(null, shouldContinue() ? [Action.stateTimeout(0, 'next')] : []);
  }
}

class Entering extends GenStateMachine<string, null> {
  override init = (): MachineInit<string, null> => Transition.start('busy', null, Action.stateTimeout(Infinity, 0));
  override handleEnter = (): EnterResult<null> => (shouldContinue() ? Transition.repeatAll() : Transition.keepAll());
}

async function poll(ask: () => Promise<unknown>): Promise<void> {
  while (shouldContinue()) await ask();
}

const LOOPS: Record<string, () => Promise<unknown>> = {
  'calls to an unregistered name': () => poll(() => GenServer.call('nobody', 1).catch(() => null)),
  'calls from a process that has exited': async () => {
    const self = await node.run(async (own) => own);
    await new Promise(setImmediate);
    await poll(() => GenServer.call('nobody', 1, { self }).catch(() => null));
  },
  whereis: () => poll(() => GenServer.whereis('nobody')),
  lookups: () =>
    Registry.startLink({ name: 'polled', keys: 'unique' }).then(() => poll(() => Registry.lookup('polled', 1))),
  continuations: async () => Batches.stop(await Batches.startLink()),
  'repeated state entry, with a single init action instead of a list': async () =>
    Entering.stop(await Entering.startLink()),
  'state timeouts of 0': async () => Driven.stop(await Driven.startLink()),
};

for (const [name, loop] of Object.entries(LOOPS))
  test(`a loop yields to the event loop: ${name}`, async () => {
    await new Promise(setImmediate);
    [steps, hadTurn] = [0, false];
    await node.run(loop);
    assert.ok(steps > 0 && steps < STEPS_MAX, `the number of steps is outside the expected range: ${steps}`);
  });

test('a process that is killed while it yields does not resume', () =>
  node.run(async (self) => {
    let count = 0;
    const pid = self.spawn(async () => {
      while (++count < 100 * STEPS_MAX) await GenServer.whereis('nobody');
    });
    await new Promise((resolve) => setTimeout(resolve));
    self.exit(pid, Exit.kill);
    const before = count;
    await new Promise(setImmediate);
    assert.equal(count, before);
  }));
