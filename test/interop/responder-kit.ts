/**
 * Helpers for the interoperability tests. They start the responder in its own OS process, and Erlang nodes that have
 * loaded the module `contract`.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { freePort } from '../kit/ports.ts';
import { startErlang, startProgram, type Owner, type Program } from '../kit/programs.ts';

export const COOKIE = 'interop-contract';
export const OURS = 'ours@127.0.0.1';

export interface ResponderOptions {
  readonly epmdPort?: number;
  readonly name?: string;
  readonly more?: readonly string[];
}

export interface Responder {
  readonly program: Program;
  readonly epmdPort: number;
}

/** Starts the node under test. Without `epmdPort`, the node serves EPMD on a free port. */
export async function startResponder(test: Owner, options: ResponderOptions = {}): Promise<Responder> {
  const { epmdPort = await freePort(), name = OURS, more = [] } = options;
  const path = fileURLToPath(new URL('../conformance/main.js', import.meta.url));
  const args = [path, 'responder', '--name', name, '--cookie', COOKIE, ...more];
  const program = startProgram(test, process.execPath, args, { ERL_EPMD_PORT: String(epmdPort) });
  await program.printed(/^ready /m);
  return { program, epmdPort };
}

let compiled: string | undefined;

/** Compiles contract.erl once, into a temporary directory that is removed on exit. */
function compile(): string {
  if (compiled !== undefined) return compiled;
  const directory = mkdtempSync(join(tmpdir(), 'contract-'));
  process.on('exit', () => rmSync(directory, { recursive: true }));
  const source = fileURLToPath(new URL('../../../test/interop/contract.erl', import.meta.url));
  const { status, stdout, stderr } = spawnSync('erlc', ['-o', directory, source], { encoding: 'utf8' });
  if (status !== 0) throw new Error(`erlc: ${stdout}${stderr}`);
  compiled = directory;
  return directory;
}

/** Runs groups of the contract against the responder, and resolves to the output of the Erlang node. */
export async function driveContract(
  test: TestContext,
  epmdPort: number,
  groups: readonly string[],
  timeoutMs = 600_000,
): Promise<string> {
  const erlang = startErlang(test, {
    name: `driver${groups[0]}@127.0.0.1`,
    cookie: COOKIE,
    epmdPort,
    more: ['-pa', compile()],
    run: `contract:run('${OURS}', [${groups.join(', ')}]), io:format("finished~n"), halt().`,
  });
  await erlang.printed(/^finished$/m, timeoutMs);
  return erlang.output();
}
