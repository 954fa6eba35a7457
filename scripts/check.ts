/** `npm run check`: everything that a change must pass. All steps run, even after one has failed. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, setPriority } from 'node:os';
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
};
const NAMES = Object.keys(STEPS);
/** These steps have no deadlines. They run at the lowest priority, and use the CPU while the tests wait. */
const BACKGROUND: ReadonlySet<string> = new Set(['lint', 'format', 'knip', 'docs']);

const HELP = `Usage: npm run check -- [--skip] [STEP...]

Runs all steps, only the named steps, or with --skip all but the named steps.
The steps are ${NAMES.join(', ')}.`;

interface Outcome {
  readonly name: string;
  readonly ok: boolean;
  readonly seconds: number;
  /** Null if the step has printed its output itself. */
  readonly output: string | null;
}

/** The output of a background step is collected, so that it does not mix with the output of the tests. */
async function runStep(name: string, isInBackground: boolean): Promise<Outcome> {
  if (!isInBackground) console.log(`\n== ${name}`);
  const startedAt = performance.now();
  const stdio = isInBackground ? 'pipe' : 'inherit';
  const child = spawn(process.execPath, STEPS[name] ?? [], { cwd: repositoryRoot, stdio });
  if (isInBackground && child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  const output: Buffer[] = [];
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => output.push(chunk));
  const [status] = (await once(child, 'close')) as [number | null];
  const seconds = (performance.now() - startedAt) / 1000;
  return { name, ok: status === 0, seconds, output: isInBackground ? Buffer.concat(output).toString() : null };
}

async function runInTurn(names: readonly string[], isInBackground: boolean): Promise<Outcome[]> {
  const outcomes = [];
  for (const name of names) outcomes.push(await runStep(name, isInBackground));
  return outcomes;
}

/** Without other steps, the background steps run in the foreground. */
async function runSteps(names: readonly string[]): Promise<Outcome[]> {
  const foreground = names.filter((name) => !BACKGROUND.has(name));
  if (foreground.length === 0) return runInTurn(names, false);
  const background = names.filter((name) => BACKGROUND.has(name));
  const outcomes = (await Promise.all([runInTurn(foreground, false), runInTurn(background, true)])).flat();
  for (const { name, output } of outcomes) if (output !== null) console.log(`\n== ${name}\n${output.trimEnd()}`);
  return outcomes;
}

async function main(args: readonly string[]): Promise<number> {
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
  const outcomes = await runSteps(NAMES.filter((name) => names.length === 0 || names.includes(name) !== skips));
  console.log(`\n== check on Node ${process.version}`);
  for (const { name, ok, seconds } of outcomes) {
    console.log(`${ok ? 'ok    ' : 'FAILED'} ${name.padEnd(8)} ${seconds.toFixed(1)} s`);
  }
  console.log(describeSize('kv/paxos'));
  return outcomes.every(({ ok }) => ok) ? 0 : 1;
}

process.exitCode = await main(process.argv.slice(2));
