/**
 * A fuzz target that sends mutated store messages and calls to the servers of a running node, as a peer could. No
 * process may crash, and a periodic check verifies that the store still works.
 */
import assert from 'node:assert/strict';
import { learnedTerm } from '../../kv/bucket/learner/feed-messages.ts';
import { localBucket } from '../../kv/bucket/context.ts';
import { pushReply, pushRequest, replyTerm, requestTerm, recipientIdOf } from '../../kv/bucket/wire.ts';
import { PaxosKV, type Quorate } from '../../kv/index.ts';
import { encodeKey } from '../../kv/key.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import type { Ballot, Cell, RegisterReply, RegisterRequest } from '../../kv/paxos/messages.ts';
import { fieldsOf } from '../../kv/storage/fields.ts';
import type { ClusterConfig } from '../../kv/storage/hard-state.ts';
import type { Random } from '../../kv/tools/testing/random.ts';
import { AtomBudget } from '../../runtime/codec/atom-budget.ts';
import { TermReader } from '../../runtime/codec/term-reader.ts';
import { encodeTerm } from '../../runtime/codec/terms.ts';
import { WireError } from '../../runtime/errors.ts';
import { dispatchForeign } from '../../runtime/process/dispatch.ts';
import { isAtom, nameAtom } from '../../runtime/term/atom.ts';
import { isPid, Pid } from '../../runtime/term/pid.ts';
import { DEPTH_MAX } from '../../runtime/term/sendable.ts';
import { isTuple, tuple } from '../../runtime/term/tuple.ts';
import { InProcessCluster } from '../kv/kit/in-process-cluster.ts';
import { PEER } from './corpus.ts';
import { membershipTerms } from './membership-terms.ts';
import { mutate } from './mutate.ts';
import type { Target } from './targets.ts';

const a = nameAtom;
const peer = new Pid(a(PEER), 5, 0, 9);
const BUCKET = 'PaxosKV';
const ATOMS_MAX = 5_000;

export interface LiveStore {
  readonly target: Target;
  /** Rejects if a process of the store has exited or the store does not work. */
  check(): Promise<void>;
  /** Sends every corrupted variant of every sample message to every server. */
  sendAllCorruptions(): Promise<void>;
  stop(): Promise<void>;
}

export async function startLiveStore(): Promise<LiveStore> {
  const cluster = new InProcessCluster();
  const quorate = await cluster.start(1, { clusterSize: 1 });
  const { node } = quorate;
  await node.run(() => PaxosKV.waitForBucket(BUCKET));
  // The peer is connected, because the store sends some of its messages only to connected nodes.
  const there = await cluster.stranger(PEER);
  assert.ok(await there.connect(node.name));
  const servers = [...node.scheduler.processes()].flatMap((process) => {
    const name = process.info().registeredName;
    return name === undefined || !process.isInternal ? [] : [{ name, process }];
  });
  const terms = samplesFor(quorate);
  const samples = terms.map((term) => encodeTerm(term).subarray(1));
  const added = fieldsToAdd(terms);
  let puts = 0;
  return {
    target: {
      name: 'the store of a live node',
      weight: 3,
      // The first byte of an input selects the receiving server.
      make(random) {
        const message = random.chance(0.3)
          ? mutate(random, random.pick(samples), samples)
          : encodeTerm(corrupt(random, random.pick(terms))).subarray(1);
        return Buffer.concat([Buffer.from([random.below(256)]), message]);
      },
      run(input) {
        const first = input[0] ?? 0;
        const { name } = servers[first % servers.length] as (typeof servers)[0];
        const message = tryDecode(input.subarray(1));
        if (message === undefined) return false;
        dispatchForeign(node.scheduler, { kind: 'sendName', from: peer, name, message }, peer.nodeAtom);
        return true;
      },
    },
    async check() {
      const key = `check ${(puts += 1)}`;
      assert.deepEqual(await node.run(() => PaxosKV.put(key, puts, { timeoutMs: 20_000 })), { ok: true, value: puts });
      for (const { name, process } of servers) assert.ok(process.alive, `${name.name} has exited`);
      assert.deepEqual(cluster.logged.all('disk_failed', { peer: node.name }), []);
    },
    async sendAllCorruptions() {
      for (const term of terms) {
        for (const corrupted of allCorruptions(term, added)) {
          const message = tryDecode(encodeTerm(corrupted).subarray(1));
          for (const { name } of servers)
            dispatchForeign(node.scheduler, { kind: 'sendName', from: peer, name, message }, peer.nodeAtom);
        }
        await new Promise((resolve) => setImmediate(resolve));
      }
    },
    stop: () => quorate.stop().finally(() => there.stop()),
  };
}

const WRONG: readonly unknown[] = [
  ...[null, true, 0, -1, 1.5, 2 ** 40, 2 ** 53, 10n ** 30n, '', 'x', 'x'.repeat(300), '__proto__', [], {}, [1, 2, 3]],
  ...[
    a('x'),
    a('$js'),
    a('$gen_cast'),
    peer,
    tuple(),
    tuple(1, 2),
    new Map([[1, 2]]),
    new Uint8Array(3),
    new Error('x'),
  ],
  // Converting these values to a string or a number throws.
  ...[{ toString: 1 }, [{ toString: 1 }]],
];

function partsOf(term: unknown): [name: string, part: unknown][] {
  return typeof term !== 'object' || term === null || isAtom(term) || isPid(term) || term instanceof Uint8Array
    ? []
    : Object.entries(term);
}

function withPart(term: unknown, name: string, part: unknown): unknown {
  if (!Array.isArray(term)) return { ...(term as object), [name]: part };
  const list = term.map((one: unknown, at) => (String(at) === name ? part : one));
  return isTuple(term) ? tuple(...list) : list;
}

/** Returns a copy in which one part, or occasionally several, is replaced by an invalid value. */
function corrupt(random: Random, term: unknown): unknown {
  const parts = partsOf(term);
  if (parts.length === 0 || random.chance(0.1)) return random.pick(WRONG);
  const [name, part] = random.pick(parts);
  const corrupted = withPart(term, name, corrupt(random, part));
  return random.chance(0.2) ? corrupt(random, corrupted) : corrupted;
}

type Field = readonly [name: string, value: unknown];

/**
 * Returns the fields to add to objects: every `kind` and atom name in the samples, and optional or unknown fields with
 * values that cannot be serialized or printed.
 */
function fieldsToAdd(terms: readonly unknown[]): Field[] {
  const kindsIn = (term: unknown): unknown[] =>
    isAtom(term) ? [term.name] : partsOf(term).flatMap(([name, part]) => (name === 'kind' ? [part] : kindsIn(part)));
  const names = ['more', 'toString', 'toJSON', 'token', 'epoch'];
  return [
    ...[...new Set(terms.flatMap(kindsIn))].map((kind): Field => ['kind', kind]),
    ...names.flatMap((name) => [10n ** 30n, { toString: 1 }].map((value): Field => [name, value])),
    ['__proto__', a('x')],
  ];
}

/**
 * Returns a list that is nested `levels` deep. At the depth limit, it can be received but not forwarded inside another
 * term.
 */
function nested(levels: number): unknown {
  return Array.from({ length: levels }).reduce((inner) => [inner], 'x');
}

/** Returns all copies in which one part is replaced by an invalid value, or an object has an additional field. */
export function allCorruptions(term: unknown, added: readonly Field[] = [], left: number = DEPTH_MAX): unknown[] {
  const parts = partsOf(term);
  const more = parts.length === 0 || Array.isArray(term) ? [] : [['more', nested(left - 1)] as const, ...added];
  return [
    ...WRONG,
    nested(left),
    ...more.map(([name, value]) => withPart(term, name, value)),
    ...parts.flatMap(([name, part]) => allCorruptions(part, added, left - 1).map((one) => withPart(term, name, one))),
  ];
}

/** Returns the decoded term, or undefined if the bytes are not a term. */
function tryDecode(bytes: Uint8Array): unknown {
  try {
    const reader = new TermReader(bytes, 0, bytes.length, { atoms: new AtomBudget(ATOMS_MAX) });
    return reader.term() ?? null;
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

/**
 * Returns a valid sample of each kind of message that stores exchange, addressed to this node, and an exit message that
 * no store sends.
 */
function samplesFor({ node }: Quorate): unknown[] {
  const acceptor = localBucket(node.scheduler, BUCKET)?.acceptor?.core;
  const config = acceptor?.config;
  const key = encodeKey('key');
  assert.ok(acceptor && config && key.ok);
  const b: Ballot = { epoch: config.epoch, round: acceptor.clock + 5, proposer: 7 };
  const cell: Cell = {
    live: true,
    once: true,
    value: 'a\u0001',
    created: b,
    bind: null,
    history: [],
    historyCut: ZERO,
  };
  const bound = { ...cell, bind: { pid: peer, node: PEER, key: { key: key.value, created: b }, until: 2e12, life: b } };
  const recipientId = recipientIdOf(config.cluster, BUCKET, acceptor.me);
  const about = { epoch: b.epoch, key: key.value, ballot: b };
  const requests: RegisterRequest[] = [
    { kind: 'prepare', ...about, fast: null },
    { kind: 'prepare', ...about, fast: cell },
    { kind: 'accept', ...about, cell: bound, next: { ...b, round: b.round + 1 } },
    { kind: 'read', ...about },
    { kind: 'chosen', ...about, fast: true },
    { kind: 'purge', ...about, lowWater: { ...b, round: b.round + 1, proposer: 0 } },
  ];
  const answer = { from: 0, epoch: b.epoch, ballot: b, clock: b.round };
  const replies: RegisterReply[] = [
    { kind: 'taken', ...answer },
    { kind: 'nack', ...answer, promised: b, lowWater: ZERO },
    { kind: 'oldEpoch', ...answer, config },
  ];
  const batches = [
    ...requests.map((one) =>
      requestTerm(
        peer,
        { recipientId, nonce: 1 },
        b.epoch,
        b.proposer,
        fieldsOf((writer) => pushRequest(writer, one)),
      ),
    ),
    ...replies.map((one) =>
      replyTerm(
        1,
        0,
        b.epoch,
        b.round,
        fieldsOf((writer) => pushReply(writer, one)),
      ),
    ),
  ];
  const calls = [
    { kind: 'page', from: '', to: '\xff', limit: 10 },
    { kind: 'entry', key: key.value },
    { kind: 'watch', pid: peer, id: 1, selector: { kind: 'key', key: key.value }, entriesMax: 10 },
  ];
  return [
    ...batches,
    // A well-formed configuration of this cluster would be trusted, and could stop the store.
    ...membershipTerms(peer, { ...(config as ClusterConfig), cluster: 'another' }),
    tuple(a('$taken'), peer, 1, 5),
    learnedTerm(1, [{ kind: 'cell', key: key.value, cell }]),
    ...calls.map((request) => tuple(a('$gen_call'), tuple(peer, 1), request)),
    tuple(a('EXIT'), peer, a('gone')),
  ];
}
