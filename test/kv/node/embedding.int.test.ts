/** `Bucket` and `Cluster` under an application's own supervisor, on a node that `startQuorate` has not started. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Bucket, Cluster, kv, leader, PauseUntil, PaxosKV, Paxtor, withLock } from '../../../kv/index.ts';
import { resetDataDirectories } from '../../../kv/storage/data-directory.ts';
import { CLUSTER } from '../../../kv/servers/casts.ts';
import { Exit, hasCode, LocalNode, type Pid, type Self } from '../../../runtime/index.ts';
import {
  GenServer,
  Next,
  Supervisor,
  type Call,
  type CallResult,
  type ChildSpec,
  type InitResult,
} from '../../../supervisors/index.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { isSoak } from '../../kit/soak.ts';

const MINE = { bucket: 'Mine', noQuorum: 'retry', timeoutMs: 60_000 } as const;
/** A takeover that waits for this lease to expire is too slow for `TAKEOVER`. */
const LEASE_MS = 20_000;
const TAKEOVER = { timeoutMs: 12_000 };
const nameOf = (number: number): string => `n${number}@127.0.0.1`;

interface Application {
  readonly node: LocalNode;
  readonly dataDir: string;
  /** The codes that the node's logger has received. */
  readonly codes: readonly string[];
  /** `more` children start after the cluster service. */
  start(...more: ChildSpec[]): Promise<Pid>;
  stop(supervisor: Pid): Promise<void>;
}

interface Setup {
  readonly count: number;
  readonly clusterSize?: number;
  readonly threads: { threads?: number };
  readonly leaseMs?: number;
}

/** Starts `count` nodes for a cluster of `clusterSize`, but not their supervisors. */
async function createApplications(
  context: TestContext,
  { count, clusterSize = count, threads, leaseMs = LEASE_MS }: Setup,
): Promise<Application[]> {
  const directory = temporaryDirectory();
  const epmd = { port: await freePort() };
  const peers = Array.from({ length: clusterSize }, (_, i) => nameOf(i + 1));
  const all: Application[] = [];
  context.after(async () => {
    for (const { node } of all.toReversed()) await node.stop();
  });
  for (let number = 1; number <= count; number++) {
    const codes: string[] = [];
    const logger = (_level: string, _text: string, { code }: { code: string }): void => void codes.push(code);
    const node = await LocalNode.start({ name: nameOf(number), cookie: 'secret', epmd, logger, ...threads });
    const dataDir = join(directory, String(number));
    const children = [
      Bucket.childSpec({ bucket: 'Mine' }),
      PauseUntil.childSpec(() => PaxosKV.waitForBucket('Mine')),
      Cluster.childSpec({ clusterSize, peers, dataDir, replaceAfterMs: Infinity, leaseMs }),
    ];
    const start = (...more: ChildSpec[]): Promise<Pid> =>
      node.run(async (self) => {
        const supervisor = await Supervisor.startLink({ strategy: 'oneForOne', children: [...children, ...more] });
        self.unlink(supervisor);
        return supervisor;
      });
    all.push({ node, dataDir, codes, start, stop: (supervisor) => node.run(() => Supervisor.stop(supervisor)) });
  }
  return all;
}

const write = ({ node }: Application, value: number): Promise<unknown> => node.run(() => kv.set('key', value, MINE));
const read = ({ node }: Application): Promise<unknown> => node.run(() => kv.get('key', MINE));

for (const [label, threads] of Object.entries({
  'default threads': {},
  ...(isSoak && { 'threads: 0': { threads: 0 } }),
})) {
  test(`Bucket, PauseUntil and Cluster run under a supervisor of the application (${label})`, async (context) => {
    const [app] = (await createApplications(context, { count: 1, threads })) as [Application];
    await assert.rejects(app.node.run(Cluster.status), { code: 'no_cluster' });
    const first = await app.start();
    await write(app, 1);
    await until(() => app.codes.includes('quorum_reached'));
    await assert.rejects(resetDataDirectories([app.dataDir]), { code: 'state_in_use' });
    await app.stop(first);

    const second = await app.start();
    assert.equal(await read(app), 1);
    await app.stop(second);
    await resetDataDirectories([app.dataDir]);
  });

  test(`three embedded members share a bucket, and one that stops hands its vote over (${label})`, async (context) => {
    const all = await createApplications(context, { count: 4, clusterSize: 3, threads });
    const [n1, n2, n3, n4] = all as [Application, Application, Application, Application];
    const [, leaving] = await Promise.all([n1.start(), n2.start(), n3.start()]);
    await write(n1, 7);
    assert.equal(await read(n3), 7);
    await until(async () => (await n1.node.run(Cluster.status)).connected === 3);
    await n4.start();
    await until(() => n4.codes.includes('quorum_reached'));
    await write(n4, 8);

    await n2.stop(leaving);
    await resetDataDirectories([n2.dataDir]);
    assert.deepEqual((await n4.node.run(Cluster.status)).members.toSorted(), [1, 3, 4].map(nameOf));
    assert.equal(await read(n4), 8);
  });
}

/** Connects the nodes to each other, and then starts a cluster service for five voters without `peers` on each. */
async function startWithoutPeers(context: TestContext, names: readonly string[]): Promise<LocalNode[]> {
  const epmd = { port: await freePort() };
  const nodes: LocalNode[] = [];
  context.after(async () => {
    for (const node of nodes.toReversed()) await node.stop();
  });
  for (const name of names) {
    const node = await LocalNode.start({
      name: `${name}@127.0.0.1`,
      cookie: 'secret',
      epmd,
      logger: false,
      threads: 0,
    });
    nodes.push(node);
    for (const other of nodes.slice(0, -1)) await node.connect(other.name);
  }
  for (const node of nodes) {
    const children = [Cluster.childSpec({ clusterSize: 5, dataDir: temporaryDirectory() })];
    await node.run(async (self) => self.unlink(await Supervisor.startLink({ children })));
  }
  return nodes;
}

test('without peers, three of the nodes n1 to n5 are a quorum of five', async (context) => {
  for (const node of await startWithoutPeers(context, ['n1', 'n2', 'n4']))
    await until(async () => (await node.run(Cluster.status)).hasQuorum);
});

// Three other connected nodes could do the same, and both groups would have a quorum of five.
for (const [names, code] of [
  [['a1', 'b1', 'c1'], 'bootstrap_waiting'],
  [['n6', 'n7', 'n8'], 'cluster_not_found'],
] as const) {
  test(`connected nodes without a common list of peers do not bootstrap, and report ${code}`, async (context) => {
    for (const node of await startWithoutPeers(context, names)) {
      await until(async () => (await node.run(Cluster.status)).conditions.some((one) => one.code === code));
      assert.equal((await node.run(Cluster.status)).cluster, null);
    }
  });
}

test('the supervisor restarts an embedded cluster service that was killed', async (context) => {
  const [app] = (await createApplications(context, { count: 1, threads: {} })) as [Application];
  await app.start();
  await write(app, 1);
  const killed = app.node.whereis(CLUSTER) as Pid;
  await app.node.run(async (self) => self.exit(killed, Exit.kill));
  await until(() => app.node.whereis(CLUSTER)?.equals(killed) === false);
  assert.equal(await read(app), 1);
});

test('an embedded cluster service does not start on a data directory that is in use', async (context) => {
  const [app, other] = (await createApplications(context, { count: 2, threads: {} })) as [Application, Application];
  await app.start();
  const children = [Cluster.childSpec({ clusterSize: 1, dataDir: app.dataDir })];
  await other.node.run(async (self) => {
    self.trapExit(true);
    await assert.rejects(Supervisor.startLink({ children }), ({ cause }: Error) => hasCode(cause, 'state_in_use'));
  });
});

class Locator extends GenServer<null, Call<'where', string>, never> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }

  override handleCall(): CallResult<null, string> {
    return Next.reply(this.self.node, null);
  }
}

const SINGLETON = Paxtor.name('singleton', Locator);
const GLOBAL = { global: 'name' };

/** Takes a lock, a leadership, a singleton and a global name, and keeps them. Resolves to the lock's token. */
function takeEverything({ node }: Application): Promise<number> {
  const take = async (self: Self): Promise<number> => {
    const { token } = await Paxtor.lock('lock', TAKEOVER);
    const leadership = await leader.campaign('election', self.node, TAKEOVER);
    leadership.hold.signal.addEventListener('abort', () => void leadership.resign());
    assert.equal(await Locator.call(Paxtor.name('singleton', Locator, { placement: 'local' }), 'where'), self.node);
    await Locator.start(undefined, { name: GLOBAL });
    return token;
  };
  return new Promise((resolve, reject) =>
    node.spawn((self) =>
      take(self)
        .then(resolve, reject)
        .then(() => self.receive()),
    ),
  );
}

async function assertOwner({ node }: Application, owner: Application): Promise<void> {
  await node.run(async () => {
    assert.equal(await withLock('lock', { ifAvailable: true }, (hold) => hold), null);
    assert.equal((await leader.current('election'))?.value, owner.node.name);
    assert.equal(await Locator.call(SINGLETON, 'where'), owner.node.name);
    assert.equal(await GenServer.call(GLOBAL, 'where'), owner.node.name);
  });
}

for (const [label, threads] of Object.entries({
  'default threads': {},
  ...(isSoak && { 'threads: 0': { threads: 0 } }),
})) {
  test(`locks, leaders, singletons and global names move when an embedded tree stops (${label})`, async (context) => {
    const all = await createApplications(context, { count: 3, threads });
    const [n1, n2, n3] = all as [Application, Application, Application];
    const [first, second] = await Promise.all([n1.start(), n2.start(), n3.start()]);
    await Promise.all(all.map((app) => write(app, 1)));
    const tokens = [await takeEverything(n1)];
    await assertOwner(n3, n1);

    await n1.stop(first);
    await assert.rejects(
      n1.node.run(() => withLock('lock', () => 1)),
      { code: /^(?:stopped|no_bucket)$/ },
    );
    tokens.push(await takeEverything(n2));
    await assertOwner(n3, n2);

    await n1.start();
    await write(n1, 2);
    await assertOwner(n1, n2);
    await n2.stop(second);
    tokens.push(await takeEverything(n1));
    await assertOwner(n3, n1);
    assert.ok(tokens.every((token, i) => Number.isSafeInteger(token) && token > (tokens[i - 1] ?? 0)));
  });

  test(`a singleton and a global name can be children of an embedded tree (${label})`, async (context) => {
    const [app] = (await createApplications(context, { count: 1, threads })) as [Application];
    for (let run = 0; run < 2; run++) {
      const supervisor = await app.start(
        PauseUntil.childSpec(() => PaxosKV.waitForBucket('Paxtor')),
        Paxtor.childSpec('singleton', Locator),
        Locator.childSpec(undefined, { name: GLOBAL }),
      );
      await until(async () => (await app.node.run(() => Paxtor.lookup(SINGLETON))) !== undefined);
      assert.equal(await app.node.run(() => GenServer.call(GLOBAL, 'where')), app.node.name);
      await app.stop(supervisor);
    }
  });

  test(`an embedded tree lets a function under a lock finish before it stops (${label})`, async (context) => {
    const [app] = (await createApplications(context, { count: 1, threads })) as [Application];
    const supervisor = await app.start();
    let stopped: Promise<void> | undefined;
    await app.node.run(() =>
      withLock('lock', async ({ signal }) => {
        stopped = app.stop(supervisor);
        await until(() => signal.aborted);
        await write(app, 7);
      }),
    );
    await stopped;
    const restarted = await app.start();
    assert.equal(await app.node.run(() => withLock('lock', TAKEOVER, () => kv.get('key', MINE))), 7);
    await app.stop(restarted);
  });
}

test('a lock is lost with an embedded cluster service that was killed, and can be taken again', async (context) => {
  const [app] = (await createApplications(context, { count: 1, threads: {}, leaseMs: 2000 })) as [Application];
  await app.start();
  const killService = (self: Self): Promise<void> =>
    withLock('lock', ({ signal }) => {
      self.exit(app.node.whereis(CLUSTER) as Pid, Exit.kill);
      return until(() => signal.aborted);
    });
  await assert.rejects(app.node.run(killService), { code: 'lock_lost' });
  await write(app, 1);
  assert.equal(await app.node.run(() => withLock('lock', () => 'again')), 'again');
});
