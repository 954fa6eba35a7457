/**
 * Detects and runs Erlang. Without Erlang, tests that need it are skipped, except with `CI=true`, where they fail so
 * that interoperability cannot go untested.
 */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

let found: boolean | undefined;

export function hasErl(): boolean {
  found ??= spawnSync('erl', ['-version']).error === undefined;
  return found;
}

/** The `skip` option of a test that needs Erlang. */
export function skipWithoutErl(): string | false {
  if (hasErl() || process.env['CI'] === 'true') return false;
  return 'there is no `erl` on the path (with CI=true this is a failure)';
}

/**
 * Evaluates an expression in a new Erlang node, with `input` bound to the variable `Input`. Resolves to the binary or
 * iolist that the expression returns, and rejects if it fails. The data goes through files because an Erlang node reads
 * its standard input as text.
 */
export async function evalErl(expression: string, input: Uint8Array, deadlineMs = 60_000): Promise<Buffer> {
  const directory = await mkdtemp(join(tmpdir(), 'erl-'));
  try {
    await writeFile(join(directory, 'input'), input);
    const script = `{ok, Input} = file:read_file("input"), ok = file:write_file("output", begin ${expression} end), halt(0).`;
    await runErl(script, directory, deadlineMs);
    return await readFile(join(directory, 'output'));
  } finally {
    await rm(directory, { recursive: true });
  }
}

function runErl(script: string, cwd: string, deadlineMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn('erl', ['-noinput', '-boot', 'start_clean', '-eval', script], { cwd, timeout: deadlineMs });
    const output: Buffer[] = [];
    child.stdout.on('data', (chunk: Buffer) => output.push(chunk));
    child.stderr.on('data', (chunk: Buffer) => output.push(chunk));
    child.on('error', reject);
    child.on('close', (code, signal) => {
      if (code === 0) resolve();
      else reject(new Error(`erl ended with ${code ?? signal}: ${Buffer.concat(output).toString()}`));
    });
  });
}
