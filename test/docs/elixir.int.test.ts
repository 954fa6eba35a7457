/** Runs the Elixir script of the interoperability guide against the guide's Node.js program. */
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { hasElixir } from '../kit/elixir.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { findBlocks, withProgram } from './blocks.ts';
import { unlessSoak } from '../kit/soak.ts';

test('the Elixir script of the guide prints what its comments say', { skip: unlessSoak }, async (t) => {
  if (!hasElixir(t)) return;
  const page = readFileSync(join(repositoryRoot, 'docs/guides/erlang-elixir.md'), 'utf8');
  const [program, script] = findBlocks(page);
  const command = /`elixir\s([^`]+)`/.exec(page)?.[1]?.split(/\s+/);
  assert.ok(program?.language === 'ts' && script?.language === 'elixir' && command !== undefined);

  await withProgram(program, [], async ({ args, ...place }) => {
    writeFileSync(join(place.cwd, 'billing.exs'), script.code);
    const child = spawn(process.execPath, args, { ...place, stdio: ['ignore', 'pipe', 'ignore'] });
    const closed = once(child, 'close');
    try {
      await Promise.race([once(child.stdout, 'data'), closed]);
      // The Node.js program serves EPMD. A daemon that Elixir started would outlive the test.
      const elixirArgs = ['--erl', '-start_epmd false', ...command];
      const { stdout } = await promisify(execFile)('elixir', elixirArgs, { ...place, timeout: 60_000 });
      const expected = Array.from(script.code.matchAll(/# -> (.*)$/gm), ([, line]) => line);
      assert.deepEqual(stdout.trim().split('\n'), expected);
    } finally {
      child.kill('SIGKILL');
      await closed;
    }
  });
});
