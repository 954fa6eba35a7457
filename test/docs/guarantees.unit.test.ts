/** Checks that the commands in docs/guarantees.md name existing scenarios and valid options. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parseOptions } from '../faults/options.ts';
import { readOptions } from '../sim/cli/options.ts';
import { findScenarios } from '../sim/scenarios.ts';
import { repositoryRoot } from '../tooling/repository.ts';

/** Throws when there is no such command, or it would not take these arguments. */
function assertCommand(command: string): void {
  const [program, args = ''] = command.split(' -- ');
  const words = args.split(' ').filter(Boolean);
  if (program === 'npm run faults') parseOptions(words, 1);
  else if (program === 'npm run sim') {
    const { name } = readOptions(words);
    assert.ok(name === null || findScenarios(name).length > 0, `${command}: no such scenario`);
  } else assert.equal(command, 'npm run conformance');
}

test('every command that shows a failure can be run', () => {
  const page = readFileSync(join(repositoryRoot, 'docs', 'guarantees.md'), 'utf8');
  const commands = Array.from(page.matchAll(/`(npm [^`]+)`/g), ([, command = '']) => command);
  assert.ok(commands.length > 10);
  for (const command of commands) assertCommand(command);
});

test('one that is not there is found', () => {
  for (const command of [
    'npm run faults -- --faults earthquake',
    'npm run sim -- cluster/earthquake',
    'npm run sim -- skewed --sedes 5',
    'npm run earthquake',
  ])
    assert.throws(() => assertCommand(command));
});
