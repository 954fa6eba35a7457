/** Paxos mode: three or five of the instances are the voters. */
import { checkClusterOptions } from '../../membership/options.ts';
import { readLeaseMs } from '../coordination.ts';
import { finderOf, isDiscovery } from '../discovery.ts';
import { nodeError } from '../error-messages.ts';
import { nodeStorage, type QuorateOptions } from '../quorate-options.ts';
import type { Deployment } from './deployment.ts';

export async function planPeers(options: QuorateOptions): Promise<Deployment> {
  const { name, peers } = options;
  if (name === undefined) throw nodeError('missing_name', {});
  const storage = nodeStorage(options);
  const looksUp = isDiscovery(peers);
  const checked = checkClusterOptions(name, { ...options, peers: looksUp ? undefined : peers }, looksUp);
  const store = { options: checked, storage, leaseMs: readLeaseMs('startQuorate', options.leaseMs) };
  return { node: { name }, store, finder: looksUp ? finderOf(name, peers) : null, warnings: [] };
}
