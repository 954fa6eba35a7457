/**
 * `npm run fixtures -- DIRECTORY` records fixtures/<version>/ with the release that is installed in that directory,
 * together with `pg` and a Redis client. Each store is copied after its instances were killed. A second argument
 * replaces the version, because the package of 0.2.0 calls itself 0.1.0.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, lstatSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { test, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { findPrograms } from '../../bench/load/postgres-programs.ts';
import type { QuorateOptions } from '../../kv/index.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { freePort } from '../kit/ports.ts';
import { PostgresServer } from '../kit/postgres.ts';
import { startProgram } from '../kit/programs.ts';
import { RedisServerProgram, urlsOf } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { MINUTE_MS, RECORDED_AT, voterOptions } from './application.ts';
import { setClock, WITH_CLOCK } from './clock-program.ts';
import { SMALL } from './library.ts';

const application = resolve(process.argv[2] ?? '.');
const installed = join(application, 'node_modules', 'quorate');
const { version, bin } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as {
  version: string;
  bin: { quorate: string };
};
const fixtures = join(repositoryRoot, 'test', 'compatibility', 'fixtures', process.argv[3] ?? version);
mkdirSync(fixtures, { recursive: true });

async function write(
  t: TestContext,
  mode: string,
  nodes: QuorateOptions[],
  beforeKill = (): void => {},
): Promise<void> {
  setClock(RECORDED_AT);
  const args = [...WITH_CLOCK, join(import.meta.dirname, 'writer-program.js'), JSON.stringify(nodes)];
  const writer = startProgram(t, process.execPath, args, {}, application);
  const [, tokens] = await writer.printed(/^tokens (.*)\n/m);
  // This fails if the fixture exists, because it must never change.
  mkdirSync(join(fixtures, mode));
  writeFileSync(join(fixtures, mode, 'tokens.json'), `${tokens}\n`);
  beforeKill();
  writer.kill();
  await writer.ended();
}

function copy(source: string, target: string): void {
  // The socket that locks a directory cannot be copied, and a .gitignore would hide the fixture.
  const filter = (path: string): boolean => !lstatSync(path).isSocket() && !path.endsWith('.gitignore');
  cpSync(source, join(fixtures, target), { recursive: true, filter });
}

function backUp(mode: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): void {
  const command = [join(installed, bin.quorate), 'backup', join(fixtures, mode, 'backup.jsonl'), ...args];
  execFileSync(process.execPath, [...WITH_CLOCK, ...command], { cwd: application, env: { ...process.env, ...env } });
}

test('local mode and a backup', async (t) => {
  const dataDir = temporaryDirectory();
  await write(t, 'local', [{ local: true, dataDir }], () => backUp('local', ['--data-dir', dataDir]));
  copy(dataDir, 'local/data');
});

test('Paxos mode', async (t) => {
  const dataDir = temporaryDirectory();
  await write(t, 'paxos', voterOptions(dataDir, await freePort()));
  copy(dataDir, 'paxos/data');
});

test('Postgres mode and a backup', async (t) => {
  const { url } = await PostgresServer.start(t);
  await write(t, 'postgres', [{ postgres: url }], () => backUp('postgres', [], { QUORATE_POSTGRES: url }));
  const dump = execFileSync(join(findPrograms() ?? '', 'pg_dump'), ['--inserts', '--no-owner', url]);
  // Only psql understands the lines that start with a backslash.
  writeFileSync(join(fixtures, 'postgres', 'dump.sql'), String(dump).replace(/^(\\|--).*\n+/gm, ''));
});

test('Redis mode', async (t) => {
  // In this form of the append-only file, a test can replace the addresses of the servers.
  const start = (): Promise<RedisServerProgram> => RedisServerProgram.start(t, ['--aof-use-rdb-preamble', 'no']);
  const servers = await Promise.all([start(), start(), start()]);
  await write(t, 'redis', [{ redis: urlsOf(servers) }]);
  for (const server of servers) {
    const admin = await server.connect();
    await admin.bgRewriteAof();
    await until(async () => (await admin.info('persistence')).includes('aof_rewrite_in_progress:0'));
    await server.kill();
    copy(server.files, `redis/data/${server.port}`);
  }
});

test('a backup of the library', async (t) => {
  const [dataDir, file] = [temporaryDirectory(), join(temporaryDirectory(), 'backup')];
  const run = (...args: readonly string[]): unknown =>
    execFileSync(process.execPath, [...WITH_CLOCK, join(installed, bin.quorate), ...args, '--data-dir', dataDir]);
  setClock(RECORDED_AT);
  const given = [{ local: true, dataDir }, SMALL].map((value) => JSON.stringify(value));
  const args = [join(import.meta.dirname, 'library-program.js'), ...given];
  const writer = startProgram(t, process.execPath, args, {}, application);
  await writer.printed(/^written$/m);
  // The command of 0.1.0 needs a running instance, and cannot repair an actor.
  if (basename(fixtures) !== '0.1.0') {
    writer.kill('SIGTERM');
    await writer.ended();
    setClock(RECORDED_AT + 2 * MINUTE_MS);
    run('actors', 'destroy', 'shelf', 'repaired', '--force');
  }
  run('backup', file);
  writeFileSync(join(fixtures, 'library.jsonl.gz'), gzipSync(readFileSync(file)), { flag: 'wx' });
});
