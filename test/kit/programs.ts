/**
 * Other programs that a test starts: nodes of ours, Erlang nodes. Each is killed at the end of its test, whatever
 * happens.
 */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { after, type TestContext } from 'node:test';
import { skipWithoutErl } from './erl.ts';
import { testProgram } from './package.ts';
import { deadlineExceeded, until } from './wait.ts';

/** Whose end is the end of a program: a test, or `WHOLE_FILE`. */
export interface Owner {
  after(fn: () => unknown): void;
  readonly signal: AbortSignal;
}

/** For a program that all tests of a file share, and that is started outside of them. */
export const WHOLE_FILE: Owner = { after, signal: new AbortController().signal };

export interface Program {
  readonly child: ChildProcess;
  /** All that it has printed so far, both streams. */
  output(): string;
  /**
   * Resolves when it has printed a line that matches; rejects, with what it printed, when it ends first or the time is
   * up.
   */
  printed(pattern: RegExp, timeoutMs?: number): Promise<RegExpExecArray>;
  /** Resolves to its exit code, or the signal that ended it. */
  ended(): Promise<number | string>;
  kill(signal?: NodeJS.Signals): void;
}

const LINE_PATIENCE_MS = 120_000;

const running: Set<ChildProcess> = new Set();
process.on('exit', () => running.forEach(kill));

/**
 * Kills the program when the test is over, also when one of the test's own clean-ups throws, for then Node skips the
 * rest of them. What the program has started itself may hold its streams open: nobody waits for those.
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
  env: Readonly<Record<string, string>> = {},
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
    printed(pattern, timeoutMs = LINE_PATIENCE_MS) {
      return new Promise((resolve, reject) => {
        const timer = setTimeout(
          () => finish(deadlineExceeded(timeoutMs, `the output ${pattern}\n${text}`)),
          timeoutMs,
        );
        const finish = (result: RegExpExecArray | Error): void => {
          clearTimeout(timer);
          waiters.delete(look);
          if (result instanceof Error) reject(result);
          else resolve(result);
        };
        const look = (): void => {
          const found = pattern.exec(text);
          if (found !== null) finish(found);
          else if (end !== undefined) finish(new Error(`ended with ${end} before printing ${pattern}\n${text}`));
        };
        waiters.add(look);
        look();
      });
    },
  };
}

/** A node of ours in a program of its own: fixtures/node-program.ts. */
export async function startNodeProgram(
  test: TestContext,
  options: {
    readonly name: string;
    readonly cookie: string;
    readonly epmdPort: number;
    readonly threads?: number;
    /** Of each thread. */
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
  /** Expressions that it evaluates; it goes on running afterwards. */
  readonly run: string;
  /** More arguments for `erl`. */
  readonly more?: readonly string[];
}

/** An Erlang node. Its EPMD is the one that serves on `epmdPort`; none is started. */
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

/** True when Erlang is there. Without it the test is skipped, with a message; in CI it fails. */
export function hasErlang(test: TestContext): boolean {
  const missing = skipWithoutErl();
  if (missing !== false) test.skip(missing);
  return missing === false;
}

/** What a module of that text prints, in a program that can use up its file handles in a moment. */
export async function runWithFewHandles(test: Owner, text: string): Promise<string> {
  const node = [process.execPath, '--input-type=module', '-e', text];
  const program = startProgram(test, 'sh', ['-c', 'ulimit -n 1000 && exec "$@"', 'sh', ...node]);
  if ((await program.ended()) !== 0) throw new Error(program.output());
  return program.output();
}

function stateOf(pid: number | string | undefined): string {
  return spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout;
}

/** Those that have ended may be listed until somebody asks how. */
export function isAlive(pid: string | undefined): boolean {
  return /^[^Z]/.test(stateOf(pid));
}

/** A SIGSTOP takes effect when one of its threads next gets a core: until then the others answer. */
export async function freeze(child: ChildProcess): Promise<void> {
  child.kill('SIGSTOP');
  await until(() => stateOf(child.pid).startsWith('T'));
}
