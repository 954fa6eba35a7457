/** The deployment program on a real Postgres server, with OS processes as instances. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Link } from '../faults/link.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../kit/postgres.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import { unlessSoak } from '../kit/soak.ts';
import { Journal, PROGRAM } from './journal.ts';

async function runFleet(t: TestContext, isPooled: boolean): Promise<void> {
  const server = await PostgresServer.start(t);
  const link = await Link.open(Math.random);
  link.setTarget(isPooled ? await server.startPooler() : server.port);
  const journal = new Journal();
  const environment = { ...journal.environment, QUORATE_POSTGRES: urlAt(link.port) };
  const [running, all]: [Program[], Program[]] = [[], []];
  const untilWorking = (): Promise<void> => journal.untilWorking(running.map(({ child }) => child.pid));
  const scaleTo = async (count: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
    while (running.length < count)
      running.push((all[all.length] = startProgram(t, process.execPath, [PROGRAM], environment)));
    // The oldest instances go first, because one of them runs the singleton.
    await Promise.all(running.splice(0, running.length - count).map((one) => (one.kill(signal), one.ended())));
    if (count > 0) await untilWorking();
  };
  t.after(() => link.close());

  for (const count of [1, 5, 2, 0, 1, 3]) await scaleTo(count);
  await scaleTo(2, 'SIGKILL');
  await server.stop();
  await server.resume();
  await untilWorking();
  link.freezeConnections();
  await untilWorking();
  await scaleTo(0);

  journal.assertCorrect(1);
  assert.equal(new Set(journal.entries('ready').map(({ value }) => value)).size, all.length);
  for (const one of all) assert.doesNotMatch(one.output(), / (?:lease_lost|backend_data_lost):/);
}

describe(
  'instances scale, die, and outlast a restart of the database and frozen connections',
  { skip: skipWithoutPostgres() },
  () => {
    it('directly', (t) => runFleet(t, false));
    it('through PgBouncer', { skip: unlessSoak }, (t) => runFleet(t, true));
  },
);
