/** The test command. It selects compiled test files by tier or by name, and passes them to Node's test runner. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join, relative, sep } from 'node:path';
import { forTests } from '../scripts/environment.ts';
import type { Durations } from './runner/reporter.ts';
import { JOINED, repositoryRoot } from '../scripts/repository.ts';
import { groupByProcess, runsAlone, selectFiles, tierOf, TIERS, type TestFile, type Tier } from './runner/tiers.ts';

const HELP = `Usage: npm test -- [WORD...] [options]

  WORD         Run the files of any tier whose path contains WORD: npm test -- codec kv/locks
  --tier TIER  Run one tier: unit (the default), int or soak
  --times      Print the duration of each file, slowest first
  --help       Print this text

Options that start with --test- go to Node's test runner:
  npm test -- codec --test-name-pattern float
  npm run test:soak -- --test-shard 3/10`;

/** Far above the duration of any file. It exists so that a file that hangs is named instead of blocking the run. */
const FILE_TIMEOUT_MS = 25 * 60_000;
/** Tests wait for processes and timers about as long as they compute, so each core gets two files. */
const CONCURRENCY = Math.min(4, 2 * availableParallelism());
/** From this number of files on, bundling the library saves more start-up time than it costs. */
const BUNDLE_FROM_FILES = 30;
/** These tests read or patch the compiler's output, or import the package by its name, so they cannot use bundles. */
const NEEDS_COMPILER_OUTPUT = /^(?:sim|scripts|runner|docs|types|examples)\//;
/** The options whose value may be the next argument. */
const TAKES_VALUE = /^--(?:tier|test-(?:name-pattern|skip-pattern|shard|timeout|concurrency))$/;

const compiledTests = join(repositoryRoot, 'dist', 'test');

interface Arguments {
  readonly words: string[];
  readonly nodeOptions: string[];
  tier: Tier | undefined;
  printsTimes: boolean;
}

function parseArguments(args: readonly string[]): Arguments {
  const parsed: Arguments = { words: [], nodeOptions: [], tier: undefined, printsTimes: false };
  const rest = [...args];
  for (let next = rest.shift(); next !== undefined; next = rest.shift()) {
    const argument = TAKES_VALUE.test(next) ? `${next}=${rest.shift() ?? ''}` : next;
    const tier = TIERS.find((name) => argument === `--tier=${name}`);
    if (tier !== undefined) parsed.tier = tier;
    else if (argument === '--times') parsed.printsTimes = true;
    else if (argument.startsWith('--test-')) parsed.nodeOptions.push(argument);
    else if (argument.startsWith('-')) throw new Error(`Unknown option ${argument}.\n\n${HELP}`);
    else parsed.words.push(argument.replace(/^test\//, ''));
  }
  return parsed;
}

/** Lists the files here, because `node --test DIRECTORY` means different things on Node 20 and 24. */
function findTestFiles(): TestFile[] {
  return readdirSync(compiledTests, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.js'))
    .map((path) => {
      const text = readFileSync(join(compiledTests, path), 'utf8');
      return {
        path: path.split(sep).join('/').replace(/\.js$/, '.ts'),
        scalesUp: /^import .*\/kit\/soak\.js["'];$/m.test(text),
        hasSetup: /^(?:const .* = )?(?:await |actors\(|(?:before|after)(?:Each)?\()|\bWHOLE_FILE\b/m.test(text),
      };
    });
}

function temporaryDirectory(prefix: string): string {
  const directory = mkdtempSync(prefix);
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Makes a copy of dist/ in which the library is bundled, and returns its directory. */
async function bundleLibrary(): Promise<string> {
  // The copy lies beside dist/, because tests find the repository relative to themselves.
  const directory = temporaryDirectory(join(repositoryRoot, JOINED));
  const { joinModules } = await import('../scripts/bundle.ts');
  await joinModules(directory);
  return directory;
}

/** Bundles the package as users get it, for the OS processes that tests start. See kit/package.ts. */
function stagePackage(): void {
  const directory = temporaryDirectory(join(tmpdir(), 'quorate-bundled-'));
  const stage = join(compiledTests, '..', 'scripts', 'stage.js');
  if (spawnSync(process.execPath, [stage, directory], { stdio: 'inherit' }).status !== 0) {
    throw new Error('The package cannot be bundled. See the messages above.');
  }
  process.env['TESTS_PACKAGE'] = directory;
}

function compiledPath(file: string, bundled?: string): string {
  const tests = bundled === undefined || NEEDS_COMPILER_OUTPUT.test(file) ? compiledTests : join(bundled, 'test');
  return relative(repositoryRoot, join(tests, file.replace(/\.ts$/, '.js')));
}

/** Writes a test file that imports the given ones. Node starts files in the order of their names, so it runs early. */
function joinFiles(files: readonly string[], bundled: string): string {
  const path = join(bundled, 'test', `all-from-${String(files[0]).replaceAll('/', '-').replace(/\.ts$/, '.js')}`);
  writeFileSync(path, files.map((file) => `import './${file.replace(/\.ts$/, '.js')}';\n`).join(''));
  return relative(repositoryRoot, path);
}

interface Outcome {
  readonly status: number;
  readonly durations: Durations;
}

function runFiles(paths: readonly string[], concurrency: number, options: readonly string[]): Outcome {
  // Without paths, Node would search for test files.
  if (paths.length === 0) return { status: 0, durations: {} };
  const directory = temporaryDirectory(join(tmpdir(), 'quorate-tests-'));
  const reportFile = join(directory, 'report.json');
  const args = [
    '--test',
    '--test-reporter=spec',
    '--test-reporter-destination=stdout',
    `--test-reporter=${new URL('runner/reporter.js', import.meta.url).href}`,
    `--test-reporter-destination=${reportFile}`,
    `--test-concurrency=${concurrency}`,
    `--test-timeout=${FILE_TIMEOUT_MS}`,
    ...options,
    ...paths,
  ];
  const env = { ...forTests(join(directory, 'compiled')), TESTS_CACHE: directory };
  const { status, signal, error } = spawnSync(process.execPath, args, { cwd: repositoryRoot, stdio: 'inherit', env });
  if (error !== undefined) throw error;
  if (signal !== null) console.error(`The test runner was terminated by ${signal}.`);
  // The report is missing or empty if the runner refused an option or was terminated.
  const text = existsSync(reportFile) ? readFileSync(reportFile, 'utf8') : '';
  return { status: status ?? 1, durations: text === '' ? {} : (JSON.parse(text) as Durations) };
}

function printTimes(durations: Durations): void {
  for (const [file, duration] of Object.entries(durations).sort(([, a], [, b]) => b - a)) {
    console.log(`${duration.toFixed(1).padStart(7)} s  ${file}`);
  }
}

async function main({ words, nodeOptions, tier, printsTimes }: Arguments): Promise<number> {
  const found = findTestFiles();
  const files = selectFiles(found, tier, words);
  if (files.length === 0) throw new Error(`No test file matches ${words.join(' or ')}.`);
  if (tier === 'soak') process.env['TESTS_TIER'] = tier;
  console.log(`${files.length} test files on Node ${process.version}`);

  // Coverage counts the lines of the sources, so it needs the unbundled modules.
  const isBundled = files.length >= BUNDLE_FROM_FILES && process.env['NODE_V8_COVERAGE'] === undefined;
  if (isBundled && files.some((file) => tierOf(file) !== 'unit')) stagePackage();
  const bundled = isBundled ? await bundleLibrary() : undefined;
  const options = isBundled ? nodeOptions : ['--enable-source-maps', ...nodeOptions];
  const pathOf = (file: string): string => compiledPath(file, bundled);
  const isAlone = (file: string): boolean => runsAlone(file, tier);
  const others = found.filter(({ path }) => files.includes(path) && !isAlone(path));
  const paths = groupByProcess(others, tier).flatMap((group) =>
    bundled === undefined || group.length === 1 ? group.map(pathOf) : joinFiles(group, bundled),
  );
  const together = runFiles(paths, CONCURRENCY, options);
  const alone = runFiles(files.filter(isAlone).map(pathOf), 1, options);
  if (printsTimes) printTimes({ ...together.durations, ...alone.durations });
  if (together.status !== 0) console.error('Tests failed. See the summaries above.');
  return together.status || alone.status;
}

// Node's runner receives the signal too. Exiting normally removes the temporary directories.
process.once('SIGINT', () => process.exit(130));
try {
  const args = process.argv.slice(2);
  if (args.includes('--help')) console.log(HELP);
  else process.exitCode = await main(parseArguments(args));
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 2;
}
