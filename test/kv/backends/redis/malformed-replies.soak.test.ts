/** A real Redis server some of whose answers have the wrong form, beside others that are a quorum. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { localBucket } from '../../../../kv/bucket/local.ts';
import { RedisServer } from '../../../../kv/backends/redis/client.ts';
import { readReplyOf } from '../../../../kv/backends/redis/replies.ts';
import { SCRIPTS, sha1hex, type ScriptName } from '../../../../kv/backends/redis/scripts.ts';
import { ballotText, readBallotText, readEntryText } from '../../../../kv/backends/redis/texts.ts';
import {
  Bucket,
  kv,
  PaxosKV,
  redis,
  startQuorate,
  type BucketOptions,
  type Quorate,
  type RedisClient,
} from '../../../../kv/index.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { Supervisor } from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { skipWithoutRedis, startServers, type Client, type RedisServerProgram } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';

const bucket = 'Spoilt';
const hash = `quorate:${bucket}`;
const skip = skipWithoutRedis();
const PATIENT = { bucket, noQuorum: 'retry', timeoutMs: 15_000 } as const;
const KEYS = ['a', 'b', 'c'];

type Spoil = (reply: unknown[]) => unknown;

class Spoilt {
  readonly log: string[] = [];
  /** What becomes of the answers of the server `spoilt`. */
  spoils: Partial<Record<ScriptName, Spoil>> = {};
  spoilt = 0;
  count = 0;
  servers: readonly RedisServerProgram[] = [];
  clients: readonly Client[] = [];
  quorate!: Quorate;

  static async start(t: TestContext, size = 3, options: Pick<BucketOptions, 'sweepTimes'> = {}): Promise<Spoilt> {
    const it = new Spoilt();
    it.servers = [...(await startServers(t)), ...(size > 3 ? await startServers(t) : [])].slice(0, size);
    it.clients = await Promise.all(it.servers.map((server) => server.connect()));
    const storage = redis(it.clients.map((_, i) => it.#spoiling(i)));
    it.quorate = await startQuorate({
      name: 'n1@127.0.0.1',
      cookie: 'secret',
      clusterSize: 1,
      dataDir: null,
      bootstrap: 'new',
      threads: 0,
      epmd: { port: await freePort() },
      logger: (_level, line) => void it.log.push(line),
    });
    t.after(() => it.quorate.stop());
    await it.quorate.node.run(async (self) => self.unlink(await Bucket.startLink({ bucket, storage, ...options })));
    await it.untilAllVote();
    for (const key of KEYS) await PaxosKV.put(key, 1, PATIENT);
    return it;
  }

  #spoiling(i: number): RedisClient {
    const sendCommand = async (args: string[]): Promise<unknown> => {
      const reply = await this.client(i).sendCommand<unknown[]>(args);
      const [name] = Object.entries(SCRIPTS).find(([, { sha, text }]) => args[1] === sha || args[1] === text) ?? [];
      const spoil = i === this.spoilt ? this.spoils[name as ScriptName] : undefined;
      if (spoil !== undefined) this.count += 1;
      return spoil === undefined ? reply : spoil(reply);
    };
    return { sendCommand };
  }

  client(i: number): Client {
    return this.clients[i] as Client;
  }

  untilAllVote(): Promise<unknown> {
    const all = (): Promise<unknown[]> => Promise.all(this.clients.map((client) => client.hGet(hash, 'active')));
    return until(async () => (await all()).every((active) => active === '1'), 'all to vote', 20_000);
  }

  untilSaid(words: RegExp): Promise<unknown> {
    return until(() => this.log.some((line) => words.test(line)), String(words), 20_000);
  }
}

test('nonsense for its configuration makes it away, also while another one is', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  await it.client(0).hSet(hash, 'config', 'junk');
  await it.untilSaid(/goes on without server 1: .*a configuration in a Redis server/);
  await it.servers[1]?.kill();
  await it.untilSaid(/waits for a quorum of its servers: 2 of 3/);
});

for (const [what, spoil] of [
  ['was cut', (config) => config.slice(0, 40)],
  ['has blanks for ids', (config) => config.replace(/ .*/, '    ')],
  ['has one id for all', (config) => config.replace(/( \S+).*/, '$1$1$1')],
] as [string, (config: string) => string][])
  test(`the bucket goes on without one whose configuration ${what}`, { skip }, async (t) => {
    const it = await Spoilt.start(t);
    it.spoils = { status: (reply) => reply.with(5, spoil(String(reply[5]))) };
    await it.untilSaid(/server 1: a configuration in a Redis server has the wrong form/);
    assert.equal(await kv.set('d', 1, PATIENT), 1);
  });

test('the bucket goes on beside one whose configuration lacks a whole member', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  it.spoils = { status: (reply) => reply.with(5, String(reply[5]).replace(/ .*/, ` ${String(reply[1])}`)) };
  await until(() => it.count > 2, 'some looks', 20_000);
  assert.equal(await kv.set('d', 1, PATIENT), 1);
});

test('the claim of an emptied one that was cut does not get into the others', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  it.spoils = { status: (reply) => reply.with(6, String(reply[6]).slice(0, 50)) };
  await it.client(0).del(hash);
  await it.untilSaid(/server 1: how a Redis server stands has the wrong form/);
  assert.equal(await kv.set('d', 1, PATIENT), 1);
  it.spoils = {};
  await it.untilAllVote();
});

test('a bucket starts beside one that answers nil to all', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const storage = redis([{ sendCommand: () => Promise.resolve(null) }, it.client(1), it.client(2)]);
  await Supervisor.stop(bucket);
  await Bucket.startLink({ bucket, storage });
  assert.deepEqual(await PaxosKV.get('a', PATIENT), { ok: true, value: 1 });
  await it.untilSaid(/server 1: the answer of a Redis server to CONFIG GET/);
});

test('a bucket starts beside one whose INFO lacks a line', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const sendCommand = async (args: string[]): Promise<unknown> =>
    args[0] === 'INFO' ? '' : it.client(0).sendCommand(args);
  await Supervisor.stop(bucket);
  await Bucket.startLink({ bucket, storage: redis([{ sendCommand }, it.client(1), it.client(2)]) });
  assert.deepEqual(await PaxosKV.get('a', PATIENT), { ok: true, value: 1 });
  await it.untilSaid(/server 1: the answer of a Redis server to INFO \w+, which lacks/);
});

test('a cursor whose run was cut, or that ends a walk early, has the wrong form', () => {
  const id = `abcd-${'0'.repeat(16)}`;
  const read = (cursor: string, sent = cursor): unknown =>
    readReplyOf('names', [id], ['page', [], cursor, sha1hex(`${sent} `)]);
  read(`${id}dcba:1`);
  assert.throws(() => read(`${id}dcb:1`), { code: 'bad_frame' });
  assert.throws(() => read('0', `${id}dcba:1`), { code: 'bad_frame' });
});

test('a ballot of nobody has the wrong form', () => {
  assert.throws(() => readBallotText(ballotText({ epoch: 1, round: 1, proposer: 2 ** 53 })), { code: 'bad_frame' });
});

test('control characters of a server are in no error', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const start = (name: string, sendCommand: () => Promise<unknown>): Promise<unknown> =>
    Bucket.startLink({ bucket: name, storage: redis([{ sendCommand }, it.client(1), it.client(2)]) });
  await assert.rejects(
    start('Refused', () => Promise.resolve(['appendonly', '\u001b[2J'])),
    /is \\u001b\[2J/,
  );
  await start('Waiting', () => Promise.reject(new Error('ERR \u001b[2J')));
  await assert.rejects(PaxosKV.waitForBucket('Waiting', { timeoutMs: 500 }), /ERR \\u001b\[2J/);
});

test('nonsense for how it stands costs it no seat', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const before = await it.client(1).hGet(hash, 'config');
  it.spoils = { status: () => (it.count % 2 === 0 ? 'OK' : ['run', '', '0', '', '0', '', '', '']) };
  await until(() => it.count > 3, 'some looks', 20_000);
  assert.equal(await it.client(1).hGet(hash, 'config'), before);
});

test('nonsense for its clock does not get into the others', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const clocks = await Promise.all(it.clients.map((client) => client.hGet(hash, 'clock')));
  const before = Math.max(...clocks.map(Number));
  await it.client(0).hSet(hash, 'clock', '9'.repeat(16));
  for (let i = 0; i < 5; i++) assert.equal(await kv.set(i, i, PATIENT), i);
  assert.ok(Number(await it.client(1).hGet(hash, 'clock')) < before + 1e6);
});

for (const [what, spoil] of [
  ['a word for an answer', () => ['done', '']],
  ['an unknown answer', () => ['done', ['maybe', '0'.repeat(16)]]],
  ['an empty answer', () => ['done', []]],
  ['nil', () => ['done', ['taken', null]]],
  ['more answers than were asked for', (reply) => [...reply, []]],
] as [string, Spoil][])
  test(`${what} to a request is no vote, and is logged`, { skip }, async (t) => {
    const it = await Spoilt.start(t);
    it.spoils = { steps: spoil };
    assert.equal(await kv.set('d', 1, PATIENT), 1);
    await it.untilSaid(/server 1: the answer .*of a Redis server .*has the wrong form$/);
  });

test('an entry that was cut is no vote for nothing', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const field = `k${canonicalKey('a')}`;
  await until(async () => (await Promise.all(it.clients.map((one) => one.hGet(hash, field)))).every(Boolean));
  const entry = String(await it.client(0).hGet(hash, field));
  for (let length = 0; length < entry.length; length++)
    assert.throws(() => readEntryText(entry.slice(0, length)), { code: 'bad_frame' }, `cut to ${length}`);
  assert.throws(() => readEntryText(`${entry.slice(0, -1)}\u0141`), { code: 'bad_frame' });
  // as if the third had missed it; the second is the only other one that knows
  await Promise.all([it.client(0).hSet(hash, field, entry.slice(0, 147)), it.client(2).hDel(hash, field)]);
  await it.servers[1]?.kill();
  assert.equal((await PaxosKV.put('a', 2, { bucket, timeoutMs: 1000 })).ok, false);
  await it.untilSaid(/server 1: an entry in a Redis server has the wrong form/);
});

test('a list is made of what the others say', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  const forms = [
    ['page'],
    ['page', []],
    ['page', 'garbage'],
    ['page', KEYS],
    ['page', 'x', '0', ''],
    ['page', [], null, ''],
    ['page', [], 'junk', ''],
  ];
  for (it.spoilt = 0; it.spoilt < 3; it.spoilt++)
    for (const form of forms) {
      it.spoils = { names: () => form, heads: () => form };
      const listed = await PaxosKV.keys({ bucket, strict: true });
      assert.deepEqual(listed.ok && listed.value.toSorted(), KEYS, JSON.stringify(form));
    }
  await it.untilSaid(/server \d: .*the answer of a Redis server to/);
});

for (const [what, spoil] of [
  ['clock', (reply) => reply.with(1, 'junk')],
  [
    'ends of entries',
    (reply) =>
      reply.with(
        4,
        (reply[4] as string[]).map((one) => one.slice(0, 147)),
      ),
  ],
  ['entries', (reply) => reply.with(4, ['kjunk', 'junk'])],
] as [string, Spoil][])
  test(`one that was emptied merges from the others beside nonsense for the ${what}`, { skip }, async (t) => {
    const it = await Spoilt.start(t, 5);
    // not all are merged from: those with the lowest ids
    const ids = await Promise.all(it.clients.map(async (client) => String(await client.hGet(hash, 'id'))));
    it.spoilt = ids.indexOf(ids.toSpliced(1, 1).toSorted()[0] ?? '');
    it.spoils = { some: spoil };
    await it.client(1).flushAll();
    await it.untilAllVote();
    assert.match(String(await it.client(1).hGet(hash, 'clock')), /^\d{16}$/);
    const fields = await it.client(1).hKeys(hash);
    for (const key of KEYS) assert.ok(fields.includes(`k${canonicalKey(key)}`), key);
    await it.untilSaid(new RegExp(`server ${it.spoilt + 1}: `));
  });

const withNames =
  (spoil: (names: string[]) => string[]): Spoil =>
  (reply) =>
    reply.with(1, spoil(reply[1] as string[]));

for (const [what, spoil] of [
  ['names that were cut', withNames((names) => names.map((one) => one.slice(0, -1)))],
  ['names that were cut to that of a probe', withNames((names) => names.map(() => 'k'))],
  ['names missing', withNames(() => [])],
] as [string, Spoil][])
  test(`a page with ${what} is no answer, for a list or a merge`, { skip }, async (t) => {
    const it = await Spoilt.start(t);
    const field = `k${canonicalKey('d')}`;
    for (const value of [1, 2]) await kv.set('d', value, PATIENT);
    // as if the second had missed it, which it cannot with a first value that is chosen in one round
    await it.client(1).hDel(hash, field);
    it.spoils = { names: spoil };
    await it.client(2).flushAll();
    await until(() => it.count > 0, 'a merge', 20_000);
    it.spoils = {};
    await it.untilAllVote();
    assert.notEqual(await it.client(2).hGet(hash, field), null);
    it.spoils = { names: spoil };
    for (it.spoilt = 0; it.spoilt < 3; it.spoilt++)
      assert.deepEqual((await PaxosKV.keys({ bucket })).toSorted(), [...KEYS, 'd']);
    await it.untilSaid(/the answer of a Redis server to 'names' has the wrong form/);
  });

test('a stray field holds up neither a merge nor a list', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  for (const i of [0, 1]) await it.client(i).hSet(hash, 'kjunk', 'junk');
  await it.client(2).flushAll();
  await it.untilAllVote();
  assert.deepEqual((await PaxosKV.keys({ bucket })).toSorted(), KEYS);
});

test('the log names one whose merge keeps failing, and the one that refuses', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  await it.client(0).aclSetUser('default', '-hscan');
  await it.client(2).flushAll();
  await it.untilSaid(/server 1: (ERR|NOPERM) /);
  await it.untilSaid(/goes on without server 3: it votes only when/);
  await it.client(0).aclSetUser('default', '+hscan');
  await it.untilAllVote();
});

test('what a server has is swept up although the sweep of those before it fails', { skip }, async (t) => {
  const it = await Spoilt.start(t, 3, { sweepTimes: { collectAfterMs: 10, settleAfterMs: 10 } });
  const hasIt = (): Promise<boolean[]> =>
    Promise.all(it.clients.map(async (client) => (await client.hKeys(hash)).includes(`k${canonicalKey('over')}`)));
  // any of them may be the first
  for (it.spoilt = 0; it.spoilt < 3; it.spoilt++) {
    it.spoils = { waste: () => ['page'] };
    await PaxosKV.put('over', 1, { ...PATIENT, until: PaxosKV.now() + 200 });
    await until(async () => !(await hasIt()).includes(true), 'the key to be forgotten', 20_000);
  }
});

test('the log says that the bucket begins anew when all are emptied', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  assert.doesNotMatch(it.log.join(), /anew/);
  await Promise.all(it.clients.map((client) => client.flushAll()));
  await it.untilSaid(/bucket Spoilt begins anew, empty/);
});

test(
  'the last line of the log is how the servers stand, also at a second outage within a minute',
  { skip },
  async (t) => {
    const it = await Spoilt.start(t);
    const untilLast = (words: RegExp): Promise<void> =>
      until(
        () => words.test(it.log.at(-1) ?? ''),
        () => it.log.join('\n'),
        25_000,
      );
    for (const _ of ['first', 'second']) {
      await it.servers[1]?.kill();
      await untilLast(/goes on without server 2: /);
      await it.servers[1]?.begin();
      await untilLast(/has all its servers now/);
    }
    await Promise.all([0, 2].map((i) => it.client(i).flushAll()));
    await untilLast(/database or keyPrefix.*empty all servers.*; server 1: it is empty.*; server 3: it is empty/);
  },
);

test('servers that look well and refuse votes are named, and the bucket is not said to go on', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  for (const i of [0, 1]) await it.client(i).sendCommand(['ACL', 'SETUSER', 'default', '-hset']);
  const told = /has too few servers of full use; server 1: it has lately refused votes: .*; server 2: /;
  const waits = new Set<string>();
  await until(
    async () => {
      await PaxosKV.put('other', 1, { bucket, timeoutMs: 200 }).catch(() => undefined);
      waits.add(String(localBucket(it.quorate.node.scheduler, bucket)?.foreign?.waits));
      return it.log.some((line) => told.test(line)) && [...waits].some((line) => line.includes('server 2: '));
    },
    () => [...it.log, ...waits].join('\n'),
    30_000,
  );
  assert.doesNotMatch(it.log.join(), /has all its servers/);
});

test('so is one that refuses what its merge begins with', { skip }, async (t) => {
  const it = await Spoilt.start(t);
  await it.client(0).sendCommand(['ACL', 'SETUSER', 'default', 'resetkeys', `~${hash}`]);
  await it.client(0).flushAll();
  await it.untilSaid(/server 1: NOPERM/);
});

test('a refusal is there for the log once: by the next time it may be mended', async () => {
  const refusing = { sendCommand: () => Promise.reject(new Error('OOM command not allowed')) };
  const server = new RedisServer(refusing, bucket, realEnv);
  await assert.rejects(server.ask('activate'));
  assert.deepEqual([server.takeUntold(), server.takeUntold()], ['OOM command not allowed', null]);
});
