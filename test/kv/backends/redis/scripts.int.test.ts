/**
 * The scripts that make an acceptor of a Redis server have the rules of paxos/acceptor.ts exactly: random requests in
 * any order get the same replies from both, and leave the same behind.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { RedisServer } from '../../../../kv/backends/redis/client.ts';
import { readHeld } from '../../../../kv/backends/redis/merging.ts';
import { readReply, stepOf } from '../../../../kv/backends/redis/steps.ts';
import {
  ballotText,
  configText,
  countText,
  epochText,
  firstConfig,
  nextConfig,
} from '../../../../kv/backends/redis/texts.ts';
import { createAcceptor, stepAcceptor, type AcceptorEffect } from '../../../../kv/paxos/acceptor.ts';
import { floorAbove, ZERO } from '../../../../kv/paxos/ballot.ts';
import { makeCell, TOMBSTONE } from '../../../../kv/paxos/change.ts';
import type { Ballot, Cell, RegisterReply, RegisterRequest } from '../../../../kv/paxos/messages.ts';
import { adopt } from '../../../../kv/paxos/transfer.ts';
import { Random } from '../../../../kv/testing/random.ts';
import { realEnv } from '../../../../runtime/env.ts';
import {
  RedisServerProgram,
  skipWithoutRedis,
  skipWithoutValkey,
  VALKEY,
  type Client,
} from '../../../kit/redis-servers.ts';

const STEPS = 4000;
const KEYS = ['a', 'b\0é', 'ÿ'];
const bucket = 'Scripts';
/** Each epoch begins with low rounds again, which the rules for versions refuse. */
const STEPS_PER_EPOCH = 40;

/** Few ballots, so that they meet; some whose digits a number of Lua could not hold. */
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
  // what was sent before comes again, or is hinted at
  const ballot =
    random.below(3) === 0
      ? (known[random.below(known.length)] ?? createBallot(random, epoch))
      : createBallot(random, epoch);
  known.push(ballot);
  const head = { epoch, key, ballot };
  switch (random.below(10)) {
    case 0:
    case 1:
      return { ...head, kind: 'prepare', fast: null };
    case 2:
    case 3:
      return { ...head, kind: 'prepare', fast: makeCell({ live: true, value: 'fast', bind: null }, null, ballot) };
    case 4:
    case 5:
    case 6: {
      const next = random.below(2) === 0 ? null : { ...ballot, round: ballot.round + 1 };
      return { ...head, kind: 'accept', cell: createCell(random, ballot), next };
    }
    case 7:
      return { ...head, kind: 'read' };
    case 8:
      return { ...head, kind: 'chosen', fast: random.below(2) === 0 };
    default:
      return { ...head, kind: 'forget', floor: floorAbove(ballot) };
  }
}

async function startAcceptor(client: Client): Promise<{ readonly server: RedisServer; readonly id: string }> {
  const server = new RedisServer(client, bucket, realEnv);
  await server.look();
  const id = server.standing?.claim ?? '';
  await server.ask('found', epochText(1), configText(firstConfig([id])));
  await server.ask('activate', id, epochText(1), countText(0), ballotText(ZERO));
  return { server, id };
}

test('a Redis server steps as an acceptor does', { skip: skipWithoutRedis() }, (t) => stepBeside(t));
test('a Valkey server steps as an acceptor does', { skip: skipWithoutValkey() }, (t) => stepBeside(t, VALKEY));

async function stepBeside(t: TestContext, name?: string): Promise<void> {
  const program = await RedisServerProgram.start(t, [], name);
  const client = await program.connect();
  const kinds = new Set<string>();
  for (let seed = 1; seed <= 10; seed++) {
    await client.flushAll();
    const { server, id } = await startAcceptor(client);
    let config = firstConfig([id]);
    const acceptor = createAcceptor(config.members[0] as (typeof config.members)[0], false);
    adopt(acceptor, config, config.syncEpoch);
    const random = new Random(seed);
    const known: Ballot[] = [];
    for (let step = 0; step < STEPS / 10; step++) {
      if (step % STEPS_PER_EPOCH === STEPS_PER_EPOCH - 1) {
        config = nextConfig(config, [id]);
        adopt(acceptor, config, config.syncEpoch);
        await server.ask('adopt', id, epochText(config.epoch), configText(config));
        known.length = 0;
      }
      const { epoch } = config;
      const request = createRequest(random, epoch, known);
      const effects: AcceptorEffect[] = [];
      stepAcceptor(acceptor, request, effects);
      const expected = effects.flatMap((one): RegisterReply[] => (one.kind === 'reply' ? [one.message] : []));
      const [done, answer] = await server.ask('steps', id, epochText(epoch), ...stepOf(request));
      assert.equal(done, 'done');
      const reply = readReply(answer as readonly string[], request.kind, { from: 0, epoch, ballot: request.ballot });
      const found = reply === null ? [] : [reply];
      assert.deepEqual(found, expected, `seed ${seed}, step ${step}: ${JSON.stringify(request)}`);
      for (const { kind } of expected) kinds.add(kind);
    }
    const [, , , , held] = await server.ask('some', id, epochText(config.epoch), ...KEYS.map((key) => `k${key}`));
    assert.deepEqual(new Map(readHeld(held as readonly string[])), new Map(acceptor.keys));
    assert.equal(await client.hGet(`quorate:${bucket}`, 'floor'), ballotText(acceptor.floor));
  }
  assert.deepEqual([...kinds].toSorted(), ['accepted', 'nack', 'promise', 'state', 'taken']);
}
