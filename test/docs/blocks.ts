/**
 * Finds the code blocks of a Markdown page and checks them.
 *
 * A `js` or `ts` block is a program. It runs against the built package, and its output must match its `// -> ...`
 * comments line by line. A `ts` block must also compile under `strict`. An `sh` block contains commands: npm scripts
 * must exist, and options of `quorate` must appear in its help. A `yaml` block must parse. Other languages are refused,
 * so that no block goes unchecked.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transform } from 'esbuild';
import { packageRoot } from '../kit/package.ts';
import { freePort } from '../kit/ports.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

const PROGRAM_TIMEOUT_MS = 60_000;
const TYPESCRIPT_FILE = 'app.mts';
/** A block may import these packages. */
const FRAMEWORKS = ['@nestjs', 'fastify', 'node-cron', '@opentelemetry'];
const COMPILER_OPTIONS = {
  noEmit: true,
  strict: true,
  skipLibCheck: true,
  experimentalDecorators: true,
  module: 'nodenext',
  target: 'es2022',
  types: ['node'],
};

export interface Block {
  readonly language: string;
  /** The line number of the opening fence. */
  readonly line: number;
  readonly code: string;
}

export function findBlocks(markdown: string): Block[] {
  const blocks: Block[] = [];
  let open: { language: string; line: number; lines: string[] } | undefined;
  markdown.split('\n').forEach((text, index) => {
    const fence = /^```(\S*)/.exec(text);
    if (fence === null) open?.lines.push(text);
    else if (open === undefined) open = { language: fence[1] ?? '', line: index + 1, lines: [] };
    else {
      blocks.push({ language: open.language, line: open.line, code: `${open.lines.join('\n')}\n` });
      open = undefined;
    }
  });
  if (open !== undefined) throw new Error(`the code block at line ${open.line} has no end`);
  return blocks;
}

/** The text of a page without its code blocks. */
export function withoutBlocks(markdown: string): string {
  return markdown.replace(/^```[^]*?^```/gm, '');
}

/** The lines that a program must print, according to its `// -> ...` comments. */
export function expectedLines(code: string): string[] {
  return code.split('\n').flatMap((line) => /\/\/ -> (.*)$/.exec(line)?.[1] ?? []);
}

export interface ProgramRun {
  readonly status: number | null;
  readonly printed: readonly string[];
  readonly stderr: string;
}

export interface Program extends Pick<Block, 'language' | 'code'> {
  /** Whether `tsx` runs a TypeScript program, as the README says. It doubles the time that a program takes. */
  readonly usesTsx?: boolean;
}

interface Project {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** The arguments that make Node.js run the program. */
  readonly args: readonly string[];
}

const frameworksOf = (code: string): string[] => FRAMEWORKS.filter((name) => code.includes(`from '${name}`));

/**
 * Calls `fn` with a temporary project that contains the program, quorate and the given packages. The project has its
 * own data directory and port mapper.
 */
export async function withProgram<T>(
  { language, code, usesTsx = false }: Program,
  packages: readonly string[],
  fn: (place: Project) => T | Promise<T>,
): Promise<T> {
  const isTypeScript = language === 'ts';
  const epmdPort = await freePort();
  const directory = mkdtempSync(join(tmpdir(), 'quorate-docs-'));
  try {
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(packageRoot, join(directory, 'node_modules', 'quorate'));
    for (const name of [...packages, ...frameworksOf(code), ...(isTypeScript ? ['tsx', '@types'] : [])])
      symlinkSync(join(repositoryRoot, 'node_modules', name), join(directory, 'node_modules', name));
    const file = usesTsx ? TYPESCRIPT_FILE : 'app.mjs';
    writeFileSync(join(directory, file), isTypeScript && !usesTsx ? await compile(code) : code);
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions: COMPILER_OPTIONS }));
    const own = {
      NODE_TEST_CONTEXT: undefined,
      XDG_STATE_HOME: join(directory, 'state'),
      ERL_EPMD_PORT: String(epmdPort),
    };
    const args = usesTsx ? ['--import', 'tsx', file] : [file];
    return await fn({ cwd: directory, env: { ...process.env, ...own }, args });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function compile(code: string): Promise<string> {
  const tsconfigRaw = { compilerOptions: COMPILER_OPTIONS };
  return (await transform(code, { loader: 'ts', target: 'node20', tsconfigRaw })).code;
}

/** Runs a program until it exits. */
export function runProgram(
  program: Program,
  more: Readonly<Record<string, string>> = {},
  packages: readonly string[] = [],
): Promise<ProgramRun> {
  return withProgram(program, packages, ({ cwd, env, args }) => {
    // Some examples are tests. Their report goes to stderr so that stdout contains only their own output.
    const reporter = ['--test-reporter=spec', '--test-reporter-destination=stderr'];
    const options = { cwd, env: { ...env, ...more }, encoding: 'utf8', timeout: PROGRAM_TIMEOUT_MS } as const;
    const { status, stdout, stderr } = spawnSync(process.execPath, [...reporter, ...args], options);
    return { status, printed: stdout.split('\n').filter((line) => line !== ''), stderr };
  });
}

/**
 * Compiles TypeScript programs under `strict` and returns the compiler's errors. The keys name the programs in the
 * errors. One run compiles all programs, because loading the declarations takes most of the compiler's time.
 */
export function findTypeErrors(programs: Readonly<Record<string, string>>): Promise<string[]> {
  const frameworks = frameworksOf(Object.values(programs).join());
  return withProgram({ language: 'ts', code: '' }, frameworks, ({ cwd }) => {
    for (const [name, code] of Object.entries(programs))
      writeFileSync(join(cwd, `${name.replaceAll('/', '_')}.mts`), code);
    const compiler = join(repositoryRoot, 'node_modules', 'typescript', 'bin', 'tsc');
    const { status, stdout, stderr } = spawnSync(process.execPath, [compiler], { cwd, encoding: 'utf8' });
    return status === 0 ? [] : `${stdout}${stderr}`.trim().split('\n');
  });
}

/** Returns a message for each command, script or option in a shell block that does not exist. */
export function checkCommands(code: string, help: string): string[] {
  const manifest = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as {
    scripts: Record<string, string>;
  };
  const commands = code.split('\n').map((line) => line.replace(/\s+#.*$|(?<=npm run) -s\b/g, '').trim());
  return commands.flatMap((command) => {
    const words = command.replace(/^.*\|\s*/, '').split(/\s+/);
    if (command === '') return [];
    if (words[0] === 'npx' && words[1] === 'quorate') return checkArguments(words.slice(2), help);
    if (words[0] !== 'npm') return [`unknown command: ${command}`];
    if (words[1] === 'install' || words[1] === 'ci') return [];
    const script = words[1] === 'run' ? words[2] : words[1];
    if (script === undefined || manifest.scripts[script] === undefined) return [`no such script: ${command}`];
    if (script === 'example' && !existsSync(join(repositoryRoot, 'examples', words[4] ?? '')))
      return [`no such example: ${command}`];
    return script === 'start' && words.includes('--') ? checkArguments(words.slice(words.indexOf('--') + 1), help) : [];
  });
}

function checkArguments(words: readonly string[], help: string): string[] {
  // The words after `--` belong to the command that `quorate lock` runs.
  const own = words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
  const options = own.filter((word) => word.startsWith('--')).map((word) => word.split('=')[0] ?? '');
  const unknown = options.filter((option) => !help.includes(`${option} `) && !help.includes(`${option}\n`));
  const command = words[0] ?? '';
  if (!command.startsWith('--') && !help.includes(` ${command}`)) unknown.push(command);
  return unknown.map((word) => `not in the help: ${word}`);
}
