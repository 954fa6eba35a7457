/**
 * `locks` must have the type of `navigator.locks` in TypeScript's DOM library. The repository is compiled without that
 * library, so this test compiles a separate program.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';

const IMPORT = `import { locks } from '${join(repositoryRoot, 'dist', 'kv', 'index.js')}';`;
const PROGRAM = `${IMPORT}
const manager: LockManager = locks;
async function work(some: LockManager): Promise<number> {
  const length = await some.request('name', (lock: Lock | null) => lock?.name.length ?? 0);
  return some.request('name', { mode: 'shared', ifAvailable: true }, async () => length);
}
const options: LockOptions = { mode: 'exclusive', signal: new AbortController().signal };
const given: Promise<number> = locks.request('name', options, async (lock: Lock | null) => lock?.mode.length ?? 0);
const snapshot: Promise<LockManagerSnapshot> = locks.query();
void [work(manager), work(locks), given, snapshot];

// @ts-expect-error there is no such mode
void locks.request('name', { mode: 'both' }, () => 1);
// @ts-expect-error the result is a number
const text: Promise<string> = locks.request('name', () => 1);
// @ts-expect-error the method request is missing
const none: LockManager = { query: locks.query };
void [text, none];
`;

function compile(program: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-types-'));
  const file = join(directory, 'program.mts');
  writeFileSync(file, program);
  const options = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', '--target', 'es2022'];
  const libraries = ['--lib', 'es2023,esnext.disposable,dom', '--types', 'node'];
  const types = ['--typeRoots', join(repositoryRoot, 'node_modules', '@types')];
  const tsc = join(repositoryRoot, 'node_modules', 'typescript', 'bin', 'tsc');
  const { stdout, error } = spawnSync(process.execPath, [tsc, ...options, ...libraries, ...types, file], {
    cwd: directory,
    encoding: 'utf8',
  });
  rmSync(directory, { recursive: true });
  if (error !== undefined) throw error;
  return stdout;
}

test('locks is assignable to the DOM type LockManager', () => {
  assert.equal(compile(PROGRAM), '');
  assert.match(compile(`${IMPORT}\nexport const one: Lock = locks;`), /is missing the following properties/);
});
