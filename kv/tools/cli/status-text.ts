/** Formats the output of `quorate status`. */
import { describeConditions } from '../../membership/log-messages.ts';
import {
  isAnswered,
  membersIn,
  type BucketStatus,
  type ClusterStatus,
  type ConfigStatus,
} from '../../membership/status.ts';

/**
 * Returns the lines that `quorate status` prints. `more` are warnings that the status does not contain.
 */
export function describeStatus(status: ClusterStatus, more: readonly string[] = []): string[] {
  const { node, cluster, configuration, connected, clusterSize, buckets, nonVoters } = status;
  const lines = [`[quorum:${isAnswered(status) ? 'yes' : 'no'}] [cluster:${connected}/${clusterSize}] seen by ${node}`];
  if (configuration !== null) lines.push(`cluster ${cluster}: ${describeConfiguration(configuration)}`);
  if (nonVoters.length > 0) lines.push(`non-voting nodes: ${nonVoters.join(', ')}`);
  lines.push(...buckets.map(describeBucket));
  if (configuration !== null && configuration.resetEpoch > 0)
    lines.push(`reset in epoch ${configuration.resetEpoch}: keys written before it may have been lost`);
  const { waits, warnings } = problemsOf(status, more);
  const problems = [...waits.map((text) => `waiting: ${text}`), ...warnings.map((text) => `warning: ${text}`)];
  return [...lines, ...(problems.length > 0 ? problems : ['healthy'])];
}

export function problemsOf(
  status: ClusterStatus,
  partitions: readonly string[],
): Record<'waits' | 'warnings', readonly string[]> {
  return {
    waits: status.waits,
    warnings: [...describeConditions(status.warnings), ...partitions, ...reducedRedundancy(status)],
  };
}

function describeConfiguration({ epoch, size, quorum, members }: ConfigStatus): string {
  const names = members.map(({ name, state }) => (state === 'voting' ? name : `${name} (${state})`));
  return `epoch ${epoch}, size ${size}, quorum ${quorum}, voters ${names.join(', ')}`;
}

function describeBucket({ bucket, nodes, hasQuorum }: BucketStatus): string {
  if (nodes.length === 0) return `bucket ${bucket}: stopped`;
  return `bucket ${bucket}: runs on ${nodes.join(', ')}${hasQuorum ? '' : ' (no quorum)'}`;
}

/** Returns warnings if the cluster has a quorum but tolerates fewer failures than its size suggests. */
function reducedRedundancy({ hasQuorum, configuration, buckets }: ClusterStatus): string[] {
  if (!hasQuorum || configuration === null) return [];
  const voters = membersIn(configuration, 'voting');
  const lines = buckets.flatMap(({ bucket, nodes }) => {
    const without = voters.filter((name) => !nodes.includes(name));
    return nodes.length > 0 && without.length > 0
      ? `Bucket ${bucket} does not run on ${without.join(', ')}. Start it there.`
      : [];
  });
  if (voters.length < configuration.size)
    lines.unshift(`Only ${voters.length} of ${configuration.size} nodes vote. Start the others.`);
  return lines;
}
