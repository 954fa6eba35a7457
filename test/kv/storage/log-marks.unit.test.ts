/** Tests the comparison of a member's log with the marks that other nodes remember. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasStartedBehind, isOwnLogBehind, mergeMarks, type LogMark } from '../../../kv/storage/log-marks.ts';

const MARK: LogMark = { id: 'a', run: 'first', generation: 2, changes: 10 };

test('a run is behind if it began below the mark of another run, however far it has come since', () => {
  const isBehind = (generation: number, found: number, id = 'a'): boolean =>
    hasStartedBehind({ id, run: 'second', generation, found, changes: 99 }, [MARK]);
  assert.deepEqual([isBehind(2, 9), isBehind(1, 50)], [true, true]);
  assert.deepEqual([isBehind(2, 10), isBehind(3, 0), isBehind(2, 0, 'b')], [false, false, false]);
});

test('only the member itself can tell that its own run has gone back, because a peer may hold an older report', () => {
  const resumed = { ...MARK, found: 0, changes: 9 };
  assert.deepEqual([hasStartedBehind(resumed, [MARK]), isOwnLogBehind(resumed, [MARK])], [false, true]);
  assert.equal(isOwnLogBehind({ ...resumed, changes: 10 }, [MARK]), false);
});

test('a mark never decreases', () => {
  const [known, later] = [[MARK], { ...MARK, generation: 3, changes: 0 }];
  assert.equal(mergeMarks(known, [{ ...MARK, changes: 9 }, MARK]), known);
  assert.deepEqual(mergeMarks(known, [later, MARK]), [later]);
});
