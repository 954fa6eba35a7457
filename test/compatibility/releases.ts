/** Builds the earlier releases from their commits. `TESTS_RELEASES` names a directory that keeps the builds. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { forNpm } from '../../scripts/environment.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { temporaryDirectory } from '../kit/directories.ts';

const COMMITS: Readonly<Record<string, string>> = {
  '0.1.0': 'c5a1327ab3f703d988ddb68896d83cfba2eb0b5f',
  '0.2.0': '8cfca2e7c120d51658114a2c7c563dea40615e93',
};
const RELEASES = process.env['TESTS_RELEASES'] ?? temporaryDirectory();

export const VERSIONS: readonly string[] = Object.keys(COMMITS);

/** The directory of an application that has the release installed. */
export function directoryOf(version: string): string {
  const directory = join(RELEASES, version);
  if (!existsSync(directory)) install(directory, COMMITS[version] as string);
  return directory;
}

function install(directory: string, commit: string): void {
  const run = (cwd: string, program: string, ...args: readonly string[]): unknown =>
    execFileSync(program, args, { cwd, env: forNpm(), stdio: 'pipe' });
  const source = temporaryDirectory();
  run(source, 'git', 'clone', '--quiet', '--no-checkout', repositoryRoot, '.');
  run(source, 'git', 'checkout', '--quiet', commit);
  run(source, 'npm', 'pack');
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'package.json'), '{}');
  // Both packages call themselves 0.1.0.
  run(
    directory,
    'npm',
    'install',
    '--no-audit',
    '--prefer-offline',
    join(source, 'quorate-0.1.0.tgz'),
    'pg',
    'ioredis',
  );
}
