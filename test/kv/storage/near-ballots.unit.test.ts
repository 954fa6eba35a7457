/** The short encoding of ballots in the log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { makeCell } from '../../../kv/paxos/change.ts';
import { FieldReader, fieldsOf, ROUND_MAX } from '../../../kv/storage/fields.ts';
import { NearBallots } from '../../../kv/storage/near-ballots.ts';
import { RecordWriter } from '../../../kv/storage/records.ts';
import { Random } from '../../../kv/tools/testing/random.ts';

test('ballots of few and of many proposers are read as they were written', () => {
  const random = new Random(1);
  for (const proposers of [1, 3, 40]) {
    const ballots = Array.from({ length: 2000 }, () => {
      const round = random.pick([1, ROUND_MAX, 2 ** 50 + random.below(300)]);
      const proposer = 2 ** 53 - 1 - random.below(proposers);
      return random.chance(0.1) ? ZERO : { epoch: 1 + random.below(2), round, proposer };
    });
    const [writing, reading] = [new NearBallots(), new NearBallots()];
    const reader = new FieldReader(fieldsOf((writer) => ballots.forEach((b) => writing.write(writer, b))));
    assert.deepEqual(
      ballots.map(() => reading.read(reader)),
      ballots,
    );
    assert.ok(reader.isAtEnd);
  }
});

test('a new key and a value of ten bytes each take at most 55 bytes of the log, with the chosen hint', () => {
  const [records, keys] = [new RecordWriter(), 64];
  const at = (round: number) => ({ epoch: 1, round: 2 ** 50 + round, proposer: 2 ** 52 });
  for (let i = 0; i < keys; i++) {
    const [key, acceptedAt, promised] = ['k'.repeat(10), at(2 * i), at(2 * i + 1)];
    const cell = makeCell({ live: true, value: 'v'.repeat(10), bind: null }, null, acceptedAt);
    const entry = { promised, acceptedAt, cell, fast: true, chosen: false, acceptedEpoch: 1, seen: null };
    records.record(1, { kind: 'entry', key, entry: { ...entry, lowWaterBefore: { ...at(0), proposer: 0 } } });
    records.record(1, { kind: 'chosen', key, acceptedAt });
  }
  assert.ok(records.size <= 55 * keys, `${records.size / keys} bytes`);
});
