/** Runs the tests in examples/testing with node:test and Vitest, and checks how both report a failed simulation. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { packageRoot } from '../kit/package.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

const VITEST = join(repositoryRoot, 'node_modules', 'vitest', 'vitest.mjs');
const RUNNERS: Readonly<Record<string, readonly string[]>> = {
  'node:test': ['--test', '--test-reporter=spec'],
  // Vitest's default timeout of five seconds is too short on a busy machine.
  vitest: [VITEST, 'run', '--no-color', '--testTimeout=60000', '--hookTimeout=60000'],
};
/** A test that must fail: two nodes increment a counter without a lock, so one update can be lost. */
const RACY_TEST = `
import { kv } from 'quorate';
import { simulate } from 'quorate/test';
const count = async () => kv.set('visits', ((await kv.get('visits')) ?? 0) + 1);
test('no visit is lost', () => simulate({ seeds: 20 }, async ({ nodes: [n1, n2] }) => {
  await Promise.all([n1.run(count), n2.run(count)]);
  const visits = await n1.run(() => kv.get('visits'));
  if (visits !== 2) throw new Error(visits + ' visits were counted');
}));
`;

function run(runner: string, cwd: string, file: string): { readonly status: number | null; readonly output: string } {
  // Without this variable, the child process does not treat itself as a part of the current test run.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const args = [...(RUNNERS[runner] ?? []), file];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd,
    encoding: 'utf8',
    env,
    timeout: 120_000,
  });
  return { status, output: stdout + stderr };
}

/** Creates a project that has the package and one test file, and returns its directory. */
function writeTest(t: TestContext, text: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-testing-'));
  t.after(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(packageRoot, join(directory, 'node_modules', 'quorate'));
  symlinkSync(join(repositoryRoot, 'node_modules', 'vitest'), join(directory, 'node_modules', 'vitest'));
  writeFileSync(join(directory, 'visits.test.mjs'), text);
  return directory;
}

for (const [runner, file, passed] of [
  ['node:test', 'node.test.js', /^. pass 4$/m],
  ['vitest', 'vitest.test.js', /Tests +2 passed \(2\)/],
] as const) {
  test(`the examples for ${runner} pass`, () => {
    const { status, output } = run(runner, join(packageRoot, 'dist', 'examples', 'testing'), file);
    assert.equal(status, 0, output);
    assert.match(output, passed);
  });

  test(`${runner} prints the seed and the events of a failed simulation, and exits`, (t) => {
    const directory = writeTest(t, `import { test } from '${runner}';${RACY_TEST}`);
    const { status, output } = run(runner, directory, 'visits.test.mjs');
    assert.equal(status, 1, output);
    assert.match(
      output,
      /1 visits were counted\s+The test failed with seed \d+\. Pass `seed: \d+` to reproduce it[^]*n2 runs count/,
    );
  });
}
