/** Checks that the commands in docs/guarantees.md name existing scenarios and valid options. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parseOptions } from '../faults/options.ts';
import { readOptions } from '../sim/cli/options.ts';
import { findScenarios } from '../sim/scenarios.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

/** Throws if the command does not exist or would reject its arguments. */
function assertCommand(command: string): void {
  const [program, args = ''] = command.split(' -- ');
  const words = args.split(' ').filter(Boolean);
  if (program === 'npm run faults') parseOptions(words, 1);
  else if (program === 'npm run sim') {
    const { name } = readOptions(words);
    assert.ok(name === null || findScenarios(name).length > 0, `${command}: no such scenario`);
  } else assert.equal(command, 'npm run conformance');
}

test('every command on the page of guarantees is valid', () => {
  const page = readFileSync(join(repositoryRoot, 'docs', 'guarantees.md'), 'utf8');
  const commands = Array.from(page.matchAll(/`(npm [^`]+)`/g), ([, command = '']) => command);
  assert.ok(commands.length > 10);
  for (const command of commands) assertCommand(command);
});

test('an unknown fault, scenario, option or script is rejected', () => {
  for (const command of [
    'npm run faults -- --faults earthquake',
    'npm run sim -- cluster/earthquake',
    'npm run sim -- cluster --sedes 5',
    'npm run earthquake',
  ])
    assert.throws(() => assertCommand(command));
});
