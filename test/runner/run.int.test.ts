/** Tests the test infrastructure: the runner's arguments, the cleanup of OS processes and the reservation of ports. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePort } from '../kit/ports.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { unlessSoak } from '../kit/soak.ts';

/** Runs Node.js outside the context of the test runner. */
function runNode(...args: readonly string[]): { readonly status: number | null; readonly stdout: string } {
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  return spawnSync(process.execPath, args, { cwd: repositoryRoot, encoding: 'utf8', env, timeout: 120_000 });
}

for (const pattern of [['--test-name-pattern=one sitting'], ['--test-name-pattern', 'one sitting']]) {
  test(`the option ${pattern.join(' ')} selects tests, not files`, () => {
    const { status, stdout } = runNode('dist/test/run.js', 'scripts/size', ...pattern);
    assert.match(stdout, /^1 test files on Node[^]* pass 1\n/);
    assert.equal(status, 0, stdout);
  });
}

test('a cleanup hook that throws does not leak an OS process or hang the test file', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-hooks-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const kit = join(repositoryRoot, 'dist', 'test', 'kit', 'programs.js');
  writeFileSync(
    join(directory, 'throws.mjs'),
    `import { test } from 'node:test';
     import { startProgram } from '${kit}';
     test('throws', async (t) => {
       t.after(() => { throw new Error('on purpose'); });
       // what it starts itself has its streams, and outlives it
       const program = startProgram(t, 'sh', ['-c', 'sleep 1000 & echo $!; exec sleep 1000']);
       console.log('program', program.child.pid, 'started', (await program.printed(/\\d+/))[0]);
     });`,
  );
  const { status, stdout } = runNode(join(directory, 'throws.mjs'));
  assert.equal(status, 1, stdout);
  assert.match(stdout, /on purpose/);
  const [, pid, left] = /program (\d+) started (\d+)/.exec(stdout) ?? [];
  process.kill(Number(left));
  assert.throws(() => process.kill(Number(pid), 0), { code: 'ESRCH' });
});

test('--times lists a file that runs alone and a file that does not', { skip: unlessSoak }, () => {
  const args = ['scripts/size', 'deployments/local', '--times', '--test-name-pattern=one sitting'];
  const { status, stdout } = runNode('dist/test/run.js', ...args);
  assert.match(stdout, /\d s {2}scripts\/size\.unit\.test\.ts$/m);
  assert.match(stdout, /\d s {2}deployments\/local\.int\.test\.ts$/m);
  assert.equal(status, 0, stdout);
});

test('an unknown option, an unknown tier and a word that matches no file are refused', () => {
  for (const args of [['--again'], ['--tier', 'quick'], ['no-such-file']]) {
    assert.equal(runNode('dist/test/run.js', ...args).status, 2, args.join(' '));
  }
});

test('freePort reserves a port by listening on the next port', async () => {
  const port = await freePort();
  const server = createServer();
  const listening = new Promise((resolve, reject) => {
    server.once('error', reject).listen(port + 1, '127.0.0.1', () => resolve(null));
  });
  await assert.rejects(listening, { code: 'EADDRINUSE' });
});
