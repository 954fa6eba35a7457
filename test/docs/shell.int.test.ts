/** Pipes the examples of examples/shell into the REPL of a single-node cluster. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Machine } from '../kv/tools/cli/machine.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { findBlocks, expectedLines } from './blocks.ts';

const README = join(repositoryRoot, 'examples', 'shell', 'README.md');

for (const { line, code } of findBlocks(readFileSync(README, 'utf8')).filter(({ language }) => language === 'js')) {
  test(`the block of line ${line} prints the output in its comments when it is piped into the shell`, async (context) => {
    const machine = await Machine.create(context);
    const { status, stdout, stderr } = await machine.run(['node', '1', '--cluster-size', '1'], code);
    assert.equal(status, 0, stderr);
    const expected = expectedLines(code);
    assert.ok(expected.length > 2);
    const printed = stdout.trimEnd().split('\n');
    assert.deepEqual(
      printed.filter((text) => expected.includes(text)),
      expected,
      stdout,
    );
  });
}
