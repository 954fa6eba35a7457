/** Reads the recorded disk and wire formats of each version with the current code. See CONTRIBUTING.md. */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { POSTGRES_SCHEMA } from '../../kv/backends/postgres/sql.ts';
import { decodeEntry } from '../../kv/backends/redis/encoding.ts';
import { isActorCall, valueOf, type ActorReply } from '../../kv/actors/messages.ts';
import { actorKey } from '../../kv/actors/record.ts';
import { parseRecord, recordKeyOf } from '../../kv/coordination/cron/register.ts';
import { lockKey, readQueue } from '../../kv/coordination/lock-server/queue.ts';
import { isNamesRequest } from '../../kv/coordination/singletons/messages.ts';
import { actors, cron, kv, PaxosKV, withLock } from '../../kv/index.ts';
import { decodeKey, decodeValue } from '../../kv/key.ts';
import { isClusterCall } from '../../kv/membership/calls.ts';
import { readPeerTerm } from '../../kv/membership/messages.ts';
import { readPage } from '../../kv/membership/transfer-client.ts';
import { openBackup, type BackupEntry } from '../../kv/tools/backup/file.ts';
import type { TestCluster } from '../../kv/tools/testing/index.ts';
import { isOtherVersion, isQuorateNode, parseName, silenceOf } from '../../runtime/dist/handshake-messages.ts';
import { tuple } from '../../runtime/index.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { callIn, readMessage, recordMessages, repliesIn, replyIn, requestsIn } from './messages.ts';
import type { Samples } from './messages.ts';
import { Cart, EXPIRES_AT, REDIS_STATE, simulateOn, VALUE } from './stored.ts';

const FIXTURES = join(repositoryRoot, 'test', 'compatibility', 'fixtures');

async function assertStoredData(cluster: TestCluster): Promise<void> {
  const [node] = cluster.nodes;
  const read = (...keys: string[]): Promise<unknown[]> => Promise.all(keys.map((key) => kv.get(key)));
  await node.run(async () => {
    const lock = await PaxosKV.get(decodeKey(lockKey('test', 'lock', 'printer')), { bucket: 'Paxtor' });
    const token = await kv.get<number>('token');
    assert.ok(lock.ok && token !== null);
    const holders = readQueue({ value: lock.value, version: lock.token as number });
    assert.deepEqual(
      holders.map((one) => [one.pid.node, one.permits, one.token]),
      [['n1@127.0.0.1', 1, token]],
    );
    assert.ok((await withLock('printer', (next) => next.token)) > token);

    const put = await PaxosKV.put(['write-once', 1], 'second value');
    assert.deepEqual(put.ok && put.value, VALUE);
    assert.deepEqual(await read('overwritten', 'deleted', 'expiring', 'dependent'), ['new', null, 1, 2]);
    assert.deepEqual(await actors('cart', Cart).get('anna').items(), ['tea']);
    const schedules = (await cron.list()).map(({ name, when, timeZone, past }) => [
      name,
      when,
      timeZone,
      past[0]?.outcome,
    ]);
    assert.deepEqual(schedules, [['report', '0 6 * * *', 'Europe/Berlin', 'done']]);
  });
  // The expiry time and the actor's timer have passed after this.
  await cluster.advance(2 * 3_600_000, { skip: true });
  await node.run(async () => {
    assert.deepEqual(await read('expiring', 'dependent'), [null, null]);
    assert.deepEqual(await actors('cart', Cart).get('anna').items(), []);
  });
}

function messageIn(samples: Samples, name: string): unknown {
  const [sender, frame] = samples[name] ?? assert.fail(name);
  return readMessage(Buffer.from(frame, 'base64'), sender);
}

function assertRegisterMessages(samples: Samples): void {
  const requests = (['prepare', 'accept', 'read', 'chosen'] as const).map((kind) => {
    const request = requestsIn(messageIn(samples, kind)).find((one) => one.kind === kind);
    const cell = request?.kind === 'prepare' ? request.fast : request?.kind === 'accept' ? request.cell : null;
    return [decodeKey(request?.key ?? ''), decodeValue(cell?.value)];
  });
  assert.deepEqual(requests, [
    ['apple', 'red'],
    ['counter', 1],
    ['apple', null],
    ['apple', null],
  ]);
  for (const kind of ['taken', 'promise', 'accepted'] as const)
    assert.ok(
      repliesIn(messageIn(samples, kind)).some((reply) => reply.kind === kind),
      kind,
    );
  const state = repliesIn(messageIn(samples, 'state')).find((reply) => reply.kind === 'state');
  assert.equal(decodeValue(state?.cell?.value), 'red');
}

function assertMembershipMessages(samples: Samples): void {
  const [status, vote, voted] = (['status', 'vote', 'voted'] as const).map(
    (name) => readPeerTerm(messageIn(samples, name))?.message,
  );
  assert.ok(status?.kind === 'status' && vote?.kind === 'vote' && voted?.kind === 'voted');
  assert.deepEqual(
    [status.status.name, status.status.clusterSize, status.config?.storage],
    [samples['status']?.[0], 3, 'disk'],
  );
  assert.deepEqual(vote.value?.members.map(({ name }) => name.slice(0, 2)).sort(), ['n1', 'n2', 'n4']);
  assert.deepEqual(voted.vote.promised, voted.ballot);
  assert.ok(isClusterCall(callIn(messageIn(samples, 'transferQuery'))));
  const { entries } = readPage(replyIn(messageIn(samples, 'transferPage'))['bytes'] as Buffer, Infinity);
  const values = new Map(entries.map(([key, entry]) => [decodeKey(key), decodeValue(entry.cell?.value)]));
  assert.deepEqual([values.get('apple'), values.get('counter')], ['red', 3]);
}

function assertCoordinationMessages(samples: Samples): void {
  const call = messageIn(samples, 'actorCall');
  assert.ok(isActorCall(call));
  assert.deepEqual([call.key, call.method, decodeValue(call.args)], ['anna', 'add', ['tea']]);
  const [, , answer] = messageIn(samples, 'actorReply') as ActorReply;
  assert.ok(answer.kind === 'done' && [1, 2].includes(valueOf(answer.outcome) as number));
  const [offer, start] = [callIn(messageIn(samples, 'singletonOffer')), callIn(messageIn(samples, 'singletonStart'))];
  assert.ok(isNamesRequest(offer) && isNamesRequest(start));
  assert.deepEqual([start['key'], start['classId']], ['echo', 'Echo']);
}

/** Returns the paths of all fields in a message, such as `.3.status.epoch`. */
function fieldsOf(value: unknown, path = ''): string[] {
  if (!Array.isArray(value) && value?.constructor !== Object) return [];
  return Object.entries(value).flatMap(([name, field]) => [`${path}.${name}`, ...fieldsOf(field, `${path}.${name}`)]);
}

/**
 * Lists the recorded fields that the current message lacks. A node of the recorded version reads these fields, so the
 * current code must still send them.
 */
function findDroppedFields(recorded: unknown, current: unknown): string[] {
  const sent = fieldsOf(current);
  // The lengths of lists and the presence of optional values differ from run to run.
  const isComparable = (path: string): boolean => sent.some((other) => other.startsWith(path.replace(/[^.]*$/, '')));
  return fieldsOf(recorded).filter((path) => !/\.\d+$/.test(path) && isComparable(path) && !sent.includes(path));
}

for (const version of readdirSync(FIXTURES)) {
  const directory = join(FIXTURES, version);
  const samples = JSON.parse(readFileSync(join(directory, 'messages.json'), 'utf8')) as Samples;

  test(`a node recovers keys, a lock, a schedule and an actor from a data directory of ${version}`, () =>
    simulateOn(join(directory, 'data'), assertStoredData));

  test(`a backup of ${version} can be read`, async (t) => {
    const backup = await openBackup(join(directory, 'backup.jsonl'));
    t.after(() => backup.close());
    const entries: BackupEntry[] = [];
    for await (const batch of backup.batches()) entries.push(...batch);
    const find = (key: unknown): BackupEntry | undefined =>
      entries.find((one) => isDeepStrictEqual(decodeKey(one.key), key));
    const writeOnce = find(['write-once', 1]);
    assert.deepEqual([writeOnce?.writeOnce, decodeValue(writeOnce?.value)], [true, VALUE]);
    assert.deepEqual([find('expiring')?.until, find('dependent')?.parent], [EXPIRES_AT, find('expiring')?.key]);
    assert.equal(parseRecord(decodeValue(find(decodeKey(recordKeyOf('report')))?.value))?.plan.when, '0 6 * * *');
    assert.ok(find(decodeKey(actorKey('cart', 'anna'))));
  });

  test(`the handshake recognizes a node of ${version}`, () => {
    const claim = parseName(Buffer.from(samples['hello']?.[1] ?? '', 'base64'));
    assert.ok(claim !== null && isQuorateNode(claim) && !isOtherVersion(claim));
    assert.deepEqual([claim.name, silenceOf(claim)], [samples['hello']?.[0], 15_000]);
  });

  test(`the register messages of ${version} can be read`, () => assertRegisterMessages(samples));

  test(`the membership and state transfer messages of ${version} can be read`, () => assertMembershipMessages(samples));

  test(`the actor and singleton messages of ${version} can be read`, () => assertCoordinationMessages(samples));

  test(`messages still have all fields that they had in ${version}`, async () => {
    const current = await recordMessages();
    for (const name of Object.keys(samples))
      if (name !== 'hello')
        assert.deepEqual(findDroppedFields(messageIn(samples, name), messageIn(current, name)), [], name);
  });

  test(`the Postgres schema contains every statement of ${version}`, () => {
    for (const statement of readFileSync(join(directory, 'postgres.sql'), 'utf8').split(';'))
      assert.ok(POSTGRES_SCHEMA.includes(statement.trim()), statement);
  });

  test(`a Redis entry of ${version} can be read`, () => {
    assert.deepEqual(decodeEntry(readFileSync(join(directory, 'redis-entry'), 'latin1'), ''), REDIS_STATE);
  });

  test(`negative control: a data directory of ${version} with a truncated log fails the check`, async () => {
    const copy = temporaryDirectory();
    cpSync(join(directory, 'data'), copy, { recursive: true });
    for (const name of readdirSync(join(copy, 'buckets')))
      if (name.includes('wal')) writeFileSync(join(copy, 'buckets', name), '');
    await assert.rejects(simulateOn(copy, assertStoredData));
  });

  test(`negative control: another protocol version and a renamed field in messages of ${version} are detected`, () => {
    const [protocol, ...rest] = messageIn(samples, 'status') as [number, ...unknown[]];
    assert.throws(() => readPeerTerm(tuple(protocol + 1000, ...rest)), { code: 'bad_frame' });
    const call = messageIn(samples, 'actorCall') as Record<string, unknown>;
    const { session, ...others } = call;
    assert.deepEqual(findDroppedFields(call, { ...others, renamed: session }), ['.session']);
  });
}
