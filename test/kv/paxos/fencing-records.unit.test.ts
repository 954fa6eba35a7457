/**
 * Tests the fencing record of a key and the writes that it refuses, using the pure change functions (PROTOCOL.md,
 * 10.7).
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stepAcceptor, type Acceptor, type AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { eraseChange, isPurgeable, makeCell, putChange, type Change, type Changed } from '../../../kv/paxos/change.ts';
import { writeChange } from '../../../kv/bucket/writes.ts';
import { fenceChange, withFencing } from '../../../kv/paxos/fencing.ts';
import { observe } from '../../../kv/paxos/lifetimes.ts';
import { createChange, createCollect, createErase, createPut } from '../../../kv/paxos/operation.ts';
import { resultOf, SmallCluster } from './small-cluster.ts';
import type { Ballot, Cell, FencingRecord, Lifetime } from '../../../kv/paxos/messages.ts';

const DAY_MS = 86_400_000;
const BOUND: Lifetime = { pid: null, node: 'm', key: null, until: null };
const ballot = (r: number): Ballot => ({ epoch: 1, round: r, proposer: 1 });
const recordOf = (round: number, lock = 'lock'): FencingRecord => ({ lock, token: round });
const set = (value: unknown): Change => writeChange('any', value, 'kept');

/** Applies successive changes to the cell of one key. */
class TestKey {
  cell: Cell | null = null;
  #round = 0;

  do(change: Change, systemMs = 0): unknown {
    this.#round += 1;
    const { draft, result }: Changed = change(this.cell, ballot(this.#round));
    if (draft !== null) this.cell = makeCell(draft, this.cell, ballot(this.#round), systemMs);
    return result;
  }
}

describe('a key with a fencing record', () => {
  it('accepts a write with the same or a higher token, and refuses a lower token', () => {
    const key = new TestKey();
    assert.equal(key.do(withFencing(set(1), recordOf(5))), 'written');
    assert.equal(key.do(withFencing(set(2), recordOf(5))), 'written');
    assert.equal(key.do(withFencing(set(3), recordOf(7))), 'written');
    assert.equal(key.do(withFencing(set(4), recordOf(6))), 'fenced');
    assert.deepEqual([key.cell?.value, key.cell?.fencing], [3, recordOf(7)]);
  });

  it('accepts a write without a token, and still refuses a lower token afterward', () => {
    const key = new TestKey();
    key.do(withFencing(set(1), recordOf(5)));
    assert.equal(key.do(set(2)), 'written');
    assert.equal(key.do(withFencing(set(3), recordOf(4))), 'fenced');
    assert.deepEqual([key.cell?.value, key.cell?.fencing], [2, recordOf(5)]);
  });

  it('refuses writes under another lock, whatever the token, until that lock fences the key', () => {
    const key = new TestKey();
    key.do(withFencing(set(1), recordOf(5)));
    assert.equal(key.do(withFencing(set(2), recordOf(9, 'other'))), 'fenced');
    assert.equal(key.do(fenceChange(recordOf(3, 'other'))), 'written');
    assert.equal(key.do(withFencing(set(3), recordOf(9))), 'fenced');
    assert.equal(key.do(withFencing(set(4), recordOf(3, 'other'))), 'written');
  });

  it('keeps its value and lifetime when it is fenced, and cannot be fenced with a lower token', () => {
    const key = new TestKey();
    key.do(writeChange('any', 'kept', BOUND));
    const before = key.cell;
    assert.equal(key.do(fenceChange(recordOf(5))), 'written');
    assert.deepEqual(
      [key.cell?.value, key.cell?.bind, key.cell?.created],
      [before?.value, before?.bind, before?.created],
    );
    assert.equal(key.do(fenceChange(recordOf(4))), 'fenced');
    assert.equal(key.do(withFencing(set(1), recordOf(4))), 'fenced');
  });

  it('keeps the record for 24 hours after it is deleted or expires', () => {
    const ends: readonly ((cell: Cell) => Change)[] = [
      () => set(null),
      () => withFencing(set(null), recordOf(5)),
      (cell) => eraseChange(cell.bind?.life ?? ZERO),
    ];
    for (const end of ends) {
      const key = new TestKey();
      key.do(withFencing(writeChange('any', 1, BOUND), recordOf(5)));
      key.do(end(key.cell as Cell), 1000);
      assert.deepEqual([key.cell?.live, key.cell?.fencing, key.cell?.bind?.until], [false, recordOf(5), 1000 + DAY_MS]);
      assert.equal(isPurgeable(key.cell), false);
      assert.equal(key.do(withFencing(set(2), recordOf(4))), 'fenced');
      assert.equal(key.do(withFencing(putChange('late', null), recordOf(4))), 'fenced');
      assert.equal(key.cell?.live, false);
      key.do(eraseChange(key.cell?.bind?.life ?? ZERO), 1000 + DAY_MS);
      assert.equal(isPurgeable(key.cell), true);
      assert.equal('fencing' in (key.cell as Cell), false);
    }
  });

  it('refuses an earlier holder if it was fenced before it existed, and lets a write without a token create it', () => {
    const key = new TestKey();
    key.do(fenceChange(recordOf(5)));
    assert.equal(key.cell?.live, false);
    key.do(withFencing(putChange('late', null), recordOf(4)));
    assert.equal(key.cell?.live, false);
    assert.equal(key.do(putChange('first', null)), 'first');
    assert.deepEqual([key.cell?.bind, key.cell?.fencing], [null, recordOf(5)]);
    assert.equal(key.do(withFencing(putChange('late', null), recordOf(4))), 'first', 'the first value wins');
  });

  it('is the only kind of key whose cell has a field for the record', () => {
    const key = new TestKey();
    key.do(set(1));
    assert.equal('fencing' in (key.cell as Cell), false);
    key.do(set(null));
    assert.equal(isPurgeable(key.cell), true);
  });
});

describe('members that hold a fencing record', () => {
  it('purge the key only after the record has expired', () => {
    const cluster = new SmallCluster(3, { purges: true });
    const count = (): number => cluster.acceptors.filter(({ keys }) => keys.size > 0).length;
    const end = (life: Ballot, systemMs: number): Cell | null => {
      for (const acceptor of cluster.acceptors) observe(acceptor, 'k', life, []);
      const ended = cluster.finish(1, createErase('k', life, { systemMs }));
      assert.ok(ended.kind === 'ok');
      return ended.cell;
    };
    const put = cluster.finish(0, createPut('k', 1, BOUND, {}, recordOf(5)));
    assert.ok(put.kind === 'ok' && put.cell !== null);
    const ended = end(put.cell.created, 1000);
    assert.ok(ended?.bind?.until === 1000 + DAY_MS);
    assert.equal(cluster.finish(2, createCollect('k')).kind, 'gave_up');
    assert.equal(count(), 3);
    assert.equal(resultOf(cluster.finish(2, createChange('k', withFencing(set(2), recordOf(4))))), 'fenced');
    end(ended.bind.life, 0);
    assert.equal(count(), 0);
  });

  it('watch for the expiry of the record', () => {
    const [acceptor] = new SmallCluster(3).acceptors as [Acceptor];
    const cell = makeCell({ live: false, value: null, bind: null, fencing: recordOf(5) }, null, ballot(1), 1000);
    const effects: AcceptorEffect[] = [];
    stepAcceptor(acceptor, { kind: 'accept', epoch: 1, key: 'k', ballot: ballot(1), cell, next: null }, effects);
    assert.equal(effects.filter(({ kind }) => kind === 'watch').length, 1);
  });
});
