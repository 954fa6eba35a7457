/** Several nodes of local mode in one OS process. test/deployments/ has the tests with separate processes. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import {
  Actor,
  actors,
  kv,
  once,
  startQuorate,
  withLock,
  type Logger,
  type Quorate,
  type QuorateOptions,
} from '../../../../kv/index.ts';
import { addressInName } from '../../../../runtime/dist/port-names.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { DataDirectory, inspectDataDirectory } from '../../../../kv/storage/data-directory.ts';
import { lockDirectory } from '../../../../kv/storage/directory-lock.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { hasReason, LogRecorder } from '../../../kit/log.ts';
import { until } from '../../../kit/wait.ts';

/** Each start uses a different value, because calls with equal options would return the same node. */
let leaseMs = 60_000;

class Application {
  readonly log = new LogRecorder();
  readonly dataDir: string;
  readonly #nodes: Quorate[] = [];

  constructor(t: TestContext) {
    t.after(() => Promise.all(this.#nodes.map((node) => node.stop())));
    this.dataDir = temporaryDirectory();
  }

  async start(options: QuorateOptions = {}): Promise<Quorate> {
    const { dataDir, log } = this;
    const node = await startQuorate({
      local: true,
      dataDir,
      threads: 0,
      leaseMs: leaseMs++,
      logger: log.logger,
      ...options,
    });
    this.#nodes.push(node);
    return node;
  }

  assertQuiet(): void {
    assert.deepEqual(
      this.log.entries.filter(({ level }) => level !== 'info'),
      [],
    );
  }
}

const get = ({ node }: Quorate, key: string): Promise<unknown> => node.run(() => kv.get(key));
const set = ({ node }: Quorate, key: string, value: unknown): Promise<unknown> => node.run(() => kv.set(key, value));

async function listKeys(): Promise<unknown[]> {
  const keys: unknown[] = [];
  for await (const { key } of kv.list()) keys.push(key);
  return keys;
}

test('the store works without ready(), logs its directory, and keeps its data across a restart', async (t) => {
  const application = new Application(t);
  const first = await application.start();
  await set(first, 'a', 1);
  await first.stop();
  assert.ok(application.log.has('node_started', { dataDir: application.dataDir }));
  assert.ok(application.log.entries.length <= 3, application.log.describe());
  assert.equal(await get(await application.start(), 'a'), 1);
  assert.equal(readFileSync(join(application.dataDir, '.gitignore'), 'utf8'), '*\n');
  application.assertQuiet();
});

test('nodes that start together on a new directory form one cluster with one voter', async (t) => {
  const application = new Application(t);
  const nodes = await Promise.all([1, 2, 3, 4].map(() => application.start()));
  await Promise.all(nodes.map(({ node }) => node.run(() => kv.update<number>('count', (count) => (count ?? 0) + 1))));
  assert.equal(await get(nodes[0] as Quorate, 'count'), 4);
  const roles = await Promise.all(nodes.map(async (node) => (await node.ready()).role));
  assert.deepEqual(roles.sort(), ['non-voter', 'non-voter', 'non-voter', 'voter']);
  application.assertQuiet();
});

test('a takeover keeps the locks, watches and ephemeral keys of the other nodes', async (t) => {
  const application = new Application(t);
  const [voter, holder, other] = [await application.start(), await application.start(), await application.start()];
  const changes: unknown[] = [];
  other.node.spawn(async () => {
    for await (const event of kv.watch('a')) changes.push('value' in event && event.value);
  });
  await set(voter, 'a', 1);
  await until(() => changes.includes(1));
  await voter.node.run(() => kv.set('of voter', true, { node: voter.node.name }));
  await holder.node.run((self) =>
    withLock('report', async (lock) => {
      await kv.set('of holder', true, { pid: self.pid });
      await voter.stop();
      await kv.set('a', 2, { holding: lock });
      await assert.rejects(
        other.node.run(() => withLock('report', { timeoutMs: 300 }, () => undefined)),
        { code: 'timeout' },
      );
      await until(async () => (await get(other, 'of voter')) === null);
      assert.equal(await get(other, 'of holder'), true);
      assert.equal(lock.signal.aborted, false);
    }),
  );
  await until(async () => changes.includes(2) && (await get(other, 'of holder')) === null);
  application.assertQuiet();
});

test('calls wait while no voter serves, and fail only at their timeout', async (t) => {
  const application = new Application(t);
  const first = await application.start();
  await set(first, 'a', 1);
  await first.stop();
  const lock = await lockDirectory(application.dataDir);
  const next = await application.start();
  const calls = Promise.all([
    get(next, 'a'),
    next.node.run(() => kv.update<number>('a', () => 1)).then(() => 'updated'),
    next.node.run(listKeys),
    next.node.run(() => withLock('report', () => 'locked')),
    next.node.run(() => once('migration', () => 'ran')),
  ]);
  await assert.rejects(
    next.node.run(() => kv.get('a', { timeoutMs: 200 })),
    { outcome: 'not-applied' },
  );
  assert.ok(hasReason(next, 'voter_unavailable'));
  await lock.release();
  assert.deepEqual(await calls, [1, 'updated', ['a'], 'locked', 'ran']);
});

test('a takeover that fails is logged and repeated', async (t) => {
  const application = new Application(t);
  const [voter, next] = [await application.start(), await application.start()];
  await set(next, 'a', 1);
  const path = join(application.dataDir, 'hard-state');
  const intact = readFileSync(path);
  writeFileSync(path, 'corrupt');
  await voter.stop();
  await until(() => application.log.has('cluster_error'));
  writeFileSync(path, intact);
  assert.equal(await get(next, 'a'), 1);
});

test('an application on a copy of the directory never joins the original', async (t) => {
  const [original, copy] = [new Application(t), new Application(t)];
  const production = await original.start();
  await set(production, 'a', 'original');
  cpSync(original.dataDir, copy.dataDir, { recursive: true, filter: (path) => !basename(path).startsWith('lock-') });
  const staging = await Promise.all([copy.start(), copy.start()]);
  for (const node of staging) await set(node, 'a', 'copy');
  assert.equal(await get(production, 'a'), 'original');
  assert.deepEqual(production.node.nodes(), []);
  original.assertQuiet();
});

class Account extends Actor {
  state = { balance: 0 };

  add(amount: number): number {
    return (this.state.balance += amount);
  }
}

for (const options of [{}, { cookie: 'set by the application' }]) {
  test(`a copy has its own actors and ephemeral keys, with ${JSON.stringify(options)}`, async (t) => {
    const [original, copy] = [new Application(t), new Application(t)];
    const add = ({ node }: Quorate, amount: number): Promise<number> =>
      node.run(() => actors('account', Account).get('anna').add(amount));
    // The copy waits until the lease of the original has expired.
    const production = await original.start({ ...options, leaseMs: 2000 });
    await add(production, 100);
    await production.node.run(() => kv.set('online', true, { node: production.node.name }));
    execFileSync('cp', ['-a', `${original.dataDir}/.`, copy.dataDir]);
    assert.equal((await inspectDataDirectory(copy.dataDir))?.isRelocated, true);
    assert.equal((await inspectDataDirectory(original.dataDir))?.isRelocated, false);
    const [voter, standby] = [await copy.start(options), await copy.start(options)];
    assert.deepEqual([await add(standby, -30), await add(voter, -30)], [70, 40]);
    await until(async () => (await get(voter, 'online')) === null);
    assert.deepEqual([await add(production, 0), await get(production, 'online')], [100, true]);
    assert.deepEqual(production.node.nodes(), []);
  });
}

test('a directory that is reached by a link, or has been moved, is the same store', async (t) => {
  const application = new Application(t);
  const [link, moved] = [join(temporaryDirectory(), 'link'), join(temporaryDirectory(), 'moved')];
  symlinkSync(application.dataDir, link);
  const nodes = [await application.start(), await application.start({ dataDir: link })];
  for (const node of nodes) await node.node.run(() => kv.update<number>('count', (count) => (count ?? 0) + 1));
  for (const node of nodes.reverse()) await node.stop();
  renameSync(application.dataDir, moved);
  assert.equal(await get(await application.start({ dataDir: moved }), 'count'), 2);
});

test('after the directory is removed, the running nodes stop serving and leave its path to new nodes', async (t) => {
  const application = new Application(t);
  const [voter, standby] = [await application.start({ locks: false }), await application.start({ locks: false })];
  assert.equal(await get(standby, 'a'), null);
  rmSync(application.dataDir, { recursive: true });
  await until(() => hasReason(voter, 'disk_failed'));
  await voter.stop();
  await until(() => application.log.has('cluster_error', { node: standby.node.name }));
  assert.equal(existsSync(application.dataDir), false);
  assert.equal((await (await application.start()).ready()).role, 'voter');
});

test('a voter whose directory is replaced by a copy does not write to either of them', async (t) => {
  const application = new Application(t);
  const [{ dataDir }, elsewhere] = [application, temporaryDirectory()];
  const voter = await application.start();
  await set(voter, 'a', 1);
  renameSync(dataDir, join(elsewhere, 'original'));
  // Unlike `cpSync`, this also copies the socket of the lock.
  execFileSync('cp', ['-a', join(elsewhere, 'original'), dataDir]);
  await until(() => hasReason(voter, 'disk_failed'));
  await assert.rejects(voter.node.run(() => kv.set('a', 2, { timeoutMs: 1500 })));
  assert.equal(await get(await application.start(), 'a'), 1);
});

test('the directory of a larger cluster is refused', async (t) => {
  const application = new Application(t);
  const node = await application.start();
  await node.ready();
  await node.stop();
  const directory = await DataDirectory.open(application.dataDir, realEnv);
  const hard = (await directory.load())?.value;
  assert.ok(hard?.config);
  await directory.save({ ...hard, config: { ...hard.config, size: 3 } });
  await directory.close();
  await assert.rejects(application.start(), { code: 'state_foreign' });
});

test('dataDir: null is a private store in memory, and equal options return the running node', async (t) => {
  const application = new Application(t);
  const one = await application.start({ dataDir: null, leaseMs: 50_000 });
  const options = { dataDir: null, leaseMs: 50_001 };
  const other = await application.start(options);
  await set(one, 'a', 1);
  assert.equal(await get(other, 'a'), null);
  assert.equal(await application.start(options), other);
});

test('a node whose port is taken before it listens starts on another port', async (t) => {
  const rival = createServer().unref();
  t.after(() => rival.close());
  let taken: number | undefined;
  // The warning about the cookie is logged after the port is chosen, and before the node starts.
  const logger: Logger = (_level, _text, { node }) => {
    if (taken === undefined) rival.listen((taken = addressInName(String(node))?.port), '127.0.0.1');
  };
  const { node } = await new Application(t).start({ cookie: ' secret', logger });
  assert.ok(taken !== undefined);
  assert.notEqual(addressInName(node.name)?.port, taken);
});

test('only the node that rejects a cookie logs it, because its peer cannot distinguish that from a shutdown', async (t) => {
  const application = new Application(t);
  const voter = await application.start();
  const stranger = await application.start({ cookie: 'another' });
  await until(() => hasReason(stranger, 'peer_unreachable', { reason: 'bad_cookie' }));
  await until(() => application.log.has('bad_cookie', { node: voter.node.name }));
  assert.deepEqual(application.log.all('bad_cookie', { node: stranger.node.name }), []);
});
