/** `npm run check`: everything that a change must pass. All steps run, even after one has failed. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { repositoryRoot } from './repository.ts';
import { describeSize } from './size.ts';

const tool = (path: string, ...args: readonly string[]): readonly string[] => [join('node_modules', path), ...args];

/** The arguments for Node of each step, with paths relative to the repository. The build has run before. */
const STEPS: Readonly<Record<string, readonly string[]>> = {
  lint: tool('oxlint/bin/oxlint', '-c', 'scripts/oxlint.json', '--type-aware', '--deny-warnings', '.'),
  format: tool('prettier/bin/prettier.cjs', '--check', '--log-level=warn', '.'),
  knip: tool('knip/bin/knip.js', '-c', 'scripts/knip.json', '--no-progress'),
  package: ['dist/scripts/package-check.js'],
  docs: ['docs/site/main.mjs'],
  unit: ['dist/test/run.js'],
  int: ['dist/test/run.js', '--tier', 'int'],
  node24: ['dist/scripts/node24.js', 'dist/test/run.js'],
};
const NAMES = Object.keys(STEPS);

const HELP = `Usage: npm run check -- [--skip] [STEP...]

Runs all steps, only the named steps, or with --skip all but the named steps.
The steps are ${NAMES.join(', ')}.`;

interface Outcome {
  readonly name: string;
  readonly ok: boolean;
  readonly seconds: number;
}

function runStep([name, args]: readonly [string, readonly string[]]): Outcome {
  console.log(`\n== ${name}`);
  const startedAt = performance.now();
  const { status } = spawnSync(process.execPath, args, { cwd: repositoryRoot, stdio: 'inherit' });
  return { name, ok: status === 0, seconds: (performance.now() - startedAt) / 1000 };
}

function main(args: readonly string[]): number {
  if (args.includes('--help')) {
    console.log(HELP);
    return 0;
  }
  const skips = args[0] === '--skip';
  const names = skips ? args.slice(1) : args;
  const unknown = names.filter((name) => !NAMES.includes(name));
  if (unknown.length > 0) {
    console.error(`Unknown step ${unknown.join(', ')}.\n\n${HELP}`);
    return 2;
  }
  const outcomes = Object.entries(STEPS)
    .filter(([name]) => names.length === 0 || names.includes(name) !== skips)
    .map(runStep);
  console.log(`\n== check on Node ${process.version}`);
  for (const { name, ok, seconds } of outcomes) {
    console.log(`${ok ? 'ok    ' : 'FAILED'} ${name.padEnd(8)} ${seconds.toFixed(1)} s`);
  }
  console.log(describeSize('kv/paxos'));
  return outcomes.every(({ ok }) => ok) ? 0 : 1;
}

process.exitCode = main(process.argv.slice(2));
