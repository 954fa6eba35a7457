/** Tests the limits on the work that one batch of requests can cause in an acceptor. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Replies } from '../../../../kv/bucket/acceptor/replies.ts';
import { Batches } from '../../../../kv/bucket/proposer/batches.ts';
import { HINTS_MAX, pushRequest, readRequestTerm, type RequestBatch } from '../../../../kv/bucket/wire.ts';
import { makeCell, NOTHING_HELD } from '../../../../kv/paxos/change.ts';
import type { Config, RegisterRequest } from '../../../../kv/paxos/messages.ts';
import { TermWriter } from '../../../../runtime/codec/term-writer.ts';
import { inProcess } from '../../../kit/scheduler.ts';

const ballot = { epoch: 1, round: 1, proposer: 1 };
const VALUE_BYTES = 300_000;

/** Sends one batch of `count` reads of a large value, and returns the sizes of the reply messages in bytes. */
function read(count: number): number[] {
  const writer = new TermWriter();
  for (let i = 0; i < count; i++) pushRequest(writer, { kind: 'read', epoch: 1, key: 'key', ballot });
  const batch = { epoch: 1, proposer: 1, bytes: writer.take() } as RequestBatch;
  const cell = makeCell({ live: true, value: 'x'.repeat(VALUE_BYTES), bind: null }, null, ballot);
  const replies = new Replies();
  const take = ({ epoch }: RegisterRequest): void =>
    replies.push({ ...NOTHING_HELD, kind: 'state', from: 0, epoch, ballot, clock: 1, acceptedAt: ballot, cell });
  const sizes: number[] = [];
  let rest: RequestBatch | undefined = batch;
  while (rest !== undefined) rest = replies.answer(rest, take, ({ length }) => sizes.push(length));
  return sizes;
}

test('large replies are split over several messages', () => {
  assert.deepEqual(
    read(64).map((bytes) => Math.round(bytes / VALUE_BYTES)),
    Array(32).fill(2),
  );
});

test('a batch with more requests than a proposer ever sends is rejected as malformed', () => {
  assert.throws(() => read(65), { code: 'bad_frame' });
});

const hint: RegisterRequest = { kind: 'chosen', epoch: 1, key: 'key', ballot, fast: false };

function kindsTaken(batch: RequestBatch): string[] {
  const kinds: string[] = [];
  new Replies().answer(
    batch,
    ({ kind }) => kinds.push(kind),
    () => undefined,
  );
  return kinds;
}

test('an acceptor skips hints above the limit and still handles the requests after them', () => {
  const writer = new TermWriter();
  for (let i = 0; i < 20_000; i++) pushRequest(writer, hint);
  pushRequest(writer, { kind: 'read', epoch: 1, key: 'key', ballot });
  const kinds = kindsTaken({ epoch: 1, proposer: 1, bytes: writer.take() } as RequestBatch);
  assert.deepEqual(kinds.slice(HINTS_MAX - 1), ['chosen', 'read']);
});

test('a proposer splits its hints into batches so that the acceptor skips none', (t) =>
  inProcess((self, { env }) => {
    const send = t.mock.method(self, 'send', () => undefined);
    const config: Partial<Config> = { cluster: 'c', epoch: 1, members: [{ name: 'n2@h', id: 'r2' }] };
    const batches = new Batches({ bucket: 'b', env }, self, config as Config, 1);
    for (let i = 0; i < 1000; i++) batches.add(1, hint);
    batches.flush();
    const sent = send.mock.calls.map((call) => readRequestTerm(call.arguments[1]) as RequestBatch);
    assert.equal(sent.flatMap(kindsTaken).length, 1000);
    return Promise.resolve();
  })());
