/**
 * Local mode: the processes of an application on one machine form a cluster of size one. The process that holds the
 * lock on the data directory is the voter, and the others wait for that lock (membership/standby.ts).
 */
import { resolve } from 'node:path';
import { hostOf, invalidArgument, isLoopback } from '../../../runtime/internal.ts';
import { assertDataDir } from '../../membership/options.ts';
import { randomCookie } from '../../storage/cookie-file.ts';
import { readLeaseMs } from '../coordination.ts';
import { nodeError } from '../error-messages.ts';
import { nodeStorage, type QuorateOptions } from '../quorate-options.ts';
import { uniqueName, type Deployment } from './deployment.ts';
import { lastingLocalDirectory, mainScript, prepareDirectory } from './local-directory.ts';
import { assertOutlivesRelease } from './releases.ts';
import type { Surroundings } from './surroundings.ts';

const HOST = '127.0.0.1';
const UNSUPPORTED = ['clusterSize', 'bootstrap', 'replaceAfterMs', 'epmd', 'resolve', 'env', 'transport'] as const;

export async function planLocal(options: QuorateOptions, surroundings: Surroundings): Promise<Deployment> {
  assertLocalOptions(options);
  const storage = nodeStorage(options);
  const leaseMs = readLeaseMs('startQuorate', options.leaseMs);
  const script = mainScript();
  const dataDir =
    options.dataDir === null ? null : resolve(options.dataDir ?? lastingLocalDirectory(script, surroundings.deployed));
  if (dataDir !== null) assertOutlivesRelease(dataDir, script ?? process.cwd());
  const isImplicit = options.local !== true && dataDir !== null && !surroundings.isDevelopment;
  const cookie = dataDir === null ? randomCookie() : await prepareDirectory(dataDir);
  const name = options.name ?? (await uniqueName(options.listen?.host ?? HOST, options.listen?.port));
  const cluster = { clusterSize: 1, initialMembers: [name], join: [], mayBootstrap: true, replaceAfterMs: Infinity };
  return {
    node: { name, cookie: options.cookie ?? cookie },
    store: { options: { ...cluster, dataDir, isLocal: true }, storage, leaseMs },
    finder: null,
    warnings: isImplicit && surroundings.isContainer ? [{ code: 'local_in_container' }] : [],
    hasRandomPort: options.name === undefined && !options.listen?.port,
  };
}

function assertLocalOptions(options: QuorateOptions): void {
  const { name, listen, storage, dataDir } = options;
  const unsupported = UNSUPPORTED.find((option) => options[option] !== undefined);
  if (unsupported !== undefined) throw nodeError('not_in_local_mode', { argument: unsupported });
  assertDataDir(dataDir);
  if (storage === 'memory' && dataDir !== null) throw nodeError('memory_in_local_mode', {});
  if (name !== undefined && !isLoopback(hostOf(name)))
    throw invalidArgument('startQuorate', 'name', 'a name at 127.0.0.1 in local mode', name);
  if (listen?.host !== undefined && !(typeof listen.host === 'string' && isLoopback(listen.host)))
    throw invalidArgument('startQuorate', 'listen.host', 'a loopback address in local mode', listen.host);
}
