/** Connections between OS processes in Postgres mode. Network namespaces stand in for different machines. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { withLock } from '../../../../kv/index.ts';
import { Journal, PROGRAM } from '../../../deployments/journal.ts';
import { NamespaceNetwork, skipWithoutNamespaces } from '../../../faults/namespaces.ts';
import { freePort } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { startHolder } from '../../kit/holder.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { startInstances, type Instance } from './store.ts';

const skip = skipWithoutPostgres() || skipWithoutNamespaces();

/** Starts two instances, of which the first runs the singleton. Both reach the database through its Unix socket. */
async function startTwo(t: TestContext, more: Readonly<Record<string, string>>): Promise<[Journal, Program, Program]> {
  const [server, network, journal] = [
    await PostgresServer.start(t),
    await NamespaceNetwork.open([1, 2]),
    new Journal(),
  ];
  const environment = { ...journal.environment, ...more, QUORATE_POSTGRES: server.socketUrl };
  const start = (host: number): Program => {
    const { execPath = '', execArgv = [] } = network.placeOf(host);
    return startProgram(t, execPath, [...execArgv, PROGRAM], environment);
  };
  const first = start(1);
  t.after(() => network.close());
  await journal.untilWorking([first.child.pid]);
  return [journal, first, start(2)];
}

test(
  'without listen, an instance on another machine calls the singleton through the relay',
  { skip: unlessSoak || skip },
  async (t) => {
    const [journal, first, second] = await startTwo(t, {});
    await journal.untilWorking([first.child.pid, second.child.pid]);
    assert.deepEqual(new Set(journal.entries('answer').map(({ value }) => value)), new Set([first.child.pid]));
    assert.deepEqual(journal.entries('error'), []);
    for (const { value } of journal.entries('ready')) assert.match(String(value), /@127\.0\.0\.1$/);

    // The namespaces share their OS process IDs, as two machines may appear to. Without a direct link between the
    // nodes, a missing OS process therefore does not prove that the holder is dead.
    const killedMs = Date.now();
    first.kill();
    await journal.untilWorking([second.child.pid]);
    const takeover = journal.entries('answer').find(({ value }) => value === second.child.pid);
    assert.ok((takeover?.atMs ?? 0) - killedMs > 5000, 'the singleton must wait for the lease');
    journal.assertCorrect(1);
  },
);

test(
  'a killed holder with an explicit name keeps its lock until its lease expires',
  { skip: skipWithoutPostgres() },
  async (t) => {
    const server = await PostgresServer.start(t);
    const options = { postgres: server.socketUrl, namespace: 'named', leaseMs: 5000 };
    const explicitName = async (): Promise<string> => `quorate-${await freePort()}-web@127.0.0.1`;
    const [survivor] = (await startInstances(t, 1, { ...options, name: await explicitName() })) as [Instance];
    const name = await explicitName();
    const holder = await startHolder(t, 'lock', { ...options, name });
    await until(() => survivor.quorate.node.nodes().includes(name));

    // A clone of this machine could run a node of the same name, so the link and the missing OS process prove nothing.
    const killedMs = performance.now();
    holder.kill();
    const waitedMs = await survivor(() => withLock('lock', { timeoutMs: 60_000 }, () => performance.now() - killedMs));
    assert.ok(waitedMs > 3000, `the lock moved after ${waitedMs} ms`);
  },
);

test('with listen, the instances connect with the cookie from the database', { skip }, async (t) => {
  const [journal, first, second] = await startTwo(t, { QUORATE_LISTEN: ':4370' });
  await journal.untilWorking([first.child.pid, second.child.pid]);
  assert.deepEqual(new Set(journal.entries('answer').map(({ value }) => value)), new Set([first.child.pid]));
  assert.deepEqual(journal.entries('error'), []);
});
