/** A real Postgres server for one test. If Postgres is missing the test is skipped, except with `CI=true`. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from './ports.ts';
import { endWithTest, type Owner } from './programs.ts';
import { until } from './wait.ts';

/** Debian does not put the server's programs on the path. */
const DEBIAN_VERSIONS = '/usr/lib/postgresql';

/** Returns the directory of the programs, which is empty if they are on the path. */
function findPrograms(): string | undefined {
  const versions = existsSync(DEBIAN_VERSIONS) ? readdirSync(DEBIAN_VERSIONS) : [];
  const directories = ['', ...versions.map((version) => join(DEBIAN_VERSIONS, version, 'bin'))];
  return directories.find((directory) => spawnSync(join(directory, 'initdb'), ['--version']).status === 0);
}

/** For the `skip` option of a test. */
export function skipWithoutPostgres(): string | false {
  if (findPrograms() !== undefined || process.env['CI'] === 'true') return false;
  return 'Postgres is not installed (with CI=true this is a failure)';
}

/** Postgres refuses to run as root. */
function giveToNobody(directory: string): { uid: number; gid: number } {
  const idOf = (flag: string): number => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
  const [uid, gid] = [idOf('-u'), idOf('-g')];
  chownSync(directory, uid, gid);
  return { uid, gid };
}

/** Resolves to the URL of an empty database. */
export async function startPostgres(test: Owner): Promise<string> {
  const programs = findPrograms() ?? '';
  const directory = mkdtempSync(join(tmpdir(), 'quorate-postgres-'));
  const options = { cwd: directory, ...(process.getuid?.() === 0 ? giveToNobody(directory) : {}) };
  execFileSync(join(programs, 'initdb'), ['-D', '.', '-U', 'test', '-A', 'trust', '--no-locale', '--no-sync'], options);
  const port = await freePort();
  const args = ['-D', '.', '-h', '127.0.0.1', '-p', String(port), '-k', '', '-F'];
  const server = spawn(join(programs, 'postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(server, 'close');
  endWithTest(test, server);
  test.after(async () => {
    // Unlike SIGKILL, this signal also stops the server's children and frees its shared memory.
    server.kill('SIGQUIT');
    await closed;
    rmSync(directory, { recursive: true, force: true });
  });
  let log = '';
  server.stderr.on('data', (chunk: Buffer) => (log += String(chunk)));
  await until(() => log.includes('ready to accept connections') || server.exitCode !== null, 'Postgres to start');
  if (server.exitCode !== null) throw new Error(log);
  return `postgres://test@127.0.0.1:${port}/postgres`;
}
