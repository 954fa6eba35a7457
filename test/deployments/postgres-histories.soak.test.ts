/**
 * Checks that the histories of several OS processes are linearizable while instances, connections and Postgres fail.
 */
import assert from 'node:assert/strict';
import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { checkHistory, type Violation } from '../faults/check.ts';
import { readHistory } from '../faults/history.ts';
import { Link } from '../faults/link.ts';
import { kindOf } from '../faults/registers.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { PostgresServer, programsOfVersion, skipWithoutPostgres, urlAt } from '../kit/postgres.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import { isSoak } from '../kit/soak.ts';
import { until } from '../kit/wait.ts';

const PROGRAM = fileURLToPath(new URL('../faults/kv-program.js', import.meta.url));
const INSTANCES = 3;
/** Between two faults, each instance completes this many operations on keys, and a tenth as many on the lock. */
const OPERATIONS = isSoak ? 100 : 20;

interface Run {
  readonly server: PostgresServer;
  readonly link: Link;
  /** Kills the oldest instance and starts another. */
  replaceInstance(): void;
  /** Resolves when every instance has used the keys and the lock again. */
  untilWorking(): Promise<void>;
  killInstances(): Promise<void>;
  /** Lets a new instance read every key, and checks the whole history. */
  check(): Promise<Violation[]>;
}

async function startRun(t: TestContext, server: PostgresServer, port: number, instances = INSTANCES): Promise<Run> {
  // Each OS process of a long run listens for the end of the test.
  setMaxListeners(50, t.signal);
  const link = await Link.open(Math.random);
  t.after(() => link.close());
  link.setTarget(port);
  const directory = temporaryDirectory();
  const paths: string[] = [];
  const start = (...keys: string[]): Program => {
    const path = join(directory, String(paths.length));
    paths.push(path);
    const environment = { QUORATE_POSTGRES: urlAt(link.port) };
    return startProgram(t, process.execPath, [PROGRAM, path, ...keys], environment);
  };
  const running = Array.from({ length: instances }, () => start());
  const untilProgress = async (instance: Program): Promise<void> => {
    const from = instance.output().length;
    const count = (line: string): number => instance.output().slice(from).split(line).length - 1;
    const hasEnded = (): boolean => instance.child.exitCode !== null;
    const describeLog = (): string => `progress of an instance:\n${instance.output().replaceAll(/^used .*\n/gm, '')}`;
    const hasWorked = (): boolean => count('used a key') >= OPERATIONS && count('used the lock') >= OPERATIONS / 10;
    await until(() => hasEnded() || hasWorked(), describeLog);
    assert.ok(!hasEnded(), describeLog());
  };
  return {
    server,
    link,
    replaceInstance() {
      running.shift()?.kill();
      running.push(start());
    },
    untilWorking: async () => void (await Promise.all(running.map(untilProgress))),
    killInstances: async () => void (await Promise.all(running.map((one) => (one.kill(), one.ended())))),
    async check() {
      const keys = new Set(readHistory(paths).operations.map(({ key }) => key));
      const reader = start(...[...keys].filter((key) => kindOf(key) !== 'mutex'));
      assert.equal(await reader.ended(), 0, reader.output());
      const { operations, counts, failures } = readHistory(paths);
      t.diagnostic(JSON.stringify({ ...counts, failures }));
      return checkHistory(operations);
    },
  };
}

/** Holds back the replies until another request has been sent, so that a commit is likely to lose its reply. */
async function withholdReplies(link: Link): Promise<void> {
  link.set({ kind: 'slow', delayMs: 5, jitterMs: 0 });
  const sent = link.chunksSent;
  await until(() => link.chunksSent >= sent + 2 * INSTANCES);
  link.set({ kind: 'silent', towards: 'back' });
  // The timers of the slow link have fired when this one fires.
  await new Promise((resolve) => setTimeout(resolve, 10));
}

type Fault = (run: Run) => Promise<unknown> | void;

const cut: Fault = async ({ link }) => {
  await withholdReplies(link);
  link.set({ kind: 'cut' });
  link.set({ kind: 'open' });
};

const FAULTS: readonly Fault[] = [
  cut,
  (run) => run.replaceInstance(),
  ({ server }) => server.stop('SIGQUIT').then(() => server.resume()),
  cut,
  ({ server }) => server.stop('SIGINT').then(() => server.resume()),
  // Behind PgBouncer, this cuts the connections between the pooler and the server.
  ({ server }) =>
    server.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`),
];

const SLOW_FAULTS: readonly Fault[] = [
  ({ link }) => link.freezeConnections(),
  async (run) => {
    await withholdReplies(run.link);
    await run.server.stop('SIGQUIT');
    run.link.set({ kind: 'cut' });
    run.link.set({ kind: 'open' });
    await run.server.resume();
    run.replaceInstance();
  },
];

async function checkUnderFaults(t: TestContext, major: number | undefined, isPooled: boolean): Promise<void> {
  const server = await PostgresServer.start(t, major === undefined ? {} : { programs: programsOfVersion(major) });
  const [version] = await server.query<{ server_version: string }>('SHOW server_version');
  if (major !== undefined) assert.equal(parseInt(version?.server_version ?? ''), major);
  const run = await startRun(t, server, isPooled ? await server.startPooler() : server.port);
  await run.untilWorking();
  for (const fault of isSoak ? Array.from({ length: 2 }, () => [...FAULTS, ...SLOW_FAULTS]).flat() : FAULTS) {
    await fault(run);
    await run.untilWorking();
  }
  await run.killInstances();
  assert.deepEqual(await run.check(), []);
}

describe('histories under kills, restarts and cut connections', { skip: skipWithoutPostgres() }, () => {
  for (const major of [undefined, 13, 18]) {
    const isMissing = major !== undefined && programsOfVersion(major) === undefined;
    const skip = isMissing && `runs in .ci/nightly, which sets TESTS_POSTGRES_${major}`;
    describe(`are linearizable on Postgres ${major ?? 'as installed'}`, { skip, concurrency: true }, () => {
      it('directly', (t) => checkUnderFaults(t, major, false));
      it('through PgBouncer', (t) => checkUnderFaults(t, major, true));
    });
  }

  it('are rejected if the server loses committed writes (negative control)', async (t) => {
    const server = await PostgresServer.start(t);
    const restore = await server.backUp();
    const run = await startRun(t, server, server.port, 1);
    await run.untilWorking();
    await run.killInstances();
    await restore();
    assert.ok((await run.check()).some(({ what }) => what === 'not linearizable'));
  });
});
