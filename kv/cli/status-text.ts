/** The status of a cluster as lines of text. */
import { counted } from '../server/list-names.ts';
import {
  explainStuck,
  isAnswered,
  membersIn,
  type BucketStatus,
  type ClusterStatus,
  type ConfigStatus,
} from '../membership/status.ts';

/** `cuts`: what other members say of their connections. */
export function describeStatus(status: ClusterStatus, cuts: readonly string[] = []): string[] {
  const { configuration, connected, clusterSize, buckets } = status;
  const lines = [
    `[quorum:${isAnswered(status) ? 'yes' : 'no'}] [cluster:${connected}/${clusterSize}] seen by ${status.node}`,
  ];
  if (configuration !== null && status.cluster !== null) {
    lines.push(`cluster ${status.cluster}: ${describeConfiguration(configuration)}`);
  }
  for (const bucket of buckets) lines.push(`bucket ${bucket.bucket}: ${describeConfiguration(bucket)}`);
  if (status.clients.length > 0) lines.push(`clients, without a seat: ${status.clients.join(', ')}`);
  for (const { epoch, members } of status.resets) {
    lines.push(`reset by force to ${members.join(', ')} (epoch ${epoch}): values may be missing or back since then`);
  }
  for (const text of status.waits) lines.push(`waits: ${text}`);
  const differences = [status.sizeDiffers ?? [], status.storageDiffers ?? [], cuts].flat();
  const stuck = explainStuck(status);
  lines.push(...stuck);
  if (status.waits.length + stuck.length === 0)
    lines.push(missing(status) ?? (differences.length > 0 ? 'all is served' : 'all is well'));
  lines.push(...differences);
  return lines;
}

/** Nothing is waited for, and yet one more loss may be too many. */
function missing({ configuration, buckets }: ClusterStatus): string | undefined {
  const members = configuration?.members ?? [];
  const away = membersIn(configuration, 'missing');
  const idle = buckets.flatMap((one) => {
    const voting = membersIn(one, 'active');
    // one that nobody runs has nothing to lose
    const others = voting.length === 0 ? [] : members.filter(({ name }) => ![...voting, ...away].includes(name));
    return others.map(({ name }) => `${name} in bucket ${one.bucket}`);
  });
  const free = (configuration?.seats ?? 0) - members.length;
  const all = [...away, ...idle];
  if (free > 0) all.push(free === 1 ? 'a node for the free seat' : `nodes for ${free} free seats`);
  return all.length === 0 ? undefined : `all is served; missing: ${all.join(', ')}`;
}

function describeConfiguration({
  epoch,
  seats,
  quorum,
  members,
  merging = [],
}: ConfigStatus & Partial<BucketStatus>): string {
  const names = members.map(({ name, state }) => {
    if (merging.some((one) => one.name === name && one.unwritable === true)) return `${name} (cannot write)`;
    return state === 'active' ? name : `${name} (${state})`;
  });
  return `epoch ${epoch}, ${counted(seats, 'seat', 'seats')}, ${quorum} must agree: ${names.join(', ')}`;
}
