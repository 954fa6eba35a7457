/** The simulated Redis server is held against a real one: both get what a bucket sends, and must answer alike. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { SCRIPTS } from '../../kv/backends/redis/scripts.ts';
import { kv, PaxosKV, redis, waitForBucket } from '../../kv/index.ts';
import { Random } from '../../kv/testing/random.ts';
import { skipWithoutRedis, startBucketNode, startServers, type Client } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';
import { SimulatedRedis } from './redis/server.ts';

const bucket = 'Twins';
const hash = `quorate:${bucket}`;
const PATIENT = { bucket, noQuorum: 'retry', timeoutMs: 15_000 } as const;
/** Their order is each server's own. */
const WALKS = [SCRIPTS.names, SCRIPTS.waste].flatMap(({ sha, text }) => [sha, text]);

class Twins {
  readonly real: Client;
  readonly simulated: SimulatedRedis = new SimulatedRedis(new Random(1), Date.now);
  /** What both were asked, and what each has answered. */
  readonly answers: { readonly script: string; readonly real: unknown; readonly simulated: unknown }[] = [];

  constructor(real: Client) {
    this.real = real;
  }

  async sendCommand(args: string[]): Promise<unknown> {
    const [info, real] = await Promise.all([this.real.info('server'), this.real.sendCommand(args)]);
    const [, run = ''] = /run_id:(\w+)/.exec(info) ?? [];
    const [command = '', script = ''] = args;
    if (command === 'FLUSHALL') this.simulated.restore(new Map());
    if (!command.startsWith('EVAL') || WALKS.includes(script)) return real;
    const [name = '', { text = '' } = {}] =
      Object.entries(SCRIPTS).find(([, one]) => Object.values(one).includes(script)) ?? [];
    this.simulated.run = run;
    this.answers.push({ script: name, real, simulated: this.simulated.execute(['EVAL', text, ...args.slice(2)]) });
    return real;
  }
}

test('a simulated Redis server answers as a real one does', { skip: skipWithoutRedis() }, async (t) => {
  const servers = await startServers(t);
  const all = await Promise.all(servers.map(async (server) => new Twins(await server.connect())));
  const node = await startBucketNode(t, { bucket, storage: redis(all) });
  const work = (key: string): Promise<unknown> =>
    node.run(async () => {
      await waitForBucket(bucket);
      await PaxosKV.put(key, 'ä\0ÿ', { ...PATIENT, until: PaxosKV.now() + 600_000 });
      await kv.update('count', (count: number | null) => (count ?? 0) + 1, PATIENT);
      await PaxosKV.keys({ bucket });
    });
  const hasRun = (script: string): boolean => all.some(({ answers }) => answers.some((one) => one.script === script));
  await work('first');
  await all[0]?.sendCommand(['FLUSHALL']);
  await until(async () => (await all[0]?.real.hGet(hash, 'active')) === '1', 'the merge', 15_000);
  await Promise.all(servers.map((server) => server.kill()));
  await Promise.all(servers.map((server) => server.begin()));
  await until(() => hasRun('trust'), 'the files to be trusted', 15_000);
  await work('second');
  await node.stop();
  for (const { answers, real, simulated } of all) {
    const isSame = async (): Promise<boolean> =>
      isDeepStrictEqual(new Map(Object.entries(await real.hGetAll(hash))), simulated.files.get(hash));
    await until(isSame, 'the same data, when the last hints have arrived');
    for (const answer of answers) assert.deepEqual(answer.simulated, answer.real, answer.script);
  }
  assert.deepEqual(
    Object.keys(SCRIPTS).filter((name) => !hasRun(name)),
    ['names', 'waste', 'clear'],
  );
});
