/** The bytes inside of the store's messages count into what a message may cost, as terms do. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readSnapshot } from '../../kv/bucket/acceptor/snapshots.ts';
import { beatenTerm, readBeaten } from '../../kv/bucket/beats.ts';
import { PROTOCOL_VERSION } from '../../kv/cluster/messages/system-messages.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import { atom, tuple } from '../../runtime/index.ts';

test('a list of millions is refused before it is made', () => {
  const read = (count: number): unknown => {
    const lives = Array.from({ length: count }, () => ZERO);
    return readBeaten(beatenTerm({ ticket: 1, place: 0, epoch: 1, number: 1, count, lives }));
  };
  assert.ok(read(1000));
  assert.throws(() => read(3_000_000), { code: 'bad_frame' });
});

test('so is a page with more entries than any member sends', () => {
  const read = (count: number): unknown => {
    const from = { name: 'n1@h', id: 'r1', boot: 1 };
    const head = { from, epoch: 1, clock: 0, page: 1, last: true, copy: 0, size: count, count };
    return readSnapshot(tuple(PROTOCOL_VERSION, atom('snapshot'), head, new Uint8Array(1 + 4 * count)), 0);
  };
  assert.ok(read(500));
  assert.throws(() => read(501), { code: 'bad_frame', message: /too many entries/ });
});
