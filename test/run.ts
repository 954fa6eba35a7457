/**
 * Finds the compiled dist/test/ files itself, because `node --test <folder>` means different things on Node 20 and 24.
 *
 * A run of all files is made cheaper than those of some: the library comes from bundles, and no
 * process reads source maps. What fails in it names compiled lines; run alone, that file names those of its source.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { basename, dirname, join, relative, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { UNSAFE } from './kit/safety.ts';
import { forTests } from './tooling/environment.ts';
import { JOINED } from './tooling/repository.ts';

const HELP = `npm test -- [WORD...] [options]

  WORD      only the files whose path holds one of these words: npm test -- codec dist/handshake
  --all     also what takes long, which is skipped otherwise
  --again   files in which something failed are run a second time, one by one, and the second time counts;
            not when a promise of safety was broken
  --help    this text

Other options go to Node's own runner, as in: npm test -- codec --test-name-pattern float
The report, the summary and the exit code are those of that runner. A file that hangs is ended and named.`;

/** Files that take long, mostly as they start many programs, and whose subject quicker ones have too. */
const LONG: readonly string[] = [
  'docs/examples',
  'fuzz/fuzz',
  'fuzz/ticketed',
  'http-api/api',
  'http-api/readme',
  'interop/hostile',
  'interop/topology',
  'kv/cli/errors',
  'kv/cli/lock',
  'kv/cli/schedules',
  'kv/cli/tour',
  'kv/cluster-recovery',
  'kv/cluster-resize',
  'kv/contended-key',
  'kv/disk-processes',
  'kv/disk-removed',
  'kv/forgetting',
  'kv/locks-cut-off',
  'kv/locks-hosts',
  'kv/locks-isolated',
  'kv/locks-processes',
  'kv/own-trees',
  'kv/partition-threads',
  'kv/passing-seats',
  'kv/redis-faults',
  'kv/singletons-processes',
  'observe/browser',
  'runtime/hosts',
  'runtime/lost-threads-afar',
  'runtime/tsx',
  'sim/command',
  'sim/exhaustive/exhaustive',
  'tooling/package-check',
  'tooling/setup',
  'wire/attack',
  'wire/back-pressure',
  'wire/crowds',
  'wire/tick-time',
];

const LEFT_OUT = `
These were the quick tests. ${LONG.length} files, soaks, real faults, benches, and more placements and seeds are left to
npm test -- --all and npm run check.`;

/**
 * Far above what any file takes on a busy machine; only there so that a hanging one is named instead of stopping
 * everything.
 */
const FILE_TIMEOUT_MS = 25 * 60_000;
/** Tests wait for processes and clocks as often as they compute: two files per core, and not many on many. */
const FILES_AT_ONCE = Math.min(4, 2 * availableParallelism());

/** Options of Node's runner whose value may be the next argument. */
const WITH_VALUE = /^--test-(?:name-pattern|skip-pattern|shard|timeout|concurrency|reporter|reporter-destination)$/;

const testFolder = dirname(fileURLToPath(import.meta.url));
const root = join(testFolder, '..', '..');

function findTests(filters: readonly string[], isAll: boolean): string[] {
  const files = readdirSync(testFolder, { recursive: true, encoding: 'utf8' })
    .map((path) => path.split(sep).join('/'))
    .filter((path) => path.endsWith('.test.js'));
  const long = LONG.map((name) => `${name}.test.js`);
  const gone = long.filter((path) => !files.includes(path));
  if (gone.length > 0) throw new Error(`test/run.ts leaves out what is not there: ${gone.join(', ')}`);
  return files
    .filter((path) =>
      filters.length === 0 ? isAll || !long.includes(path) : filters.some((one) => path.includes(one)),
    )
    .sort()
    .map((path) => relative(root, join(testFolder, path)));
}

interface Outcome {
  readonly status: number;
  /** The files in which something failed; none when a second run could not make up for it. */
  readonly failed: readonly string[];
}

/** These read the compiler's output, change it, look for its names in stacks, or import the package by its name. */
const AS_COMPILED = /^dist.test.(?:sim|tooling|docs|types|http-api)\b/;

/** Runs the files while the library, and the programs that they start, come from bundles. */
async function runBundled(files: readonly string[], run: (placed: readonly string[]) => number): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bundled-'));
  // beside dist/, from where tests find the repository
  const joined = mkdtempSync(join(root, JOINED));
  const placeOf = (file: string): string => (AS_COMPILED.test(file) ? file : file.replace('dist', basename(joined)));
  process.once('exit', () => [folder, joined].forEach((made) => rmSync(made, { recursive: true, force: true })));
  // the runner gets it too
  process.once('SIGINT', () => process.exit(130));
  const stage = [join(testFolder, 'tooling', 'stage.js'), folder];
  if (spawnSync(process.execPath, stage, { stdio: 'inherit' }).status !== 0) {
    throw new Error('the package cannot be bundled: see above');
  }
  await (await import('./tooling/bundle.ts')).joinModules(joined);
  process.env['QUORATE_PACKAGE'] = folder;
  return run(files.map(placeOf));
}

function runTests(files: readonly string[], options: readonly string[], filesAtOnce: number): Outcome {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-tests-'));
  const failedFile = join(folder, 'failed');
  const env = forTests(join(folder, 'compiled'));
  const args = [
    '--test',
    '--test-reporter=spec',
    '--test-reporter-destination=stdout',
    `--test-reporter=${pathToFileURL(join(testFolder, 'tooling', 'failed-files.js')).href}`,
    `--test-reporter-destination=${failedFile}`,
    `--test-concurrency=${filesAtOnce}`,
    `--test-timeout=${FILE_TIMEOUT_MS}`,
    ...options,
    ...files,
  ];
  try {
    const { status, signal, error } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit', env });
    if (error !== undefined) throw error;
    if (signal !== null) console.error(`the test runner was ended by ${signal}`);
    // it is not there when the runner refused an option
    const named = existsSync(failedFile) ? readFileSync(failedFile, 'utf8').split('\n') : [];
    const failed = new Set(named.includes(UNSAFE) ? [] : named.filter(Boolean).map(compiled));
    return { status: status ?? 1, failed: files.filter((file) => failed.has(file)) };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The runner names sources where it has a source map, else what it ran. */
function compiled(file: string): string {
  return relative(root, file)
    .replace(/^test\b/, join('dist', 'test'))
    .replace(/\.ts$/, '.js');
}

/** Words that choose files, and options for Node's runner. */
function splitArguments(args: readonly string[]): { readonly filters: string[]; readonly options: string[] } {
  const [filters, options]: [string[], string[]] = [[], []];
  const rest = args.filter((argument) => !['--all', '--again'].includes(argument));
  for (let argument = rest.shift(); argument !== undefined; argument = rest.shift()) {
    if (!argument.startsWith('--')) filters.push(argument);
    else if (WITH_VALUE.test(argument) && rest.length > 0) options.push(`${argument}=${rest.shift()}`);
    else options.push(argument);
  }
  return { filters, options };
}

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help')) {
    console.log(HELP);
    return 0;
  }
  const { filters, options } = splitArguments(args);
  // coverage counts lines of the sources, which then have to run
  const isWhole = filters.length === 0 && process.env['NODE_V8_COVERAGE'] === undefined;
  const isAll = args.includes('--all');
  const files = findTests(filters, isAll);
  if (files.length === 0) {
    console.error(`no test file matches ${filters.join(' ') || 'dist/test/**/*.test.js'}`);
    return 1;
  }
  if (isAll) process.env['QUORATE_TESTS'] = 'all';
  console.log(`${files.length} test files on Node ${process.version}`);
  if (!isWhole) options.unshift('--enable-source-maps');
  const run = (placed: readonly string[]): number => {
    const { status, failed } = runTests(placed, options, FILES_AT_ONCE);
    if (status === 0 || failed.length === 0 || !args.includes('--again')) return status;
    console.error(`\nFAILED the first time, and run once more: ${failed.join(' ')}`);
    return runTests(failed, options, 1).status;
  };
  const status = isWhole ? await runBundled(files, run) : run(files);
  if (process.env['QUORATE_TESTS'] !== 'all') console.log(LEFT_OUT);
  return status;
}

process.exitCode = await main(process.argv.slice(2));
