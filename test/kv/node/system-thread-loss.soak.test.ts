/** The application keeps running when the system thread, which runs the store and the connections, dies. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import {
  Cluster,
  cron,
  PaxosKV,
  startQuorate,
  withLock,
  type Quorate,
  type QuorateOptions,
  type StoreError,
} from '../../../kv/index.ts';
import { realEnv } from '../../../runtime/env.ts';
import { atom, LocalNode } from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';
import { hasErlang, runWithFewDescriptors, startErlang } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { errorWith } from '../../kit/errors.ts';
import { hasReason, LogRecorder, reasonCodes } from '../../kit/log.ts';
import { boundTo, kvOf, paxosKvOf, startCaller } from '../kit/bind-to-node.ts';

const PLACED = new URL('../../fixtures/placed.js', import.meta.url).href;
const NODE = { cookie: 'secret', epmd: { port: await freePort() }, logger: false } as const;
const ALONE = { ...NODE, name: 'a@127.0.0.1', clusterSize: 1, dataDir: null, bootstrap: 'new' } as const;

async function start(t: TestContext, options: QuorateOptions = {}): Promise<Quorate> {
  const quorate = await startQuorate({ ...ALONE, ...options });
  t.after(() => quorate.stop());
  await quorate.ready();
  return quorate;
}

async function loseThread(quorate: Quorate): Promise<void> {
  quorate.node.killThread(quorate.node.systemThread);
  await until(() => !quorate.health().live);
}

test('a node without a data directory does not bootstrap a second cluster after losing its system thread', async (t) => {
  const a = await start(t);
  const joining = { peers: [ALONE.name], bootstrap: 'join', threads: 0 } as const;
  for (const name of ['b@127.0.0.1', 'c@127.0.0.1']) await start(t, { ...joining, name });
  await a.node.run(() => Cluster.resizeCluster(3));
  await a.ready();
  await paxosKvOf(a).put('key', 'first');
  await loseThread(a);
  await a.ready();
  assert.deepEqual(await paxosKvOf(a).put('key', 'second'), { ok: true, value: 'first' });
});

test('a node that cannot save its hard state during the restart names the file', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-thread-'));
  const a = await start(t, { dataDir, storage: 'memory' }); // Only a lost table makes the restart save the hard state.
  t.after(() => rmSync(dataDir, { recursive: true }));
  const inTheWay = join(dataDir, 'hard-state.new');
  mkdirSync(join(inTheWay, 'below'), { recursive: true });
  a.node.killThread(a.node.systemThread);
  await until(() => hasReason(a, 'store_restart_failed', { detail: /hard-state/ }));
  rmSync(inTheWay, { recursive: true });
  await until(() => a.health().ready);
});

test('a node whose port was taken while its system thread was down reports the port', async (t) => {
  const port = await freePort();
  const preload = [new URL('data:text/javascript,await new Promise((resolve) => setTimeout(resolve, 1000))')];
  const a = await start(t, { listen: { port }, preload });
  const thief = createServer();
  t.after(() => thief.close());
  await loseThread(a);
  await until(() => once(thief.listen(port, '127.0.0.1'), 'listening').then(Boolean, () => false));
  await until(() => hasReason(a, 'store_thread_down', { detail: new RegExp(String(port)) }));
  thief.close();
  await until(() => a.health().ready);
});

test('a single node restarts empty after losing its system thread, and keeps the cookies that were set', async (t) => {
  const a = await start(t);
  const other = await LocalNode.start({ ...NODE, name: 'other@127.0.0.1', cookie: 'its own', threads: 0 });
  t.after(() => other.stop());
  await a.node.setCookie(other.name, 'its own');
  await loseThread(a);
  await a.ready();
  assert.equal(await a.node.connect(other.name), true);
});

test('a restarting store reports and waits for an unusable data directory, and its watches continue', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-thread-'));
  const [dataDir, moved] = [join(directory, 'state'), join(directory, 'moved')];
  const a = await start(t, { dataDir, storage: 'disk' });
  t.after(() => rmSync(directory, { recursive: true }));
  await kvOf(a).set('key', 1);
  const seen: unknown[] = [];
  a.node.spawn(async () => {
    for await (const event of boundTo(await startCaller(a.node), PaxosKV).watch('key'))
      seen.push(event.kind === 'value' ? event.value : event.kind);
    seen.push('ended');
  });
  await until(() => seen.length > 0);
  renameSync(dataDir, moved);
  writeFileSync(dataDir, '');
  await loseThread(a);
  await until(() => hasReason(a, 'store_restart_failed', { detail: new RegExp(dataDir) }));
  rmSync(dataDir);
  renameSync(moved, dataDir);
  await a.ready();
  await kvOf(a).set('key', 2);
  await until(() => seen.includes(2) || seen.includes('ended'));
  assert.deepEqual([...new Set(seen)], [1, 'gap', 2]);
});

test('a lock request waits for the store to restart, subject to timeoutMs and ifAvailable', async (t) => {
  const preload = [new URL('data:text/javascript,await new Promise((resolve) => setTimeout(resolve, 400))')];
  const a = await start(t, { preload });
  await loseThread(a);
  const never = (): never => assert.fail('the function of an abandoned lock request ran');
  const [unlimited, ...others] = await a.node.run(() =>
    Promise.allSettled([
      withLock('key', () => 'held'),
      withLock('key', { timeoutMs: 10 }, never),
      withLock('key', { ifAvailable: true }, never),
    ]),
  );
  assert.deepEqual(unlimited, { status: 'fulfilled', value: 'held' });
  const codes = others.map((other) => other.status === 'rejected' && (other.reason as StoreError).code);
  assert.deepEqual(codes, ['timeout', 'no_quorum']);
  assert.equal(await a.node.run(() => withLock('key', { ifAvailable: true }, () => 'free')), 'free');
});

test('a node whose system thread is blocked is first not ready, and later not live', async (t) => {
  const a = await start(t);
  assert.ok(a.health().ready);
  const { systemThread: thread } = a.node;
  await a.node.run((self) => self.spawn(PLACED, 'loopForever', [self.pid], { thread }));
  await until(() => !a.health().ready);
  assert.deepEqual(
    a.health().waits.map((reason) => reason.code === 'store_thread_blocked' && reason.thread),
    [1],
  );
  assert.equal(a.health().live, true);
  const later = t.mock.method(realEnv, 'now', () => performance.now() + 30_000);
  assert.equal(a.health().live, false);
  later.mock.restore();
  a.node.killThread(thread);
  await until(() => a.health().ready);
});

test('a shutdown kills a blocked system thread and logs that', async (t) => {
  const log = new LogRecorder();
  const a = await start(t, { logger: log.logger });
  await a.node.run((self) => self.spawn(PLACED, 'loopForever', [self.pid], { thread: a.node.systemThread }));
  await until(() => reasonCodes(a).includes('store_thread_blocked'));
  t.mock.method(realEnv, 'now', () => performance.now() + 10_000);
  const beganMs = performance.now();
  await a.stop();
  assert.ok(log.has('store_thread_killed', { thread: 1 }));
  assert.ok(performance.now() - beganMs < 20_000);
});

const WITHOUT_DESCRIPTORS = `
  import { closeSync, openSync } from 'node:fs';
  import { startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
  import { offload } from '${new URL('../../../runtime/index.js', import.meta.url).href}';
  let logger;
  const logged = new Promise((resolve) => (logger = (_, text, { code }) => code === 'thread_restart_failed' && resolve(text)));
  const quorate = await startQuorate({ ...${JSON.stringify(ALONE)}, logger });
  await quorate.ready();
  const descriptors = [];
  const takeAll = () => { try { for (;;) descriptors.push(openSync('/dev/null')); } catch {} };
  const taking = setInterval(takeAll, 1);
  takeAll();
  const basename = () => offload('node:path', 'basename', ['a/b']).catch(({ code }) => code);
  console.log(await basename());
  quorate.node.killThread(1);
  await logged;
  clearInterval(taking);
  descriptors.forEach((fd) => closeSync(fd));
  console.log((await quorate.ready()).role, await basename());
  await quorate.stop();
`;

test('a thread that failed to start for lack of file descriptors starts once they are available', async (t) => {
  assert.equal(await runWithFewDescriptors(t, WITHOUT_DESCRIPTORS), 'thread_ended\nvoter b\n');
});

const FAILED_LOAD = `
  import { closeSync, openSync } from 'node:fs';
  import { startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
  const descriptors = [];
  const logger = (_, text, { code }) => {
    if (code !== 'store_restart_failed' || !text.includes('EMFILE')) return;
    console.log('not loaded');
    descriptors.splice(0).forEach((fd) => closeSync(fd));
  };
  const quorate = await startQuorate({ ...${JSON.stringify(ALONE)}, logger });
  await quorate.ready();
  quorate.node.killThread(1);
  await new Promise((resolve) => {
    let isTaken = false;
    quorate.node.on('thread', (_, what) => {
      if (what === 'lost' || isTaken) return;
      isTaken = true;
      try { for (;;) descriptors.push(openSync('/dev/null')); } catch { resolve(); }
    });
  });
  console.log((await quorate.ready({ timeoutMs: 20_000 })).role);
  await quorate.stop();
`;

test('a thread that failed to load the store for lack of file descriptors is replaced', async (t) => {
  assert.equal(await runWithFewDescriptors(t, FAILED_LOAD), 'not loaded\nvoter\n');
});

test('if the system thread dies again while it dials, one store remains and the peers are dialed again', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-thread-'));
  const other = await LocalNode.start({ ...NODE, name: 'other@127.0.0.1', threads: 0 });
  t.after(() => other.stop());
  let dials = 0;
  const resolve = (): { host: string; port: number } | Promise<never> => {
    if (++dials !== 2) return { host: '127.0.0.1', port: other.port };
    a.node.killThread(1);
    return new Promise(() => undefined);
  };
  const { epmd: _, ...options } = ALONE;
  const a = await startQuorate({ ...options, dataDir, resolve });
  t.after(() => a.stop().then(() => rmSync(dataDir, { recursive: true })));
  await a.ready();
  // The new thread dials only the peers for which the application has received `nodeup`.
  await Promise.all([new Promise((resolve) => a.node.on('nodeup', resolve)), a.node.connect(other.name)]);
  const events: string[] = [];
  a.node.on('thread', (_, what) => events.push(what));
  await loseThread(a);
  await until(() => events.length >= 3 && a.health().ready);
  assert.deepEqual([events, a.node.nodes()], [['lost', 'lost', 'replaced'], [other.name]]);
});

for (const first of [1, 2]) {
  test(`if another thread dies while thread ${first} restarts, the threads reconnect and the store answers`, async (t) => {
    // The preload is slow, so that the restarting thread learns of the second failure while it is still loading.
    const preload = [new URL('data:text/javascript,await new Promise((resolve) => setTimeout(resolve, 400))')];
    const a = await start(t, { threads: 3, preload });
    let back = 0;
    a.node.on('thread', (thread, what) => {
      if (what !== 'lost') back += 1;
      else if (thread === first) a.node.killThread(3);
    });
    a.node.killThread(first);
    await until(() => back === 2);
    await a.ready({ timeoutMs: 20_000 });
    for (let key = 0; key < 10; key++) assert.deepEqual(await paxosKvOf(a).put(key, 1), { ok: true, value: 1 });
  });
}

const ONE_DESCRIPTOR = `
  import { closeSync, mkdtempSync, openSync, readdirSync, rmSync } from 'node:fs';
  import { lockDirectory } from '${new URL('../../../kv/storage/directory-lock.js', import.meta.url).href}';
  const directory = mkdtempSync('${join(tmpdir(), 'quorate-lock-')}');
  await (await lockDirectory(directory)).release();
  const descriptors = [];
  try { for (;;) descriptors.push(openSync('/dev/null')); } catch { closeSync(descriptors.pop()); }
  const code = await lockDirectory(directory).catch((error) => error.code);
  descriptors.forEach((fd) => closeSync(fd));
  console.log(code, readdirSync(directory));
  rmSync(directory, { recursive: true });
`;

test('running out of file descriptors while locking a directory leaves no lock behind', async (t) => {
  assert.equal(await runWithFewDescriptors(t, ONE_DESCRIPTOR), 'EMFILE []\n');
});

test('a new system thread refuses Erlang nodes that use a reserved name or the name of a former peer', async (t) => {
  if (!hasErlang(t)) return;
  const node = await LocalNode.start({ ...NODE, name: ALONE.name });
  t.after(() => node.stop());
  const names = ['reserved@127.0.0.1', 'former@127.0.0.1', 'free@127.0.0.1'] as const;
  await node.scheduler.outside.reserveNames([atom(names[0])]);
  const former = await LocalNode.start({ ...NODE, name: names[1], threads: 0 });
  assert.ok(await node.connect(former.name));
  await former.stop();
  const erlang = { cookie: NODE.cookie, epmdPort: NODE.epmd.port, run: 'io:format("up~n").' };
  await Promise.all(names.map((name) => startErlang(t, { ...erlang, name }).printed(/up/)));
  const replaced = new Promise((resolve) => node.on('thread', (_, what) => what !== 'lost' && resolve(null)));
  node.killThread(node.systemThread);
  await replaced;
  const refused = new Set<string>();
  node.on('unreachable', (name, reason) => reason === 'reserved_name' && refused.add(name));
  await until(async () => {
    const connected = await Promise.all(names.map((name) => node.connect(name)));
    assert.deepEqual(connected.slice(0, 2), [false, false]);
    return connected[2] === true && refused.size === 2;
  });
});

test('a new system thread dials the peers that a lookup returns', async (t) => {
  const name = 'found@127.0.0.1';
  const peers = [ALONE.name as string];
  const a = await start(t, { peers: () => peers });
  peers.push(name);
  await loseThread(a);
  const found = await LocalNode.start({ ...NODE, name, threads: 0 });
  t.after(() => found.stop());
  await until(() => found.nodes().includes(ALONE.name), 'the new thread to dial', 60_000);
});

test('a node reports no quorum while its system thread is down', async (t) => {
  const a = await start(t);
  await loseThread(a);
  assert.equal(a.status?.hasQuorum, false);
  assert.equal(a.status?.waits.length, 1);
  assert.ok((await a.waitForQuorum()).hasQuorum);
});

test('a request that is in flight when the system thread dies rejects with stopped', async (t) => {
  const a = await start(t);
  const replacing = a.node.run(() => Cluster.replaceMember(ALONE.name, 'absent@127.0.0.1'));
  await until(() => hasReason(a, 'replacement_unavailable'));
  await Promise.all([
    assert.rejects(replacing, errorWith('stopped', { condition: 'service_exited_during_request' })),
    loseThread(a),
  ]);
});

test('a schedule continues if the system thread dies while its job runs', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-thread-'));
  const a = await start(t, { dataDir, storage: 'disk' });
  t.after(() => rmSync(dataDir, { recursive: true }));
  let runs = 0;
  await a.node.run(() => void cron('s', 1000, ({ signal }) => ++runs === 1 && once(signal, 'abort')));
  await until(() => runs === 1);
  await loseThread(a);
  await a.ready();
  await until(() => runs > 1);
});

test('ready() keeps waiting if the system thread dies during its status request', async (t) => {
  const a = await start(t);
  const { status } = Cluster;
  const lose = (): ReturnType<typeof status> => loseThread(a).then(() => status());
  t.mock.method(Cluster, 'status', lose, { times: 1 });
  assert.deepEqual(await a.ready(), { role: 'voter' });
});
