/** Tests the wire format of requests and replies, and the rejection of malformed messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  pushReply,
  pushRequest,
  readReplies,
  readReplyTerm,
  readRequests,
  readRequestTerm,
  replyTerm,
  requestTerm,
} from '../../../kv/bucket/wire.ts';
import { nextConfig } from '../../../kv/membership/config.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import type { Ballot, Cell, Config, RegisterReply, RegisterRequest } from '../../../kv/paxos/messages.ts';
import { fieldsOf, ROUND_MAX } from '../../../kv/storage/fields.ts';
import type { TermWriter } from '../../../runtime/codec/term-writer.ts';
import { decodeTerm, encodeTerm } from '../../../runtime/codec/terms.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { isAtom, nameAtom } from '../../../runtime/term/atom.ts';
import { isPid, Pid } from '../../../runtime/term/pid.ts';
import { isTuple, tuple } from '../../../runtime/term/tuple.ts';
import { configOf } from '../paxos/small-cluster.ts';

const P = 2 ** 52 + 12_345;
const pid = new Pid(nameAtom('n1@127.0.0.1'), 7, 0, 9);
const b: Ballot = { epoch: 3, round: 41, proposer: P };
const older: Ballot = { epoch: 2, round: 7, proposer: 5 };
const lifetime = {
  pid,
  node: 'n2@127.0.0.1',
  key: { key: 'M\0\0\0\u0002\b\u00ff\0', created: older },
  until: 1_700_000_000_000,
};
const bind = { ...lifetime, life: b };
const stored = 'h\u0002a\u0001m\0\0\0\u0001\u00ff';
const fresh: Cell = { live: true, once: true, value: stored, created: b, bind, history: [], historyCut: ZERO };
const changed: Cell = {
  live: false,
  once: false,
  value: stored,
  created: ZERO,
  bind: null,
  history: [b, older],
  historyCut: { epoch: 1, round: 1, proposer: 1 },
};

const fencing = { lock: 'm\0\0\0\u0001k', token: 2 ** 51 };

const requests: RegisterRequest[] = [
  { kind: 'prepare', epoch: 3, key: 'plain', ballot: b, fast: null },
  { kind: 'prepare', epoch: 3, key: 'k\u0083m\u0000\u00ff', ballot: b, fast: fresh },
  { kind: 'prepare', epoch: 3, key: 'unbound', ballot: b, fast: { ...fresh, bind: null } },
  { kind: 'prepare', epoch: 3, key: 'change', ballot: { ...b, round: 42 }, fast: { ...fresh, once: false } },
  { kind: 'prepare', epoch: 3, key: 'both', ballot: { ...b, round: 42 }, fast: { ...fresh, history: [b, b] } },
  { kind: 'accept', epoch: 3, key: 'a', ballot: b, cell: changed, next: { ...b, round: 42 } },
  { kind: 'accept', epoch: 3, key: 'a', ballot: b, cell: fresh, next: null },
  { kind: 'prepare', epoch: 3, key: 'guarded', ballot: b, fast: { ...fresh, fencing } },
  { kind: 'accept', epoch: 3, key: 'guarded', ballot: b, cell: { ...changed, bind, fencing }, next: null },
  { kind: 'read', epoch: 3, key: 'r', ballot: b },
  { kind: 'chosen', epoch: 3, key: 'c', ballot: b, fast: true },
  { kind: 'purge', epoch: 3, key: 'f', ballot: b, lowWater: { epoch: 3, round: 42, proposer: 0 } },
  { kind: 'purge', epoch: 3, key: 'next', ballot: b, lowWater: { epoch: 3, round: 300, proposer: 0 } },
];

const holding = { acceptedAt: older, fast: true, cell: fresh, chosen: true, acceptedEpoch: 0, lowWaterBefore: older };
const seen = older;
const answer = { from: 2, epoch: 3, ballot: b, clock: 99 };
const config: Config = nextConfig(configOf(3), { kind: 'destroy', bucket: 'old' });
const replies: RegisterReply[] = [
  { kind: 'promise', ...answer, ...holding, seen },
  { kind: 'taken', ...answer },
  {
    kind: 'promise',
    ...answer,
    ...holding,
    seen: null,
    cell: null,
    acceptedAt: ZERO,
    fast: false,
    chosen: false,
    acceptedEpoch: 0,
  },
  { kind: 'accepted', ...answer },
  { kind: 'nack', ...answer, promised: older, lowWater: ZERO },
  { kind: 'state', ...answer, ...holding },
  { kind: 'oldEpoch', ...answer, config },
  { kind: 'behind', ...answer },
  { kind: 'inactive', ...answer },
];

/** Returns a copy of the written bytes, so that corrupting one message does not affect the others. */
function bytesOf(write: (writer: TermWriter) => void): Uint8Array {
  return new Uint8Array(fieldsOf(write));
}

/** Returns the term as another node would receive it. */
function roundTrip(term: unknown): unknown {
  return decodeTerm(encodeTerm(term));
}

test('a batch of requests survives encoding and decoding', () => {
  const bytes = bytesOf((writer) => requests.forEach((request) => pushRequest(writer, request)));
  const batch = readRequestTerm(roundTrip(requestTerm(pid, { recipientId: 7, nonce: P }, 3, P, bytes)));
  assert.ok(batch !== null && batch.from.equals(pid));
  const arrived: RegisterRequest[] = [];
  readRequests(batch, (request) => arrived.push(request));
  assert.equal(arrived.length, requests.length);
  for (const [i, request] of requests.entries()) assert.deepEqual(arrived[i], request);
});

test('a batch of replies survives encoding and decoding', () => {
  const bytes = bytesOf((writer) => replies.forEach((reply) => pushReply(writer, reply)));
  const batch = readReplyTerm(roundTrip(replyTerm(P, 2, 3, 99, bytes)));
  assert.ok(batch);
  const arrived: RegisterReply[] = [];
  readReplies(batch, new Map([[b.round, { ballot: b }]]), (reply) => arrived.push(reply));
  assert.deepEqual(arrived, replies);
});

test('the reply to an accepted fast cell takes two bytes', () => {
  const bytes = bytesOf((writer) => pushReply(writer, { kind: 'taken', ...answer }));
  assert.equal(bytes.length, 2);
});

test('votes for finished rounds are dropped, but replies about epochs are kept', () => {
  const late: RegisterReply = { kind: 'accepted', ...answer, ballot: { ...b, round: 50 } };
  const bytes = bytesOf((writer) => [...replies, late].forEach((reply) => pushReply(writer, reply)));
  const batch = readReplyTerm(roundTrip(replyTerm(P, 2, 3, 99, bytes)));
  assert.ok(batch);
  const arrived: RegisterReply[] = [];
  readReplies(batch, new Map([[50, { ballot: { ...b, round: 50 } }]]), (reply) => arrived.push(reply));
  assert.deepEqual(
    arrived.map(({ kind, ballot: { round: r } }) => [kind, r]),
    [
      ['oldEpoch', 41],
      ['behind', 41],
      ['accepted', 50],
    ],
  );
});

/** A message with one request or reply, and the function that decodes it. */
interface Message {
  readonly name: string;
  readonly term: unknown;
  read(term: unknown): unknown;
}

const question = new Map([[b.round, { ballot: b }]]);

function readOneRequest(term: unknown): unknown {
  const batch = readRequestTerm(term);
  const arrived: unknown[] = [];
  if (batch !== null) readRequests(batch, (request) => arrived.push(request));
  return arrived[0] ?? null;
}

function readOneReply(term: unknown, asked = question): unknown {
  const batch = readReplyTerm(term);
  const arrived: unknown[] = [];
  if (batch !== null) readReplies(batch, asked, (reply) => arrived.push(reply));
  return arrived[0] ?? null;
}

function replyMessage(reply: RegisterReply): Message {
  const bytes = bytesOf((to) => pushReply(to, reply));
  return { name: reply.kind, term: replyTerm(P, 2, 3, reply.clock, bytes), read: readOneReply };
}

function requestMessage(request: RegisterRequest): Message {
  const bytes = bytesOf((to) => pushRequest(to, request));
  return {
    name: request.kind,
    term: requestTerm(pid, { recipientId: 7, nonce: P }, 3, P, bytes),
    read: readOneRequest,
  };
}

const messages = [...requests.map(requestMessage), ...replies.map(replyMessage)];

/**
 * Yields every copy of `term` in which one part is replaced, truncated or extended, together with the path of that
 * part. Lists of objects are not truncated, because a shorter list is valid.
 */
function* corruptions(term: unknown, path = ''): Generator<readonly [unknown, string]> {
  if (term instanceof Uint8Array) {
    for (let end = 1; end < term.length; end++) yield [term.slice(0, end), `${path} cut at ${end}`];
    yield [new Uint8Array([...term, 0]), `${path} with more`];
  }
  if (typeof term !== 'object' || term === null || isAtom(term) || isPid(term) || term instanceof Uint8Array) return;
  const parts = Object.entries(term as Readonly<Record<string, unknown>>);
  const rebuild = (index: number, value: unknown): unknown => {
    const copy = parts.map(([name, old], i): [string, unknown] => [name, i === index ? value : old]);
    if (!Array.isArray(term)) return Object.fromEntries(copy);
    const list = copy.map(([, old]) => old);
    return isTuple(term) ? tuple(...list) : list;
  };
  for (const [i, [name, part]] of parts.entries()) {
    const at = `${path}/${name}`;
    yield [rebuild(i, nameAtom('corrupted')), at];
    if (typeof part === 'number') yield [rebuild(i, -1.5), `${at} below zero`];
    for (const [inner, place] of corruptions(part, at)) yield [rebuild(i, inner), place];
  }
  const isListOfThings = parts.every(([, part]) => typeof part === 'object' && part !== null);
  if (!Array.isArray(term)) yield [{ ...term, more: 1 }, `${path} with more`];
  else if (!isTuple(term as unknown) && !isListOfThings) yield [term.slice(0, -1), `${path} cut`];
}

test('a message is rejected if any part of it is corrupted, truncated or extended', () => {
  let refused = 0;
  for (const { name, term, read } of messages) {
    assert.notEqual(read(term), null, name);
    for (const [corrupted, path] of corruptions(term)) {
      let came: unknown = null;
      try {
        came = read(corrupted);
      } catch (error) {
        assert.ok(hasCode(error, 'bad_frame'), String(error));
      }
      assert.equal(came, null, `${name} was accepted although ${path} was corrupted`);
      refused += 1;
    }
  }
  assert.ok(refused > 500, String(refused));
});

/** Returns one message for each field that can contain a round. */
function messagesWith(round: number): Message[] {
  const high: Ballot = { epoch: 3, round, proposer: P };
  const readLate = (term: unknown): unknown => readOneReply(term, new Map([[round, { ballot: high }]]));
  const inCell = (cell: Cell): Message =>
    requestMessage({ kind: 'accept', epoch: 3, key: 'a', ballot: b, cell, next: null });
  return [
    requestMessage({ kind: 'read', epoch: 3, key: 'a', ballot: high }),
    requestMessage({ kind: 'accept', epoch: 3, key: 'a', ballot: b, cell: fresh, next: high }),
    inCell({ ...changed, created: high }),
    inCell({ ...changed, historyCut: high }),
    inCell({ ...changed, history: [b, high] }),
    inCell({ ...changed, bind: { ...bind, key: { key: 'k', created: high } } }),
    { ...replyMessage({ kind: 'accepted', ...answer, ballot: high }), read: readLate },
    replyMessage({ kind: 'accepted', ...answer, clock: round }),
    replyMessage({ kind: 'nack', ...answer, promised: high, lowWater: ZERO }),
    replyMessage({ kind: 'nack', ...answer, promised: older, lowWater: high }),
    replyMessage({ kind: 'state', ...answer, ...holding, acceptedAt: high }),
    replyMessage({ kind: 'state', ...answer, ...holding, lowWaterBefore: high }),
  ];
}

test('a round above the maximum is rejected in every field', () => {
  for (const { name, term, read } of messagesWith(ROUND_MAX)) assert.notEqual(read(term), null, name);
  for (const { name, term, read } of messagesWith(ROUND_MAX + 1))
    assert.throws(() => read(term), { code: 'bad_frame' }, name);
});

test('a message of another version is refused, and unrelated messages are not read as batches', () => {
  const isBad = (error: unknown): boolean => hasCode(error, 'bad_frame') && String(error).includes('version 1');
  for (const { term, read } of messages) {
    const fields = (term as readonly unknown[]).slice(1);
    assert.throws(() => read(tuple(1, ...fields)), isBad);
  }
  assert.equal(readRequestTerm('hello'), null);
  assert.equal(readReplyTerm(requestTerm(pid, { recipientId: 7, nonce: P }, 3, P, new Uint8Array())), null);
});

test('a cell in a reply is validated like a cell in a request', () => {
  const cell = { ...fresh, fencing: { ...fencing, lock: 'no key' } };
  for (const kind of ['promise', 'state'] as const) {
    const { term } = replyMessage({ kind, ...answer, ...holding, cell, seen });
    assert.throws(() => readOneReply(term), /a key that is invalid/);
  }
});
