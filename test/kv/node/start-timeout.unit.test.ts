/** A node whose disk is slow starts, and a disk that hangs blocks neither a start nor a stop indefinitely. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startQuorate, type Quorate } from '../../../kv/index.ts';
import { FaultyDisk } from '../../../kv/tools/testing/faulty-disk.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import type { Env } from '../../../runtime/index.ts';
import { LogRecorder } from '../../kit/log.ts';
import { MemoryNetwork } from '../../kit/memory-network.ts';
import { VirtualEnv } from '../../runtime/dist/virtual-env.ts';
import { errorWith } from '../../kit/errors.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

/**
 * Starts a node on a slow simulated disk. Each file operation first waits for `delay`, which gets the path of its
 * directory.
 */
function start(env: VirtualEnv, delay: (path: string) => Promise<unknown>, log = new LogRecorder()): Promise<Quorate> {
  const directory = (path: string) => new FaultyDisk(new Random(1)).open(() => delay(path));
  return startQuorate({
    name: 'n1@127.0.0.1',
    cookie: 'late',
    clusterSize: 1,
    threads: 0,
    env: Object.assign(env, { directory } satisfies Partial<Env>),
    dataDir: '/data',
    transport: new MemoryNetwork({ env }).transport(),
    logger: log.logger,
  });
}

/** Advances the virtual time until the promise settles, and returns its value or its error. */
async function outcomeOf<T>(env: VirtualEnv, promise: Promise<T>): Promise<T | Error> {
  const seen: (T | Error)[] = [];
  void promise.then(
    (value) => seen.push(value),
    (error: unknown) => seen.push(error as Error),
  );
  await env.until(() => seen.length > 0, 'the outcome', 300_000);
  return seen[0] as T | Error;
}

const NEVER = new Promise(() => undefined);

test('a node starts and reaches its quorum although each file operation takes a second', async () => {
  const env = new VirtualEnv();
  const slowly = (): Promise<void> => new Promise((resolve) => void env.setTimer(1000, resolve));
  const log = new LogRecorder();
  const quorate = await outcomeOf(env, start(env, slowly, log));
  assert.ok(!(quorate instanceof Error), String(quorate));
  assert.ok(log.has('store_start_slow', { step: /\/data$/ }), log.describe());
  await env.until(() => quorate.status?.hasQuorum === true, 'the quorum', 120_000);
  await outcomeOf(env, quorate.stop());
});

for (const hanging of ['/data', '/data/buckets']) {
  test(`a start rejects and names the data directory if ${hanging} hangs`, async () => {
    const env = new VirtualEnv();
    const starting = start(env, async (path) => path === hanging && NEVER);
    errorWith('state_unusable', { condition: 'directory_unusable', path: '/data' })(await outcomeOf(env, starting));
  });
}

test('a stop finishes although the disk hangs', async () => {
  const env = new VirtualEnv();
  let isHanging = false;
  const starting = start(env, async () => isHanging && NEVER);
  const quorate = await outcomeOf(env, starting);
  assert.ok(!(quorate instanceof Error), String(quorate));
  await outcomeOf(env, quorate.ready());
  isHanging = true;
  await outcomeOf(env, paxosKvOf(quorate).put('key', 1, { timeoutMs: 100 }));
  assert.equal(await outcomeOf(env, quorate.stop()), undefined);
});
