/** `Bucket` and `Cluster` under an application's own supervisor, on a node that `startQuorate` has not started. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Bucket, Cluster, kv, PauseUntil, PaxosKV } from '../../../kv/index.ts';
import { resetDataDirectories } from '../../../kv/storage/data-directory.ts';
import { CLUSTER } from '../../../kv/server/cast.ts';
import { Exit, hasCode, LocalNode, type Pid } from '../../../runtime/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';

const MINE = { bucket: 'Mine', noQuorum: 'retry', timeoutMs: 60_000 } as const;
const nameOf = (number: number): string => `n${number}@127.0.0.1`;

interface Application {
  readonly node: LocalNode;
  readonly dataDir: string;
  /** The codes that the node's logger has received. */
  readonly codes: readonly string[];
  start(): Promise<Pid>;
  stop(supervisor: Pid): Promise<void>;
}

/** Starts `count` nodes for a cluster of `clusterSize`, but not their supervisors. */
async function createApplications(
  context: TestContext,
  { count, clusterSize = count, threads }: { count: number; clusterSize?: number; threads: { threads?: number } },
): Promise<Application[]> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-embedded-'));
  const epmd = { port: await freePort() };
  const founders = Array.from({ length: clusterSize }, (_, i) => nameOf(i + 1));
  const all: Application[] = [];
  context.after(async () => {
    for (const { node } of all.toReversed()) await node.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  for (let number = 1; number <= count; number++) {
    const codes: string[] = [];
    const logger = (_level: string, _text: string, { code }: { code: string }): void => void codes.push(code);
    const node = await LocalNode.start({ name: nameOf(number), cookie: 'secret', epmd, logger, ...threads });
    const dataDir = join(directory, String(number));
    const children = [
      Bucket.childSpec({ bucket: 'Mine' }),
      PauseUntil.childSpec(() => PaxosKV.waitForBucket('Mine')),
      Cluster.childSpec({ clusterSize, founders, dataDir, replaceAfterMs: Infinity }),
    ];
    const start = (): Promise<Pid> =>
      node.run(async (self) => {
        const supervisor = await Supervisor.startLink({ strategy: 'oneForOne', children });
        self.unlink(supervisor);
        return supervisor;
      });
    all.push({ node, dataDir, codes, start, stop: (supervisor) => node.run(() => Supervisor.stop(supervisor)) });
  }
  return all;
}

const write = ({ node }: Application, value: number): Promise<unknown> => node.run(() => kv.set('key', value, MINE));
const read = ({ node }: Application): Promise<unknown> => node.run(() => kv.get('key', MINE));

for (const [label, threads] of Object.entries({ 'default threads': {}, 'threads: 0': { threads: 0 } })) {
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
