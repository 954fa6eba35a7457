/** The cost of an event in a state machine must not depend on the number of waiting events and timeouts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  Action,
  GenStateMachine,
  Transition,
  type AnyEvent,
  type MachineAction,
  type MachineInit,
  type StepResult,
} from '../../../supervisors/index.ts';
import { retainedHeap } from '../../kit/heap.ts';
import { createTestNode } from '../kit.ts';
import { assertLinear8x } from '../linear.ts';

const node = createTestNode();

type Result = StepResult<string, null> | Promise<StepResult<string, null>>;

interface Plan {
  readonly first: readonly MachineAction[];
  readonly on: (event: AnyEvent, state: string) => Result;
}

class Planned extends GenStateMachine<string, null, never, unknown, unknown, Plan> {
  #plan!: Plan;
  override init(plan: Plan): MachineInit<string, null> {
    this.#plan = plan;
    return Transition.start('waits', null, plan.first);
  }
  override handleEvent(event: AnyEvent, state: string): Result {
    return this.#plan.on(event, state);
  }
}

/** Runs a state machine until it has called `done` `count` times. */
function runUntil(count: number, plan: (done: () => void) => Plan): Promise<void> {
  return node.run(async () => {
    let left = count;
    let finish = (): void => undefined;
    const isFinished = new Promise<void>((resolve) => (finish = resolve));
    const machine = await Planned.startLink(plan(() => void (--left === 0 && finish())));
    await isFinished;
    await Planned.stop(machine);
    assert.equal(left, 0);
  });
}

const many = (length: number, one: (i: number) => MachineAction): MachineAction[] =>
  Array.from({ length }, (_, i) => one(i));

test('postponed events that each insert another event are handled in linear time', () =>
  assertLinear8x(4000, (count) =>
    runUntil(count, (done) => ({
      first: [...many(count, () => Action.nextEvent({ kind: 'cast', message: 'later' })), Action.internal('go')],
      on(event, state) {
        if (event.kind === 'cast')
          return Transition.keepAll([state === 'waits' ? Action.postpone() : Action.internal('step')]);
        if (state === 'works') done();
        return Transition.next('works', null);
      },
    })),
  ));

for (const timeoutMs of [0, 1]) {
  test(`timeouts of ${timeoutMs} ms fire and cancel other timeouts in linear time`, () =>
    assertLinear8x(timeoutMs === 0 ? 1000 : 4000, (count) =>
      runUntil(count, (done) => ({
        first: [
          ...many(count, (i) => Action.timeout(['long', i], 600_000)),
          ...many(count, (i) => Action.timeout(i, timeoutMs, i)),
          ...many(count, (i) => Action.timeout(['cancelled', i], timeoutMs * 600_000)),
        ],
        on(event) {
          done();
          return Transition.keepAll(
            event.kind === 'timeout' ? [Action.cancelTimeout(['cancelled', event.content])] : [],
          );
        },
      })),
    ));
}

test('a state machine that loops through an async handler does not retain its past events', async () => {
  const before = retainedHeap();
  let [left, grown] = [50_000, NaN];
  await runUntil(1, (done) => ({
    first: [Action.internal(null)],
    async on() {
      if (--left > 0) return Transition.keep(null, [Action.internal(null)]);
      grown = retainedHeap() - before;
      done();
      return Transition.keep(null);
    },
  }));
  assert.ok(grown < 3_000_000, `the heap grew by ${grown} bytes`);
});
