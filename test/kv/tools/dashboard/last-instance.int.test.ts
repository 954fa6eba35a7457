/** What an operator sees after the last instance has gone, so that no instance has witnessed it. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { hostname } from 'node:os';
import { test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { ClusterResponse, Departure } from '../../../../kv/tools/dashboard/api-types.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { startProgram } from '../../../kit/programs.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { NodeProgram } from '../../kit/cluster-program.ts';
import type { Op } from './aftermath-program.ts';

const CLI = fileURLToPath(new URL('../../../../kv/tools/cli/main.js', import.meta.url));
const program = new URL('./aftermath-program.js', import.meta.url);
const skip = unlessSoak || skipWithoutPostgres();

async function start(t: TestContext, options: object): Promise<NodeProgram<Op>> {
  const app = new NodeProgram<Op>({ threads: 0, logger: false, leaseMs: 5000, ...options }, { program });
  t.after(() => app.kill());
  await app.started();
  await app.ask('ready');
  await app.ask('openAccount');
  return app;
}

const clusterAt = async (url: unknown): Promise<ClusterResponse> =>
  (await fetch(`${String(url)}data/cluster`)).json() as Promise<ClusterResponse>;
const summary = ({ how, osProcess }: Departure): string => `${how} ${osProcess?.host} ${osProcess?.pid}`;
const quorate = async (...args: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [CLI, ...args])).stdout;

test('in local mode, the next instance lists an earlier one only if that has crashed', async (t) => {
  const options = { local: true, dataDir: temporaryDirectory() };
  const stopped = [await start(t, options), await start(t, options), await start(t, options)];
  await Promise.all(stopped.map((app) => app.ask('stop')));
  const killed = await start(t, options);
  assert.deepEqual((await clusterAt(await killed.ask('observe'))).departures, []);
  await killed.kill();
  const url = await (await start(t, options)).ask('observe');
  await until(async () => (await clusterAt(url)).departures.length > 0);
  assert.deepEqual((await clusterAt(url)).departures.map(summary), [`lost ${hostname()} ${killed.pid}`]);
});

test('on Postgres, the commands say that the run has died and that no instance runs', { skip }, async (t) => {
  const { url } = await PostgresServer.start(t);
  const app = await start(t, { postgres: url });
  await app.ask('runJob');
  assert.match(await quorate('schedules', '--postgres', url), /running on/);
  await app.kill();
  assert.match(await quorate('schedules', '--postgres', url), /^import: .*\n {2}died on .*\n$/);
  assert.match(await quorate('status', '--postgres', url), /^warning: No instance is running/m);
});

test(
  'quorate observe keeps the departures after the application has stopped, and ignores commands',
  { skip },
  async (t) => {
    const { url: postgres } = await PostgresServer.start(t);
    const [killed, stopped] = [await start(t, { postgres }), await start(t, { postgres })];
    const observer = startProgram(t, process.execPath, [CLI, 'observe', '--postgres', postgres]);
    await observer.printed(/http:\S+/);
    const url = /http:\S+/.exec(observer.output())?.[0];
    await quorate('actors', '--postgres', postgres);
    await until(async () => (await clusterAt(url)).nodes.filter(({ failure }) => failure === null).length === 2);
    const events = (await clusterAt(url)).nodes.flatMap(({ report }) => report?.events ?? []);
    assert.deepEqual(
      events.filter(({ kind }) => kind === 'down'),
      [],
    );
    await killed.kill();
    await until(async () => (await clusterAt(url)).departures.length === 1);
    await stopped.ask('stop');
    await until(async () => (await clusterAt(url)).departures.length === 2);
    assert.deepEqual((await clusterAt(url)).departures.map(summary).sort(), [
      `left ${hostname()} ${stopped.pid}`,
      `lost ${hostname()} ${killed.pid}`,
    ]);
  },
);
