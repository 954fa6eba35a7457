/** Starts child processes, such as quorate and Erlang nodes, and kills them when the test ends for any reason. */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { after, type TestContext } from 'node:test';
import { skipWithoutErl } from './erl.ts';
import { testProgram } from './package.ts';
import { deadlineExceeded, until } from './wait.ts';

/** The scope that determines when a child process is killed: a test, or `WHOLE_FILE`. */
export interface Owner {
  after(fn: () => unknown): void;
  readonly signal: AbortSignal;
}

/** The owner of a child process that is started outside any test and shared by all tests of a file. */
export const WHOLE_FILE: Owner = { after, signal: new AbortController().signal };

export interface Program {
  readonly child: ChildProcess;
  /** Returns everything that the program has printed to stdout and stderr so far. */
  output(): string;
  /** Resolves when the output matches. Rejects, with the output, if the program exits or the timeout expires first. */
  printed(pattern: RegExp, timeoutMs?: number): Promise<RegExpExecArray>;
  /** Resolves to the exit code, or to the signal that killed the program. */
  ended(): Promise<number | string>;
  kill(signal?: NodeJS.Signals): void;
}

const OUTPUT_TIMEOUT_MS = 120_000;

const running: Set<ChildProcess> = new Set();
process.on('exit', () => running.forEach(kill));

/**
 * Kills the child process when the test ends. It uses the test's signal because Node.js skips the remaining `after`
 * hooks when one of them throws. The streams are destroyed because a grandchild process may keep them open.
 */
export function endWithTest(test: Owner, child: ChildProcess): void {
  running.add(child);
  child.once('close', () => running.delete(child));
  test.signal.addEventListener('abort', () => kill(child), { once: true });
}

function kill(child: ChildProcess): void {
  child.kill('SIGKILL');
  for (const stream of child.stdio) stream?.destroy();
}

export function startProgram(
  test: Owner,
  command: string,
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>> = {},
  cwd?: string,
): Program {
  const child = spawn(command, args, { cwd, env: { ...process.env, ...env }, stdio: ['pipe', 'pipe', 'pipe'] });
  let text = '';
  const waiters = new Set<() => void>();
  const wake = (): void => {
    for (const waiter of waiters) waiter();
  };
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
      wake();
    });
  }
  let end: number | string | undefined;
  const over = new Promise<number | string>((resolve) => {
    child.on('close', (code, signal) => {
      end = code ?? signal ?? 'unknown';
      resolve(end);
      wake();
    });
  });
  endWithTest(test, child);
  test.after(async () => {
    kill(child);
    await over;
  });
  return {
    child,
    output: () => text,
    ended: () => over,
    kill: (signal = 'SIGKILL') => void child.kill(signal),
    printed(pattern, timeoutMs = OUTPUT_TIMEOUT_MS) {
      return new Promise((resolve, reject) => {
        const timer = setTimeout(
          () => finish(deadlineExceeded(timeoutMs, `the output ${pattern}\n${text}`)),
          timeoutMs,
        );
        const finish = (result: RegExpExecArray | Error): void => {
          clearTimeout(timer);
          waiters.delete(check);
          if (result instanceof Error) reject(result);
          else resolve(result);
        };
        const check = (): void => {
          const found = pattern.exec(text);
          if (found !== null) finish(found);
          else if (end !== undefined) finish(new Error(`ended with ${end} before printing ${pattern}\n${text}`));
        };
        waiters.add(check);
        check();
      });
    },
  };
}

/** Starts a quorate node in a child process that runs fixtures/node-program.ts. */
export async function startNodeProgram(
  test: TestContext,
  options: {
    readonly name: string;
    readonly cookie: string;
    readonly epmdPort: number;
    readonly threads?: number;
    /** The memory limit of each thread. */
    readonly memoryLimitMb?: number;
  },
): Promise<Program> {
  const { name, cookie, epmdPort, threads = 0, memoryLimitMb } = options;
  const limit = memoryLimitMb === undefined ? [] : [String(memoryLimitMb)];
  const program = startProgram(test, process.execPath, [
    testProgram('fixtures/node-program.js'),
    name,
    cookie,
    String(epmdPort),
    String(threads),
    ...limit,
  ]);
  await program.printed(/^ready$/m);
  return program;
}

export interface ErlangOptions {
  readonly name: string;
  readonly cookie: string;
  readonly epmdPort: number;
  /** The expressions to evaluate. The node keeps running afterward. */
  readonly run: string;
  /** Additional arguments for `erl`. */
  readonly more?: readonly string[];
}

/** Starts an Erlang node. It uses the EPMD on `epmdPort` and does not start its own. */
export function startErlang(test: TestContext, { name, cookie, epmdPort, run, more = [] }: ErlangOptions): Program {
  const args = ['-name', name, '-setcookie', cookie, '-start_epmd', 'false', '-noinput', ...more, '-eval', run];
  return startProgram(test, 'erl', args, { ERL_EPMD_PORT: String(epmdPort) });
}

/** An Erlang expression that compiles and loads a module from its source. */
export function loadModule(name: string, source: string): string {
  const path = JSON.stringify(`/tmp/quorate-${process.pid}-${name}/${name}.erl`);
  const text = Buffer.from(source).toString('base64');
  return `
  ok = filelib:ensure_dir(${path}), ok = file:write_file(${path}, base64:decode(<<"${text}">>)),
  {ok, ${name}, Code_${name}} = compile:file(${path}, [binary]),
  {module, ${name}} = code:load_binary(${name}, ${path}, Code_${name}),
  ok = file:del_dir_r(filename:dirname(${path})),`;
}

/** Returns false and skips the test if Erlang is missing. With `CI=true` it returns true, so that the test fails. */
export function hasErlang(test: TestContext): boolean {
  const missing = skipWithoutErl();
  if (missing !== false) test.skip(missing);
  return missing === false;
}

/** Runs the source text as a module with a limit of 1,000 file descriptors. Resolves to its output. */
export async function runWithFewDescriptors(test: Owner, text: string): Promise<string> {
  const node = [process.execPath, '--input-type=module', '-e', text];
  const program = startProgram(test, 'sh', ['-c', 'ulimit -n 1000 && exec "$@"', 'sh', ...node]);
  if ((await program.ended()) !== 0) throw new Error(program.output());
  return program.output();
}

function stateOf(pid: number | string | undefined): string {
  return spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout;
}

/** Whether the OS process is running. A zombie, which `ps` lists until its parent reaps it, counts as dead. */
export function isAlive(pid: string | undefined): boolean {
  return /^[^Z]/.test(stateOf(pid));
}

/** Pauses the OS process and waits until it has stopped. It can still respond for a moment after SIGSTOP is sent. */
export async function freeze(child: ChildProcess): Promise<void> {
  child.kill('SIGSTOP');
  await until(() => stateOf(child.pid).startsWith('T'));
}
