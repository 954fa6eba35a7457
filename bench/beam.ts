/**
 * Runs Erlang code on the BEAM as a baseline, if `erl` is installed. The code is compiled with erlc first, because
 * `-eval` interprets its argument and is many times slower.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';

const execute = promisify(execFile);

/** Returns why the BEAM cannot be measured, or null if it can. */
export function missingBeam(): string | null {
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  const isInstalled = ['erl', 'erlc'].every((program) =>
    directories.some((directory) => existsSync(join(directory, program))),
  );
  return isInstalled ? null : 'no erl and erlc in the PATH; install Erlang/OTP to compare with the BEAM';
}

/**
 * Compiles and runs `source`, and returns the microseconds of each round. The source is a module `quorate_bench` whose
 * `run/2` takes the number of rounds and the work per round. `schedulers` selects one scheduler per core, which is the
 * default of erl, or a single one, which is often faster for many small processes.
 */
export async function runOnBeam(
  source: string,
  rounds: number,
  work: number,
  schedulers: 'default' | 'one' = 'one',
): Promise<number[]> {
  const options = [...(schedulers === 'one' ? ['+S', '1:1'] : []), '+P', '1000000'];
  const values = await runErlang(source, `run(${rounds}, ${work})`, { options });
  if (!Array.isArray(values) || values.length !== rounds)
    throw new Error(`expected ${rounds} results, but erl printed ${JSON.stringify(values)}`);
  return values as number[];
}

export interface ErlangOptions {
  readonly options: readonly string[];
  /** Additional environment variables. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** Compiles the module `quorate_bench` and calls one of its functions. The result must consist of lists and numbers. */
export async function runErlang(
  source: string,
  call: string,
  { options, environment }: ErlangOptions,
): Promise<unknown> {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-bench-'));
  try {
    const file = join(directory, 'quorate_bench.erl');
    await writeFile(file, source);
    await execute('erlc', ['-Werror', '-o', directory, file]);
    const code = `io:format("~w~n", [quorate_bench:${call}]), halt().`;
    const { stdout } = await execute('erl', [...options, '-noshell', '-pa', directory, '-eval', code], {
      env: { ...process.env, ERL_CRASH_DUMP: '/dev/null', ...environment },
    });
    return JSON.parse(stdout) as unknown;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
