/** What the tests stand on: the runner's arguments, and that nothing of a test outlives it or is in another's way. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePort } from '../kit/ports.ts';
import { UNSAFE } from '../kit/safety.ts';
import { repositoryRoot } from './repository.ts';

/** As if no test runner had started it. */
function runNode(...args: readonly string[]): { readonly status: number | null; readonly stdout: string } {
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  return spawnSync(process.execPath, args, { cwd: repositoryRoot, encoding: 'utf8', env, timeout: 120_000 });
}

for (const pattern of [['--test-name-pattern=one sitting'], ['--test-name-pattern', 'one sitting']]) {
  test(`${pattern.join(' ')} chooses tests, not files`, () => {
    const { status, stdout } = runNode('dist/test/run.js', 'tooling/size', ...pattern);
    assert.match(stdout, /^1 test files on Node[^]* pass 1\n/);
    assert.equal(status, 0, stdout);
  });
}

test('a clean-up that throws leaves no program behind, and the file ends', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-hooks-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const kit = join(repositoryRoot, 'dist', 'test', 'kit', 'programs.js');
  writeFileSync(
    join(folder, 'throws.mjs'),
    `import { test } from 'node:test';
     import { startProgram } from '${kit}';
     test('throws', async (t) => {
       t.after(() => { throw new Error('on purpose'); });
       // what it starts itself has its streams, and outlives it
       const program = startProgram(t, 'sh', ['-c', 'sleep 1000 & echo $!; exec sleep 1000']);
       console.log('program', program.child.pid, 'started', (await program.printed(/\\d+/))[0]);
     });`,
  );
  const { status, stdout } = runNode(join(folder, 'throws.mjs'));
  assert.equal(status, 1, stdout);
  assert.match(stdout, /on purpose/);
  const [, pid, left] = /program (\d+) started (\d+)/.exec(stdout) ?? [];
  process.kill(Number(left));
  assert.throws(() => process.kill(Number(pid), 0), { code: 'ESRCH' });
});

test('a broken promise of safety is told from other failures', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-unsafe-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'fails.mjs');
  const kit = join(repositoryRoot, 'dist', 'test', 'kit', 'safety.js');
  const isFinal = (body: string): boolean => {
    writeFileSync(file, `import test from 'node:test'; import { assertSafe } from '${kit}'; test(() => { ${body} });`);
    return runNode('--test', '--test-reporter=./dist/test/tooling/failed-files.js', file).stdout.includes(UNSAFE);
  };
  assert.deepEqual(["assertSafe(['lost'])", "throw new Error('late')"].map(isFinal), [true, false]);
});

test('while a test has a port, the sign that it is taken keeps it from others', async () => {
  const port = await freePort();
  const server = createServer();
  const listening = new Promise((resolve, reject) => {
    server.once('error', reject).listen(port + 1, '127.0.0.1', () => resolve(null));
  });
  await assert.rejects(listening, { code: 'EADDRINUSE' });
});
