/**
 * Local mode: the processes of an application on one machine form a cluster of size one. The process that holds the
 * lock on the data directory is the voter, and the others wait for that lock (membership/standby.ts).
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { hostOf, invalidArgument, isLoopback } from '../../../runtime/internal.ts';
import { assertDataDir } from '../../membership/options.ts';
import { randomCookie } from '../../storage/cookie-file.ts';
import { readLeaseMs } from '../coordination.ts';
import { nodeError } from '../error-messages.ts';
import { nodeStorage, type QuorateOptions } from '../quorate-options.ts';
import { uniqueName, type Deployment } from './deployment.ts';
import { localDirectory, mainScript, prepareDirectory } from './local-directory.ts';

const HOST = '127.0.0.1';
const UNSUPPORTED = ['clusterSize', 'bootstrap', 'replaceAfterMs', 'epmd', 'resolve', 'env', 'transport'] as const;

export async function planLocal(options: QuorateOptions, environment: NodeJS.ProcessEnv): Promise<Deployment> {
  assertLocalOptions(options);
  const storage = nodeStorage(options);
  const leaseMs = readLeaseMs('startQuorate', options.leaseMs);
  const isImplicit = options.local !== true && options.dataDir !== null;
  const platform = isImplicit ? findPlatform(environment) : null;
  if (platform !== null) throw nodeError('local_on_platform', platform);
  const dataDir =
    options.dataDir === null ? null : resolve(options.dataDir ?? localDirectory(mainScript(process.argv, environment)));
  const cookie = dataDir === null ? randomCookie() : await prepareDirectory(dataDir);
  const name = options.name ?? (await uniqueName(options.listen?.host ?? HOST, options.listen?.port));
  const cluster = { clusterSize: 1, initialMembers: [name], join: [], mayBootstrap: true, replaceAfterMs: Infinity };
  return {
    node: { name, cookie: options.cookie ?? cookie },
    store: { options: { ...cluster, dataDir, isLocal: true }, storage, leaseMs },
    finder: null,
    warnings: isImplicit && isInContainer(environment) ? [{ code: 'local_in_container' }] : [],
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

/**
 * Hosting platforms, where instances usually run on different machines. Each variable is set in the platform's
 * instances, but not by its tools on a developer's machine.
 */
const PLATFORMS: Readonly<Record<string, string>> = {
  K_SERVICE: 'Cloud Run',
  CLOUD_RUN_JOB: 'Cloud Run',
  KUBERNETES_SERVICE_HOST: 'Kubernetes',
  ECS_CONTAINER_METADATA_URI: 'Amazon ECS',
  ECS_CONTAINER_METADATA_URI_V4: 'Amazon ECS',
  FLY_MACHINE_ID: 'Fly.io',
  DYNO: 'Heroku',
  RENDER_INSTANCE_ID: 'Render',
  RAILWAY_REPLICA_ID: 'Railway',
};

function findPlatform(environment: NodeJS.ProcessEnv): { platform: string; variable: string } | null {
  const found = Object.entries(PLATFORMS).find(([variable]) => environment[variable]);
  return found === undefined ? null : { platform: found[1], variable: found[0] };
}

/** Docker and Podman each create a file. Podman, LXC and systemd-nspawn set the variable. */
function isInContainer(environment: NodeJS.ProcessEnv): boolean {
  return Boolean(environment['container']) || existsSync('/.dockerenv') || existsSync('/run/.containerenv');
}
