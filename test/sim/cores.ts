/**
 * Loads the protocol cores for a run: either the compiled modules, or a copy in which a negative control has replaced
 * some text (replace.ts).
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type * as ConfigModule from '../../kv/membership/config.ts';
import type * as AcceptorModule from '../../kv/paxos/acceptor.ts';
import type * as LifetimesModule from '../../kv/paxos/lifetimes.ts';
import type * as OperationModule from '../../kv/paxos/operation.ts';
import type * as ProposerModule from '../../kv/paxos/proposer.ts';
import type * as TransferModule from '../../kv/paxos/transfer.ts';
import { replaceOnce } from './replace.ts';

export type Cores = typeof AcceptorModule &
  typeof LifetimesModule &
  typeof OperationModule &
  typeof ProposerModule &
  typeof TransferModule &
  typeof ConfigModule;

export interface Replacement {
  /** A module of `kv/paxos`, or `config` for `kv/membership/config`. */
  readonly module: string;
  readonly from: string;
  readonly to: string;
}

const MODULES = [
  'paxos/acceptor',
  'paxos/lifetimes',
  'paxos/operation',
  'paxos/proposer',
  'paxos/transfer',
  'membership/config',
] as const;
const COMPILED = fileURLToPath(new URL('../../kv/', import.meta.url));
const RUNTIME = new URL('../../runtime/', import.meta.url);

export async function loadCores(replacements: readonly Replacement[] = []): Promise<Cores> {
  if (replacements.length === 0) return importFrom(COMPILED);
  const directory = mkdtempSync(join(tmpdir(), 'quorate-sim-'));
  try {
    cpSync(join(COMPILED, 'paxos'), join(directory, 'paxos'), { recursive: true });
    mkdirSync(join(directory, 'membership'));
    // The runtime is not copied, so the copy imports the original runtime.
    for (const name of ['membership/config.js', 'hash.js', 'key-map.js']) {
      const text = readFileSync(join(COMPILED, name), 'utf8');
      writeFileSync(join(directory, name), text.replaceAll(/(?:\.\.\/)+runtime\//g, RUNTIME.href));
    }
    writeFileSync(join(directory, 'package.json'), '{ "type": "module" }');
    for (const { module, from, to } of replacements) {
      replaceOnce(join(directory, module === 'config' ? 'membership' : 'paxos', `${module}.js`), from, to);
    }
    return await importFrom(`${directory}/`);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function importFrom(directory: string): Promise<Cores> {
  const cores: Record<string, unknown> = {};
  for (const name of MODULES) Object.assign(cores, await import(pathToFileURL(`${directory}${name}.js`).href));
  return cores as unknown as Cores;
}
