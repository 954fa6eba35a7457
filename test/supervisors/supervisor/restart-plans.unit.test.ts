/** Tests the pure functions that decide which children a supervisor stops and restarts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import type { AutoShutdown, Restart } from '../../../supervisors/start/child-spec.ts';
import {
  planExit,
  planOneForAll,
  planOneForOne,
  planRestForOne,
  type PlannedChild,
  type RestartPlan,
} from '../../../supervisors/supervisor/plan.ts';
import { RestartWindow } from '../../../supervisors/supervisor/restart-intensity.ts';

interface Named extends PlannedChild {
  readonly id: string;
}

/** Parses a list of children: `a` is permanent, `a~` temporary, `a?` transient, `a-` not running, `a!` significant. */
function parse(text: string): Named[] {
  return text.split(' ').map((word) => ({
    id: word.charAt(0),
    restart: word.includes('~') ? 'temporary' : word.includes('?') ? 'transient' : 'permanent',
    significant: word.includes('!'),
    active: !word.includes('-'),
  }));
}

function show(plan: RestartPlan<Named>): string {
  const ids = (list: readonly Named[]): string => list.map((child) => child.id).join('');
  return `${ids(plan.stop)}/${ids(plan.start)}`;
}

const strategies = { planOneForOne, planOneForAll, planRestForOne };

const table: [keyof typeof strategies, string, string, string][] = [
  ['planOneForOne', 'a b c', 'b', '/b'],
  ['planOneForAll', 'a b c', 'b', 'ca/abc'],
  ['planOneForAll', 'a b c', 'a', 'cb/abc'],
  ['planOneForAll', 'a b~ c d', 'c', 'dba/acd'],
  ['planOneForAll', 'a b?- c', 'c', 'a/abc'],
  ['planRestForOne', 'a b c d', 'b', 'dc/bcd'],
  ['planRestForOne', 'a b c', 'c', '/c'],
  ['planRestForOne', 'a b c', 'a', 'cb/abc'],
  ['planRestForOne', 'a b~ c~ d-', 'a', 'cb/ad'],
];

for (const [strategy, before, failed, expected] of table) {
  test(`when ${failed} exits among "${before}", ${strategy} plans to stop/start "${expected}"`, () => {
    const children = parse(before);
    const child = children.find((one) => one.id === failed);
    assert.ok(child !== undefined);
    assert.equal(show(strategies[strategy](children, child)), expected);
  });
}

const shutdownWith = tuple(atom('shutdown'), 'x');
const exits: [Restart, unknown, string][] = [
  ['permanent', Exit.normal, 'restart'],
  ['permanent', Exit.killed, 'restart'],
  ['transient', Exit.normal, 'keep'],
  ['transient', Exit.shutdown, 'keep'],
  ['transient', shutdownWith, 'keep'],
  ['transient', Exit.killed, 'restart'],
  ['transient', tuple(atom('shutdown'), 'x', 'y'), 'restart'],
  ['temporary', Exit.killed, 'forget'],
  ['temporary', Exit.normal, 'forget'],
];

for (const [restart, reason, fate] of exits) {
  test(`the plan for a ${restart} child that exits with ${String(reason)} is "${fate}"`, () => {
    const child = { restart, significant: false, active: true };
    assert.deepEqual(planExit(child, reason, 'anySignificant', true), { child: fate, shutdown: false });
  });
}

const automatic: [AutoShutdown, string, string, unknown, boolean][] = [
  ['never', 'a?! b?!', 'a', Exit.normal, false],
  ['anySignificant', 'a?! b?!', 'a', Exit.normal, true],
  ['anySignificant', 'a?! b?!', 'a', Exit.killed, false],
  ['anySignificant', 'a~! b?!', 'a', Exit.killed, true],
  ['anySignificant', 'a?! b?', 'b', Exit.normal, false],
  ['allSignificant', 'a?! b?!', 'a', Exit.normal, false],
  ['allSignificant', 'a?! b?!- c', 'a', Exit.normal, true],
];

for (const [autoShutdown, before, ended, reason, shutdown] of automatic) {
  test(`when ${ended} exits with ${String(reason)} among "${before}", autoShutdown ${autoShutdown} yields ${shutdown}`, () => {
    const children = parse(before);
    const child = children.find((one) => one.id === ended);
    assert.ok(child !== undefined);
    const isLast = children.filter((one) => one.significant && one.active).length === 1;
    assert.equal(planExit(child, reason, autoShutdown, isLast).shutdown, shutdown);
  });
}

test('restarts up to the intensity are allowed, and one more within the period exceeds it', () => {
  const window = new RestartWindow(2, 5000);
  const exceeded = [0, 10, 20, 5000, 5010, 5011].map((nowMs) => window.add(nowMs));
  assert.deepEqual(exceeded, [false, false, true, true, true, true]);
  const second = (nowMs: number): boolean => {
    const one = new RestartWindow(1, 5000);
    one.add(0);
    return one.add(nowMs);
  };
  assert.deepEqual([second(5000), second(5001)], [true, false]);
  assert.equal(new RestartWindow(0, 1).add(0), true);
});

test('the restart window stores only the timestamps that it needs', () => {
  const window = new RestartWindow(3, 1000);
  for (let nowMs = 0; nowMs < 100; nowMs++) window.add(nowMs);
  assert.equal(window.size, 4);
  window.add(10_000);
  assert.equal(window.size, 1);
});
