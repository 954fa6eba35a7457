/** Paxos mode: three or five of the instances are the voters. */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { readVariable } from '../../../runtime/environment.ts';
import { addressInName, hostOf, isLoopback } from '../../../runtime/internal.ts';
import { checkClusterOptions } from '../../membership/options.ts';
import { DEFAULT_PORT, peerName, peerNames } from '../../membership/peer-names.ts';
import { defaultDataDir } from '../../storage/default-directory.ts';
import { readLeaseMs } from '../coordination.ts';
import { finderOf, isDiscovery, portOfLookup, type Finder } from '../discovery.ts';
import { nodeError } from '../error-messages.ts';
import { nodeStorage, type QuorateOptions } from '../quorate-options.ts';
import { probePort, type Deployment } from './deployment.ts';
import { mainScript } from './local-directory.ts';
import { ownNames } from './own-name.ts';
import { assertOutlivesRelease, existingPartOf } from './releases.ts';
import { isInImageLayer, type Surroundings } from './surroundings.ts';

type Naming = { readonly [Name in 'name' | 'peers' | 'listen']?: QuorateOptions[Name] | undefined };

export async function planPeers(options: QuorateOptions, surroundings: Surroundings): Promise<Deployment> {
  if (options.peers !== undefined && options.cookie === undefined) throw nodeError('missing_cookie', {});
  const plan = ([name = '', ...others]: readonly string[]): Deployment => ({
    ...planNode(name, options, surroundings),
    ...(others.length === 0 ? {} : { ifTaken: async () => plan(await freeFirst(others)) }),
  });
  return plan(await possibleNames(options));
}

/** Resolves to the candidate names of this node, which takes the first that is free. Rejects with `badarg`. */
export async function possibleNames({ name, peers, listen = {} }: Naming): Promise<string[]> {
  if (name !== undefined) return [peerName(name) ?? name];
  const names = await ownNames({
    peers: readPeers({ peers, listen }),
    listen,
    port: listen.port || portOfLookup(peers),
  });
  return freeFirst(names);
}

/**
 * Moves a name whose port is free to the front, because a node that finds its port in use waits 5 s for the previous
 * owner to exit.
 */
async function freeFirst(names: string[]): Promise<string[]> {
  if (names.length === 1) return names;
  for (const first of names) if (await seemsFree(first)) return [first, ...names.filter((other) => other !== first)];
  return names;
}

async function seemsFree(name: string): Promise<boolean> {
  const address = addressInName(name);
  return address === null || (await probePort(address).catch(() => null)) !== null;
}

/** Returns the node names in `peers`, or the function that looks them up. The default port is that of this node. */
export function readPeers({ name, peers, listen }: Naming): readonly string[] | Finder {
  const port = addressInName(name ?? '')?.port ?? (listen?.port || DEFAULT_PORT);
  return isDiscovery(peers) ? finderOf(peers, { name, port }) : peerNames(peers, port);
}

function planNode(name: string, options: QuorateOptions, { deployed }: Surroundings): Deployment {
  const peers = options.peers === undefined ? undefined : readPeers({ ...options, name });
  const [list, finder] = typeof peers === 'function' ? [undefined, peers] : [peers, null];
  // A name that comes from the machine's address changes with that address, and the default directory must not.
  const mayChange = options.name === undefined && !list?.includes(name) && !isLoopback(hostOf(name));
  const { dataDir = mayChange ? defaultDataDir(name.replace(/@.*/, `@${hostname()}`)) : undefined } = options;
  const store = {
    storage: nodeStorage(options),
    options: checkClusterOptions(name, { ...options, peers: list, dataDir }, finder !== null),
    leaseMs: readLeaseMs('startQuorate', options.leaseMs),
  };
  // A simulated node has a simulated disk.
  if (store.options.dataDir !== null && options.env === undefined) {
    const path = store.options.dataDir ?? defaultDataDir(name);
    assertOutlivesRelease(path, mainScript() ?? process.cwd());
    if (deployed !== null && options.dataDir === undefined && store.storage === 'disk') assertOutlivesContainer(path);
  }
  return { node: { name }, store, finder, warnings: [] };
}

/** A deploy that replaces all containers would lose the data in their home directories. */
function assertOutlivesContainer(path: string): void {
  if (existsSync(path) || readVariable('XDG_STATE_HOME') !== '' || !isInImageLayer(existingPartOf(path))) return;
  throw nodeError('data_dir_not_lasting', { path, why: 'it would be on no volume of this container' });
}
