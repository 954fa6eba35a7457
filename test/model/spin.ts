/** Runs an exhaustive Spin search of a Promela model in this directory. */
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { repositoryRoot } from '../../scripts/repository.ts';

const DEADLINE_MS = 10 * 60_000;
const run = promisify(execFile);

export function skipWithoutSpin(): string | false {
  if (process.env['CI'] === 'true') return false;
  const missing = ['spin', 'cc'].filter((command) => spawnSync(command, ['-V']).error !== undefined);
  return missing.length > 0 && `missing from PATH: ${missing.join(', ')} (with CI=true this is a failure)`;
}

export interface Search {
  readonly errors: number;
  readonly states: number;
  /** The output of the model on the path to the error. */
  readonly trail: string;
}

/**
 * @param definitions macros for the model, separated by spaces: `FIRST=PUT SECOND=ERASE,READ`
 * @param options for the C compiler
 */
export async function search(model: string, definitions: string, ...options: readonly string[]): Promise<Search> {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-model-'));
  const start = async (command: string, ...args: readonly string[]): Promise<string> =>
    (await run(command, args, { cwd: directory, timeout: DEADLINE_MS })).stdout;
  const defined = definitions.split(' ').map((definition) => `-D${definition}`);
  try {
    await copyFile(join(repositoryRoot, 'test', 'model', model), join(directory, model));
    await start('spin', ...defined, '-a', model);
    await start('cc', '-w', '-DSAFETY', '-DNOREDUCE', ...options, '-o', 'pan', 'pan.c');
    const report = await start('./pan', '-m10000');
    const [, errors] = /errors: (\d+)/.exec(report) ?? assert.fail(report);
    const [, states] = /(\d+) states, stored/.exec(report) ?? assert.fail(report);
    assert.doesNotMatch(report, /max search depth too small|out of memory/);
    const trail = errors === '0' ? '' : await start('spin', ...defined, '-t', model);
    return { errors: Number(errors), states: Number(states), trail };
  } finally {
    await rm(directory, { recursive: true });
  }
}
