/** Instances in Postgres mode that run on different machines, which are network namespaces here. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Journal, PROGRAM } from '../../deployments/journal.ts';
import { NamespaceNetwork, skipWithoutNamespaces } from '../../faults/namespaces.ts';
import { PostgresServer, skipWithoutPostgres } from '../../kit/postgres.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

const skip = skipWithoutPostgres() || skipWithoutNamespaces();

/** The first instance runs the singleton. Both reach the database through its Unix socket. */
async function startTwo(t: TestContext, more: Readonly<Record<string, string>>): Promise<[Journal, Program, Program]> {
  const [server, network, journal] = [
    await PostgresServer.start(t),
    await NamespaceNetwork.open([1, 2]),
    new Journal(t),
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

  // The namespaces share their process ids, as two machines may seem to. Without a link that proves nothing.
  const killedMs = Date.now();
  first.kill();
  await journal.untilWorking([second.child.pid]);
  const takeover = journal.entries('answer').find(({ osPid }) => osPid === second.child.pid);
  assert.ok((takeover?.atMs ?? 0) - killedMs > 5000, 'the singleton must wait for the lease');
  journal.assertCorrect(1);
});

test('with listen the instances link, with the cookie from the database', { skip }, async (t) => {
  const [journal, first, second] = await startTwo(t, { QUORATE_LISTEN: ':4370' });
  await journal.untilWorking([first.child.pid, second.child.pid]);
  assert.deepEqual(new Set(journal.entries('answer').map(({ value }) => value)), new Set([first.child.pid]));
  assert.deepEqual(journal.entries('error'), []);
});
