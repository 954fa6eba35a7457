/** The Lua acceptor follows paxos/acceptor.ts exactly: random requests get the same replies from both. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { firstConfig, newMember, nextConfig } from '../../../../kv/backends/redis/config.ts';
import { encodeEpoch } from '../../../../kv/backends/redis/encoding.ts';
import { decodeReply, encodeRequest } from '../../../../kv/backends/redis/outbox.ts';
import { SCRIPTS, type ScriptName } from '../../../../kv/backends/redis/scripts.ts';
import { createAcceptor, stepAcceptor, type AcceptorEffect } from '../../../../kv/paxos/acceptor.ts';
import { lowWaterAbove } from '../../../../kv/paxos/ballot.ts';
import { makeCell, TOMBSTONE } from '../../../../kv/paxos/change.ts';
import type { Ballot, Cell, RegisterReply, RegisterRequest } from '../../../../kv/paxos/messages.ts';
import { adopt } from '../../../../kv/paxos/transfer.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';
import { RedisServerProgram, skipWithoutRedis, skipWithoutValkey, VALKEY } from '../../../kit/redis-servers.ts';
import { keyOf } from '../contract/store.ts';
import { assertReservations } from '../../kit/reservations.ts';

const EPOCHS = 8;
const KEYS = ['a', 'b\0é', 'ÿ'].map((name) => keyOf(name));
/** Each epoch begins with low rounds again, which the rules for versions refuse. */
const STEPS_PER_EPOCH = 40;

/** There are few ballots, so that they collide. Some have more digits than a Lua number can hold. */
function createBallot(random: Random, epoch: number): Ballot {
  const round = random.below(2) === 0 ? 1 + random.below(30) : 2 ** 52 - 40 + random.below(30);
  return { epoch, round, proposer: 2 ** 53 - 1 - random.below(3) };
}

function createCell(random: Random, ballot: Ballot): Cell {
  const value = `m\0${random.below(1000)}é`;
  return makeCell(random.below(3) === 0 ? TOMBSTONE : { live: true, value, bind: null }, null, ballot);
}

function createRequest(random: Random, epoch: number, known: Ballot[]): RegisterRequest {
  const key = KEYS[random.below(KEYS.length)] as string;
  // Earlier ballots are repeated, so that duplicates and hints find their entry.
  const ballot =
    random.below(3) === 0
      ? (known[random.below(known.length)] ?? createBallot(random, epoch))
      : createBallot(random, epoch);
  known.push(ballot);
  const head = { epoch, key, ballot };
  switch (random.below(10)) {
    case 0:
    case 1:
    case 2:
      return { ...head, kind: 'prepare', fast: null };
    case 3:
    case 4:
    case 5:
    case 6: {
      const next = random.below(2) === 0 ? null : { ...ballot, round: ballot.round + 1 };
      return { ...head, kind: 'accept', cell: createCell(random, ballot), next };
    }
    case 7:
      return { ...head, kind: 'read' };
    case 8:
      return { ...head, kind: 'chosen', fast: false };
    default:
      return { ...head, kind: 'purge', lowWater: lowWaterAbove(ballot) };
  }
}

test('the Lua acceptor on Redis replies as the TypeScript acceptor does', { skip: skipWithoutRedis() }, (t) =>
  compareWithAcceptor(t),
);
test('the Lua acceptor on Valkey replies as the TypeScript acceptor does', { skip: skipWithoutValkey() }, (t) =>
  compareWithAcceptor(t, VALKEY),
);

test('the Lua acceptor keeps a reservation', { skip: skipWithoutRedis() }, async (t) => {
  const client = await (await RedisServerProgram.start(t, ['--appendonly', 'no'])).connect();
  const run = <T>(script: ScriptName, ...args: string[]): Promise<T> =>
    client.sendCommand(['EVAL', SCRIPTS[script].text, '3', 'hash', 'index', 'before', ...args]);
  const [, claim = ''] = await run<string[]>('status', 'claim', '', '');
  const member = newMember('address', claim, 1);
  const config = firstConfig([member]);
  const asMember = [member.id, encodeEpoch(config.epoch)];
  await run('adopt', ...asMember, JSON.stringify(config), encodeEpoch(1), encodeEpoch(1));
  await run('complete', ...asMember);
  const ask = async (request: RegisterRequest): Promise<string | undefined> =>
    (await run<[string, string[][]]>('vote', ...asMember, '', '{}', encodeRequest(request)))[1][0]?.[0];
  await assertReservations({ epoch: config.epoch, round: 0, ask, sleep: delay });
});

async function compareWithAcceptor(t: TestContext, name?: string): Promise<void> {
  const client = await (await RedisServerProgram.start(t, ['--appendonly', 'no'], name)).connect();
  const run = <T>(script: ScriptName, ...args: string[]): Promise<T> =>
    client.sendCommand(['EVAL', SCRIPTS[script].text, '3', 'hash', 'index', 'before', ...args]);
  const kinds = new Set<string>();
  for (let seed = 1; seed <= 10; seed++) {
    await client.flushAll();
    const [, claim = ''] = await run<string[]>('status', 'claim', '', '');
    const member = newMember('address', claim, 1);
    const acceptor = createAcceptor(member, false);
    const random = new Random(seed);
    for (let config = firstConfig([member]); config.epoch <= EPOCHS; config = nextConfig(config, [member])) {
      const { epoch } = config;
      const asMember = [member.id, encodeEpoch(epoch)];
      adopt(acceptor, config, 1);
      await run('adopt', ...asMember, JSON.stringify(config), encodeEpoch(1), encodeEpoch(1));
      await run('complete', ...asMember);
      for (let step = 0, known: Ballot[] = []; step < STEPS_PER_EPOCH; step++) {
        const request = createRequest(random, epoch, known);
        const effects: AcceptorEffect[] = [];
        stepAcceptor(acceptor, request, effects);
        const expected = effects.flatMap((one): RegisterReply[] => (one.kind === 'reply' ? [one.message] : []));
        const [clock, [answer = []]] = await run<[string, string[][]]>(
          'vote',
          ...asMember,
          '',
          '{}',
          encodeRequest(request),
        );
        const reply = decodeReply(answer, { from: 0, epoch, ballot: request.ballot, clock: Number(clock) });
        assert.deepEqual(reply, expected[0] ?? null, `seed ${seed}: ${JSON.stringify(request)}`);
        for (const { kind } of expected) kinds.add(kind);
      }
    }
  }
  assert.deepEqual([...kinds].toSorted(), ['accepted', 'nack', 'promise', 'state']);
}
