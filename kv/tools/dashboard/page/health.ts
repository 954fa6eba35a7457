/** The health of the store and of its instances, in the words of each mode. */
import type { ClusterResponse, ObservedActorType, ObservedNode, StoreStatus } from '../api-types.ts';
import { clock, count } from './format.ts';

export type Health = 'ok' | 'warning' | 'error' | 'none';
export type Verdict = readonly [text: string, health: Health];

const STORES: Readonly<Record<Exclude<StoreStatus['mode'], 'paxos'>, string>> = {
  local: 'local store',
  postgres: 'Postgres',
  redis: 'Redis',
};

export const plural = (number: number, noun: string): string => `${count(number)} ${noun}${number === 1 ? '' : 's'}`;

/** What the header shows. The first verdict is about the store. */
export function verdictsOf({ status, nodes, departures, seenFrom }: ClusterResponse): Verdict[] {
  if (status === null) return [['starting', 'error']];
  const { mode, hasQuorum, connected, clusterSize, configuration } = status;
  const store =
    mode === 'paxos'
      ? `${hasQuorum ? 'quorum' : 'no quorum'}, ${connected} of ${clusterSize}`
      : `${STORES[mode]} ${hasQuorum ? 'available' : 'unavailable'}`;
  const voting = configuration?.members.filter(({ state }) => state === 'voting').length;
  const isAtRisk = mode === 'paxos' && hasQuorum && connected < clusterSize && voting === configuration?.quorum;
  const lost = departures.filter(({ how }) => how === 'lost').length;
  const silent = nodes.filter(
    ({ node, failure }) => failure !== null && !departures.some((one) => one.node === node),
  ).length;
  const warnings = [
    ...(isAtRisk ? ['no fault tolerance'] : []),
    ...(lost > 0 ? [`${plural(lost, 'instance')} lost`] : []),
    ...(silent > 0 ? [`${silent} not responding`] : []),
    ...(nodes.every(({ failure }) => failure === 'disconnected') ? ['no instance is running'] : []),
  ];
  const source = nodes.find(({ node, failure }) => node === seenFrom && failure === 'timeout');
  const verdict: Verdict =
    source?.reportedAtMs == null
      ? [store, hasQuorum ? 'ok' : 'error']
      : [`${store} as of ${clock(source.reportedAtMs)}`, 'none'];
  return [verdict, ...warnings.map((text): Verdict => [text, 'warning'])];
}

export function sizeOf({ status, nodes }: ClusterResponse): string {
  if (status?.mode !== 'paxos')
    return plural(nodes.filter(({ failure }) => failure !== 'disconnected').length, 'instance');
  const voters = status.configuration?.members.length ?? 0;
  return plural(voters, 'voter') + (nodes.length > voters ? `, ${nodes.length - voters} non-voting` : '');
}

/** The role or state of a node. */
export function roleOf({ status }: ClusterResponse, { node, failure }: ObservedNode): Verdict {
  const member = status?.configuration?.members.find(({ name }) => name === node);
  if (member?.state === 'missing' || failure === 'disconnected') return ['down', 'error'];
  if (failure === 'timeout') return ['unresponsive', 'warning'];
  if (member?.state === 'failed') return ['disk failed', 'error'];
  if (status?.mode !== 'paxos') return [member === undefined ? 'running' : 'has the data', 'ok'];
  if (member?.state === 'catching_up') return ['state transfer', 'warning'];
  return member === undefined ? ['non-voting', 'none'] : ['voter', 'ok'];
}

/** The reports that are current. A node that does not answer keeps its last one. */
export function currentReports({ nodes }: ClusterResponse): NonNullable<ObservedNode['report']>[] {
  return nodes.flatMap(({ report, failure }) => (failure === null ? (report ?? []) : []));
}

export const hasFailures = ({ failing, parked }: ObservedActorType): boolean => failing.count + parked.count > 0;

/** Whether the nodes hold the keys themselves, and can count them. */
export function hasVoters({ status }: ClusterResponse): boolean {
  return status?.mode === 'paxos' || status?.mode === 'local';
}

/** Whether a schedule has an instance. A node that does not answer in time may be one. */
export function isScheduleRun({ nodes }: ClusterResponse, name: string): boolean {
  return nodes.some(
    ({ report, failure }) => failure === 'timeout' || (failure === null && report?.schedules.includes(name)),
  );
}
