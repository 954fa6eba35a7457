/**
 * Tests that a caller that retries immediately after every error does not starve the event loop. A node needs event
 * loop turns to finish its shutdown.
 */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as store from '../../../../kv/index.ts';
import { offload, run, spawn } from '../../../../runtime/index.ts';
import {
  Application,
  GenServer,
  Next,
  Task,
  type Call,
  type CallResult,
  type InitResult,
} from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { errorWith } from '../../../kit/errors.ts';

const { Cluster, cron, kv, leader, PaxosKV, Paxtor, Versions, withLock, withLocks } = store;
/** This is more calls than the scheduler completes in one event loop turn. */
const CALLS_PER_TURN_MAX = 3000;

class Echo extends GenServer<null, Call<1, 1>> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }

  override handleCall(): CallResult<null, 1> {
    return Next.reply(1, null);
  }
}

async function first(events: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of events) return;
}

const callsOf = (quorate: store.Quorate): Record<string, () => Promise<unknown>> => ({
  get: () => PaxosKV.get('key'),
  set: () => kv.set('register', 1),
  change: () => kv.update('register', () => 1),
  append: () => Versions.append('versions', 1),
  keys: () => PaxosKV.keys(),
  scan: () => first(PaxosKV.scan()),
  watch: () => first(PaxosKV.watch('register')),
  waitForBucket: () => store.waitForBucket(store.DEFAULT_BUCKET, { timeoutMs: 100 }),
  withLock: () => withLock('lock', () => undefined),
  withLocks: () => withLocks(['a', 'b'], () => undefined),
  query: () => Paxtor.query(),
  webLock: () => store.locks.request('web', () => undefined),
  campaign: async () => (await leader.campaign('office', 1)).resign(),
  observe: () => first(leader.observe('office')),
  once: () => store.once('once', () => 1),
  schedules: () => cron.list(),
  singleton: () => GenServer.call(Paxtor.name('echo', Echo), 1),
  whereis: () => Paxtor.whereis(Paxtor.name('echo', Echo)),
  lookup: () => Paxtor.lookup(Paxtor.name('echo', Echo)),
  pause: () => cron.pause('none'),
  run: () => run(() => undefined),
  status: () => Cluster.status(),
  ready: () => quorate.ready(),
  waitForQuorum: () => quorate.waitForQuorum(),
});

async function startAlone(threads = 0): Promise<store.Quorate> {
  const alone = { clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false } as const;
  return store.startQuorate({
    name: 'n1@127.0.0.1',
    cookie: 'secret',
    epmd: { port: await freePort() },
    threads,
    ...alone,
  });
}

/** Repeats `call` whatever its result, and returns whether the event loop had a turn. */
async function yieldsToEventLoop(call: () => Promise<unknown>): Promise<boolean> {
  let hadTurn = false;
  setImmediate(() => (hadTurn = true));
  for (let i = 0; i < CALLS_PER_TURN_MAX && !hadTurn; i++) await Promise.allSettled([Promise.resolve().then(call)]);
  return hadTurn;
}

test('after a node has stopped, calls fail with no_node and no retry loop starves the event loop', async () => {
  const quorate = await startAlone();
  await quorate.stop();
  const starving: string[] = [];
  const calls = {
    ...callsOf(quorate),
    stream: () => first(Task.asyncStream([1], () => 1)),
    offload: () => offload('node:os', 'hostname', []),
    spawn: () => spawn('node:os', 'hostname', []),
    destroy: () => store.Bucket.destroy('Gone'),
    application: () => Application.start({ name: 'app', children: [] }),
  };
  for (const [name, call] of Object.entries(calls)) if (!(await yieldsToEventLoop(call))) starving.push(name);
  assert.deepEqual(starving, []);
  for (const ask of [() => kv.get('key'), () => Cluster.status()])
    await assert.rejects(ask, errorWith('no_node', { condition: 'node_was_stopped' }));
});

for (const threads of [0, 1])
  test(`while a node stops, no loop of refused calls starves the event loop (threads: ${threads})`, async () => {
    const quorate = await startAlone(threads);
    await quorate.ready();
    const refusals = new Map<string, number>();
    let isOver = false;
    const keeps = async ([name, call]: [string, () => Promise<unknown>]): Promise<string[]> => {
      while (!isOver) {
        try {
          await call();
          await nextTurn();
        } catch (error) {
          refusals.set(name, (refusals.get(name) ?? 0) + 1);
          if (refusals.get(name) === CALLS_PER_TURN_MAX) return [`${name}: ${String(error)}`];
        }
      }
      return [];
    };
    const kept = Promise.all(Object.entries(callsOf(quorate)).map(keeps));
    const stopped = quorate.stop().finally(() => (isOver = true));
    while (!isOver) await nextTurn().then(() => refusals.clear());
    await stopped;
    assert.deepEqual((await kept).flat(), []);
  });

test('code that outlives its process and its node gets no_node', async () => {
  const quorate = await startAlone();
  const inProcess = await quorate.node.run(() => AsyncLocalStorage.snapshot());
  await quorate.stop();
  const calls = callsOf(quorate);
  for (const name of ['change', 'keys', 'watch', 'withLock', 'campaign', 'once', 'schedules'])
    await assert.rejects(inProcess(calls[name] ?? assert.fail()), { code: 'no_node' }, name);
});
