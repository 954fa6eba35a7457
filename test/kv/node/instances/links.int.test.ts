/** Connections between OS processes in Postgres mode. Network namespaces stand in for different machines. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { withLock } from '../../../../kv/index.ts';
import { Journal, PROGRAM } from '../../../deployments/journal.ts';
import { NamespaceNetwork, skipWithoutNamespaces } from '../../../faults/namespaces.ts';
import { testProgram } from '../../../kit/package.ts';
import { freePort } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { startHolder } from '../../kit/holder.ts';
import type { CallReport } from '../../kit/caller-program.ts';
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

test('without listen everything works except calls to another machine, which fail at once', { skip }, async (t) => {
  const [journal, first, second] = await startTwo(t, {});
  const of = (kind: 'error' | 'increment'): unknown[] =>
    journal.entries(kind).flatMap(({ osPid, value }) => (osPid === second.child.pid ? value : []));
  await until(() => of('error').length >= 3 && of('increment').length >= 3);
  assert.deepEqual(new Set(of('error')), new Set(['noconnection']));
  for (const { value } of journal.entries('ready')) assert.match(String(value), /@127\.0\.0\.1$/);

  // The namespaces share their OS process IDs, as two machines may appear to. Without a connection between the nodes, a
  // missing OS process therefore does not prove that the holder is dead.
  const killedMs = Date.now();
  first.kill();
  await journal.untilWorking([second.child.pid]);
  const takeover = journal.entries('answer').find(({ osPid }) => osPid === second.child.pid);
  assert.ok((takeover?.atMs ?? 0) - killedMs > 5000, 'the singleton must wait for the lease');
  journal.assertCorrect(1);
});

test('without listen, calls to an actor or a singleton on another machine say why they fail', { skip }, async (t) => {
  const [server, network] = [await PostgresServer.start(t), await NamespaceNetwork.open([1, 2])];
  t.after(() => network.close());
  const callFrom = async (host: number): Promise<CallReport[]> => {
    const { execPath = '', execArgv = [] } = network.placeOf(host);
    const args = [...execArgv, testProgram('kv/kit/caller-program.js')];
    const program = startProgram(t, execPath, args, { QUORATE_POSTGRES: server.socketUrl });
    const [, json = ''] = await program.printed(/^calls (.*)\n/m);
    return JSON.parse(json) as CallReport[];
  };
  const errorsOf = (calls: CallReport[]): unknown[] => calls.map(({ error }) => error);
  assert.deepEqual(errorsOf(await callFrom(1)), [null, null]);
  const calls = await callFrom(2);
  // The messages of both conditions name the option `listen`.
  assert.deepEqual(errorsOf(calls), [
    { code: 'noconnection', condition: 'actor_not_linked', outcome: 'not-applied' },
    { code: 'noconnection', condition: 'singleton_not_linked', outcome: 'not-applied' },
  ]);
  for (const { tookMs } of calls) assert.ok(tookMs < 3000, `a call failed only after ${tookMs} ms`);
});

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
