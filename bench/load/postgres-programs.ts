/** Where the programs of the Postgres server are and how they can be run. The tests use this too. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chownSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Debian does not put the server's programs on the path. */
const DEBIAN_VERSIONS = '/usr/lib/postgresql';

export interface ProgramOptions {
  readonly cwd: string;
  readonly uid?: number;
  readonly gid?: number;
}

/** Returns the directory of the programs, which is empty if they are on the path. */
export function findPrograms(): string | undefined {
  const versions = existsSync(DEBIAN_VERSIONS) ? readdirSync(DEBIAN_VERSIONS) : [];
  const directories = ['', ...versions.map((version) => join(DEBIAN_VERSIONS, version, 'bin'))];
  return directories.find((directory) => spawnSync(join(directory, 'initdb'), ['--version']).status === 0);
}

/** Postgres and PgBouncer refuse to run as root, so root gives the directory to the user `nobody`. */
export function prepareDirectory(cwd: string): ProgramOptions {
  if (process.getuid?.() !== 0) return { cwd };
  const idOf = (flag: string): number => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
  const [uid, gid] = [idOf('-u'), idOf('-g')];
  chownSync(cwd, uid, gid);
  return { cwd, uid, gid };
}
