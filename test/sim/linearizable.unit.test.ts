/** Feeds handwritten histories to the linearizability checker, to show that it detects violations. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isLinearizable, type HistoryOperation, type Value } from './linearizable.ts';

describe('the linearizability checker', () => {
  const operation = (
    id: number,
    kind: HistoryOperation['kind'],
    calledAt: number,
    answeredAt: number,
    result: Value | undefined,
    target = -1,
  ): HistoryOperation => ({ id, kind, target, calledAt, answeredAt, result });

  it('accepts overlapping operations that have a valid order', () => {
    const history = [operation(1, 'put', 1, 6, [1]), operation(2, 'put', 2, 5, [1]), operation(3, 'read', 3, 4, null)];
    assert.equal(isLinearizable(history), true);
  });

  it('lets an erase take effect after a put that began later', () => {
    const history = [
      operation(-1, 'erase', 1, 6, null, 1),
      operation(1, 'put', 2, 3, [1]),
      operation(2, 'read', 4, 5, null),
    ];
    assert.equal(isLinearizable(history), true);
    assert.equal(isLinearizable(history.slice(1)), false);
  });

  it('rejects a stale read', () => {
    const history = [operation(1, 'put', 1, 2, [1]), operation(2, 'read', 3, 4, null)];
    assert.equal(isLinearizable(history), false);
  });

  it('rejects a change that was applied twice, and a put that appears in two incarnations', () => {
    assert.equal(isLinearizable([operation(1, 'change', 1, 2, [1, 1])]), false);
    const history = [
      operation(1, 'put', 1, Infinity, undefined),
      operation(2, 'read', 2, 3, [1]),
      operation(-1, 'erase', 4, Infinity, undefined, 1),
      operation(3, 'read', 5, 6, null),
      operation(4, 'read', 7, 8, [1]),
    ];
    assert.equal(isLinearizable(history), false);
    assert.equal(isLinearizable(history.slice(0, 4)), true);
  });

  it('lets an operation without a result take effect late or never', () => {
    const lost = operation(1, 'put', 1, Infinity, undefined);
    assert.equal(isLinearizable([lost, operation(2, 'read', 2, 3, null)]), true);
    const late = [lost, operation(2, 'read', 2, 3, null), operation(3, 'read', 4, 5, [1])];
    assert.equal(isLinearizable(late), true);
  });
});
