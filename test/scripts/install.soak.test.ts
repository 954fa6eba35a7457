/** Installs the package from a git URL and from a tarball, and follows the quick start of the README. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { findBlocks } from '../docs/blocks.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { startProgram } from '../kit/programs.ts';
import { forNpm } from '../../scripts/environment.ts';
import { pack, stageRepository } from '../../scripts/package-check.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

const run = (cwd: string, program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { cwd, env: forNpm(), encoding: 'utf8', stdio: 'pipe' });

async function followQuickStart(t: TestContext, source: string): Promise<void> {
  const readme = readFileSync(join(repositoryRoot, 'README.md'), 'utf8');
  const command = /`([^`]*node --import tsx app\.mts)`/.exec(readme)?.[1];
  const program = findBlocks(readme).find(({ code }) => code.includes('startQuorate'));
  assert.ok(command !== undefined && program !== undefined);
  const directory = temporaryDirectory();
  writeFileSync(join(directory, 'package.json'), '{}');
  run(directory, 'npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', source, 'tsx');
  writeFileSync(join(directory, 'app.mts'), program.code);
  // These variables make this a container without a terminal, where only the command selects the mode.
  const app = startProgram(t, 'sh', ['-c', `exec env ${command}`], { NODE_ENV: '', container: 'test' }, directory);
  await app.printed(/^Dashboard: http/m);
  await app.printed(/^Running /m);
  app.kill('SIGTERM');
  await app.ended();
  const bare = startProgram(
    t,
    process.execPath,
    ['--import', 'tsx', 'app.mts'],
    { NODE_ENV: '', container: 'test' },
    directory,
  );
  assert.equal(await bare.ended(), 1);
  assert.match(bare.output(), /missing_mode/);
}

test('the quick start runs after an install from a tarball', async (t) => {
  await followQuickStart(t, pack(await stageRepository(temporaryDirectory()), temporaryDirectory()));
});

test('the quick start runs after an install from a git URL', async (t) => {
  // A new repository also has the changes that are not committed yet.
  const copy = temporaryDirectory();
  const files = run(repositoryRoot, 'git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard').split('\0');
  for (const file of files.filter((one) => one !== '' && existsSync(join(repositoryRoot, one))))
    cpSync(join(repositoryRoot, file), join(copy, file));
  run(copy, 'git', 'init');
  run(copy, 'git', 'add', '.');
  run(copy, 'git', '-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '--quiet', '-m', 'Copy');
  await followQuickStart(t, `git+${pathToFileURL(copy).href}`);
});
