/** Locks and the store in processes that have their own thread. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Paxtor, startQuorate, withLock, type Hold, type Quorate } from '../../../../kv/index.ts';
import { forceRelease } from '../../../../kv/coordination/locks/query.ts';
import { runWithLocks } from '../../../../kv/coordination/locks/with-lock.ts';
import { Exit, isDown, type LocalNode, type Pid, type Self } from '../../../../runtime/index.ts';
import { Threads } from '../../../../runtime/node/threads.ts';
import { GenServer, Next, type CastResult, type InitResult } from '../../../../supervisors/index.ts';
import { holdFor } from '../../../fixtures/racing.ts';
import { LogRecorder } from '../../../kit/log.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';
import { waitsForEver } from '../../kit/busy-holder.ts';
import { paxosKvOf } from '../../kit/bind-to-node.ts';

const RACING = new URL('../../../fixtures/racing.js', import.meta.url).href;
const module = new URL('../../kit/busy-holder.js', import.meta.url).href;

async function withNode(fn: (quorate: Quorate, log: LogRecorder) => Promise<void>, more = {}): Promise<void> {
  const log = new LogRecorder();
  const alone = { clusterSize: 1, dataDir: null, bootstrap: 'new', logger: log.logger } as const;
  const epmd = { port: await freePort() };
  const quorate = await startQuorate({ name: 'busy@127.0.0.1', cookie: 'secret', epmd, ...alone, ...more });
  try {
    await fn(quorate, log);
  } finally {
    await quorate.stop();
  }
}

test('an isolated holder in an endless loop is terminated with its thread when it loses its lock', () =>
  withNode(({ node }) =>
    node.run(async (self) => {
      const pid = await self.spawn(module, 'holdAndLoop', ['job', self.pid], { isolated: true });
      const token = (await self.receive()) as number;
      const ref = self.monitor(pid);
      await withLock('job', { steal: true }, async (next) => {
        assert.ok(next.token > token);
        await self.receive(isDown(ref), { timeoutMs: 20_000 });
      });
    }),
  ));

/** Resolves when an isolated process works under the lock `job`; `size` measures its progress. */
async function startWork(t: TestContext, self: Self, how: string): Promise<{ pid: Pid; size: () => number }> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-work-'));
  t.after(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
  const file = join(directory, 'work');
  const size = (): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  const pid = await self.spawn(module, 'workUnderLock', [how, file], { isolated: true });
  await until(() => size() > 0);
  return { pid, size };
}

test('an isolated function in an endless loop is terminated when it loses its lock', (t) =>
  withNode(({ node }, log) =>
    node.run(async (self) => {
      const isGone = isDown(self.monitor((await startWork(t, self, 'withLock')).pid));
      await withLock('job', { steal: true }, () => self.receive(isGone, { timeoutMs: 20_000 }));
      await until(() => log.has('lock_holder_killed'));
    }),
  ));

async function startPair(t: TestContext): Promise<{ member: Quorate; client: Quorate }> {
  const peers = ['n1@127.0.0.1'];
  const options = {
    cookie: 'secret',
    clusterSize: 1,
    peers,
    dataDir: null,
    bootstrap: 'new',
    logger: false,
  } as const;
  const epmd = { port: await freePort() };
  const member = await startQuorate({ ...options, epmd, name: 'n1@127.0.0.1' });
  t.after(() => member.stop());
  const client = await startQuorate({ ...options, epmd, name: 'n2@127.0.0.1' });
  t.after(() => client.stop());
  await client.ready();
  return { member, client };
}

test('a node that shuts down releases the lock of an idle isolated holder at once', async (t) => {
  const { member, client } = await startPair(t);
  await client.node.run((self) => startWork(t, self, 'idle'));
  await client.stop();
  assert.notEqual(await member.node.run(() => withLock('job', { ifAvailable: true }, (hold) => hold)), null);
});

for (const how of ['lock', 'native'])
  test(`a node that shuts down keeps a lock until its isolated holder has stopped (${how})`, async (t) => {
    const { member, client } = await startPair(t);
    const { size } = await client.node.run((self) => startWork(t, self, how));
    const entered = member.node.run(() => withLock('job', size));
    await client.stop();
    assert.equal(await entered, size());
  });

test('the thread of an isolated process that has used the store and a lock ends with the process', () =>
  withNode(async ({ node }) => {
    const threads = async (): Promise<number> => (await node.stats()).length;
    const before = await threads();
    await node.run(async (self) => {
      const pid = await self.spawn(module, 'useAndEnd', ['job'], { isolated: true });
      await self.receive(isDown(self.monitor(pid)));
    });
    assert.equal((await paxosKvOf({ node }).get('job')).ok, true);
    await until(async () => (await threads()) === before);
  }));

class Listener extends GenServer<null, never, string, unknown, Pid> {
  #owner!: Pid;
  override init(owner: Pid): InitResult<null> {
    this.#owner = owner;
    return Next.ok(null);
  }
  override handleCast(message: string): CastResult<null> {
    this.self.send(this.#owner, message);
    return Next.noreply(null);
  }
}

test('the thread of an isolated process that has used a singleton ends after its last cast is delivered', () =>
  withNode(({ node }) =>
    node.run(async (self) => {
      const before = (await node.stats()).length;
      await Paxtor.whereis(Paxtor.name('one', waitsForEver));
      await Listener.start(self.pid, { name: { global: 'listener' } });
      await self.spawn(module, 'useNamesAndEnd', [], { isolated: true });
      assert.equal(await self.receive({ timeoutMs: 60_000 }), 'last');
      await until(async () => (await node.stats()).length === before);
    }),
  ));

test('a holder survives a block of its own thread, but loses the lock in time if the system thread blocks', async (t) => {
  const both = {
    cookie: 'secret',
    clusterSize: 1,
    peers: ['n1@127.0.0.1'],
    dataDir: null,
    bootstrap: 'new',
  } as const;
  const options = { ...both, logger: false, leaseMs: 2000, epmd: { port: await freePort() } } as const;
  const member = await startQuorate({ ...options, name: 'n1@127.0.0.1' });
  const client = await startQuorate({ ...options, name: 'n2@127.0.0.1' });
  t.after(() => Promise.all([client.stop(), member.stop()]));
  await client.ready();
  const hold = await new Promise<Hold>((resolve) =>
    client.node.spawn(async (self) => {
      resolve(await Paxtor.lock('job', { self }));
      await self.receive();
    }),
  );
  await client.node.run((self) => holdFor(self, 2500));
  await until(() => hold.state !== 'doubtful');
  assert.equal(hold.state, 'held');
  const next = member.node.run(() => withLock('job', () => hold.state));
  await client.node.spawn(RACING, 'holdFor', [3500], { thread: client.node.systemThread });
  assert.equal(await next, 'lost');
});

const ENDS: Record<string, (node: LocalNode, self: Self, top: Pid) => unknown> = {
  'it is killed': (_node, self, top) => self.exit(top, Exit.kill),
  'its lock is lost': () => forceRelease('singleton', 'tree', 0, () => undefined),
  'the lock server dies while the thread of its first caller is blocked': async (node) => {
    await node.spawn(RACING, 'holdFor', [Infinity], { thread: 2 });
    node.killThread(node.systemThread);
  },
};

for (const [when, end] of Object.entries(ENDS))
  test(`the children of a singleton on a worker thread are killed when ${when}`, () =>
    withNode(
      ({ node }) =>
        node.run(async (self) => {
          // With delayed turns, the singleton may end before a process that was spawned on its thread has started.
          await self.spawn(RACING, 'delayTurns', [100], { thread: 3 });
          await self.spawn(module, 'useStubbornTree', [self.pid], { thread: 2 });
          const top = (await self.receive()) as Pid;
          const isGone = isDown(self.monitor(self.whereis('stubborn') as Pid));
          await end(node, self, top);
          await self.receive(isGone, { timeoutMs: 20_000 }).finally(() => node.killThread(2));
        }),
      { threads: 3 },
    ));

test('a singleton that has exited frees its lock, even if its thread blocks directly afterwards', () =>
  withNode(
    ({ node }) =>
      node.run(async (self) => {
        const start = (own: Self): Promise<Pid> => own.spawn(module, 'endAndLoop', [], { thread: 2, link: true });
        self.send(await Paxtor.whereis(Paxtor.name('brief', start)), 'end');
        await runWithLocks('test', 'singleton', ['brief'], { timeoutMs: 20_000 }, () => null).finally(() =>
          node.killThread(2),
        );
      }),
    { threads: 2 },
  ));

test('with the shortest lease, a blocked holder is terminated within its time to stop', (t) =>
  withNode(
    ({ node }) =>
      node.run(async (self) => {
        const isGone = isDown(self.monitor((await startWork(t, self, 'withLock')).pid));
        const { mock } = t.mock.method(Threads.prototype, 'enforceKill');
        await withLock('job', { steal: true }, () => self.receive(isGone, { timeoutMs: 20_000 }));
        assert.ok(mock.calls.some(({ arguments: [, withinMs = Infinity] }) => withinMs < 10));
      }),
    { leaseMs: 250 },
  ));
