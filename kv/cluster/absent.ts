/** Why nodes are missing, in words for a person: nobody is told to start one that runs. */
import { BLOCKED_HERE, hostOf, isLoopback, isOutOfHandles } from '../../runtime/internal.ts';
import type { Config, NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import { memberNamed } from './config.ts';
import { bucketRunners, bucketThere, helloOf } from './evidence.ts';
import { counted, list } from './list-names.ts';
import { chainOf, newestOf } from './record/record.ts';
import type { ClusterState } from './state.ts';

export function explainNoQuorum(state: ClusterState, own: Config, connected: readonly NodeName[]): string {
  const missing = own.members.flatMap(({ name }) => (connected.includes(name) ? [] : [name])).sort();
  const blank = missing.filter((name) => isBlank(state, name));
  const are = blank.length === 0 ? 'are connected' : 'can vote';
  const counts = `no quorum: ${connected.length} of ${own.seats} nodes ${are}, ${counted(quorumSize(own.seats), 'is', 'are')} needed`;
  const lost =
    blank.length === 0
      ? ''
      : `; ${list(blank)} came back with a new data directory, an outdated one or none, and can vote again only when a quorum agrees`;
  const needsFolders = blank.length > 0 && own.members.length - blank.length < quorumSize(own.seats);
  const advice =
    counts + lost + (needsFolders ? ': give them the folders that they had last' : startText(state, missing));
  if (state.unsaved !== null)
    return `${advice}, unless others have their seats now: this node learns that when it can save again`;
  const force = 'reset the cluster by force (quorate force-reset)';
  if (needsFolders)
    return `${advice}, or, if those are lost for good, ${force}; nodes with dataDir: null have none, and get here whenever most restart at once`;
  // they run, and `explainUnreachable` says what helps
  if (missing.length > 0 && missing.every((name) => unreachableText(state, name) !== null)) return advice;
  return `${advice}; if they are running, check the network. Only if they are permanently lost, ${force}`;
}

/** It runs, with another boot record than the one that has its seat. */
export function isBlank(state: ClusterState, name: NodeName): boolean {
  const own = newestOf(state.record.system);
  const id = name === state.record.name ? state.record.id : helloOf(state, name)?.id;
  return own !== null && id !== undefined && (memberNamed(own, name)?.id ?? id) !== id;
}

/** Those of them that run are named elsewhere: by `explainUnreachable`, `explainNoQuorum`, or as refused. */
export function toStart(state: ClusterState, missing: readonly NodeName[]): readonly NodeName[] {
  return missing.filter(
    (name) => (unreachableText(state, name) ?? state.peers.get(name)?.refusal) == null && !isBlank(state, name),
  );
}

/** `otherwise` follows where the dials have found nothing that a node which runs would leave. */
export function startText(state: ClusterState, missing: readonly NodeName[], otherwise = ''): string {
  const absent = toStart(state, missing);
  return absent.length === 0 ? '' : `; start ${list(absent)}${obstaclesText(state, absent) || otherwise}`;
}

export function obstaclesText(state: ClusterState, absent: readonly NodeName[]): string {
  // no firewall is before its own loopback address, and nobody there could have its port
  const isBeside = (host: string): boolean => isLoopback(host) && host === hostOf(state.record.name);
  const unsure = absent.filter((name) => state.unreachable.get(name) !== 'refused' || !isBeside(hostOf(name)));
  const found = OBSTACLES.flatMap(([reasons, words]) => {
    const names = unsure.filter((name) => reasons.includes(state.unreachable.get(name) ?? ''));
    return names.length === 0 ? [] : `${list(names)}: ${words}`;
  });
  return found.length === 0 ? '' : ` (${found.join('; ')})`;
}

/** A node says that it has a bucket only when it has read it. */
export const UNLESS_READING = ', unless it is starting there already, as with a node that has just come';

/** The seats of a bucket go only to members that run it: with too few of them its values stay where they were. */
export function explainIdle(state: ClusterState, own: Config, bucket: string): string | null {
  const newest = newestOf(chainOf(state.record, bucket));
  if (newest === null || bucketRunners(state, own, bucket).length >= quorumSize(own.seats)) return null;
  const former = newest.members.flatMap(({ name }) => (memberNamed(own, name) === undefined ? name : []));
  const idle = own.members.flatMap((member) =>
    helloOf(state, member.name)?.id === member.id && bucketThere(state, bucket, member)?.running !== true
      ? member.name
      : [],
  );
  if (idle.length === 0 || (former.length === 0 && newest.seats === own.seats)) return null;
  const stay = former.length === 0 ? '' : `; until then its values need ${list(former)}`;
  return `bucket ${bucket} is run by too few members to follow the cluster: start the bucket on ${list(idle)}${UNLESS_READING}${stay}`;
}

/** What a dial finds when a machine is off, and also when the node runs. */
const OBSTACLES: readonly (readonly [reasons: readonly string[], words: string])[] = [
  [['closed'], 'something answers and hangs up, so it may run already'],
  [['refused'], 'the port refuses; if the node runs, see to firewalls, and without EPMD give all nodes the same port'],
  [BLOCKED_HERE, 'this machine does not let the dial out, see its firewall and routes'],
  [['host_unknown'], 'no address is found for the host, see DNS'],
  [
    ['host_silent'],
    "the host does not answer at EPMD's port, see whether it is up, a firewall lets that in, and the node that serves EPMD is not paused",
  ],
  [
    ['setup_timeout', 'timeout', 'unreachable'],
    "no answer at the node's own port, see whether it is paused, and a firewall lets that in",
  ],
];

/** Nodes that answer and cannot be connected, each with what would help. */
export function explainUnreachable(state: ClusterState): readonly string[] {
  const away = [...state.peers.values()].filter(
    ({ name, hello, seesTwin }) => hello === null || seesTwin || state.unreachable.get(name) === 'name_twice',
  );
  return [...new Set(away.flatMap(({ name }) => unreachableText(state, name) ?? closedText(state, name) ?? []))];
}

/** Why a node without a quorum may find none of the others, or they not it, although they run. */
export function aloneText({ lookupFailure, unreachable, record }: ClusterState): string {
  const unfound = `; other hosts could not reach ${record.name} when it started: its log says why`;
  return (
    (lookupFailure === null ? '' : `; ${lookupFailure}`) +
    (unreachable.get(record.name) === 'out_of_reach' ? unfound : '')
  );
}

/** That may as well be a proxy before a node that does not run. */
function closedText(state: ClusterState, name: NodeName): string | null {
  if (state.unreachable.get(name) !== 'closed') return null;
  return `what answers for ${name} closes the connection: if that node runs, see its log; do both use TLS, or neither?`;
}

const MISFITS: readonly string[] = ['other_version', 'missing_flags', 'bad_handshake', 'bad_frame'];

function unreachableText(state: ClusterState, name: NodeName): string | null {
  const reason = state.unreachable.get(name) ?? '';
  if (reason === 'bad_cookie') return `${name} runs with another cookie: ${sameCookieText(state, name)}`;
  if (reason === 'dials_with_bad_cookie')
    return `what calls itself ${name} dials with another cookie: ${sameCookieText(state, name)}`;
  if (reason === 'reserved_name') return `what runs as ${name} is no node of quorate: end it, or give it another name`;
  if (reason === 'name_twice')
    return `two nodes run as ${name} and oust each other: stop one, the log says where they are`;
  if (reason === '' && state.peers.get(name)?.seesTwin === true)
    return `another node runs as ${state.record.name} too, and the two oust each other: stop one, the log of a third node says where they are`;
  if (reason === 'bad_name') return `what answers for ${name} has another name: write hosts the same way on all nodes`;
  if (reason === 'refused_by_peer')
    return `what answers for ${name} does not let this node in: it may be this node itself, or have its name; see the log`;
  if (MISFITS.includes(reason)) return `what answers for ${name} does not fit (${reason}): the log says what is wrong`;
  if (isOutOfHandles(reason)) return explainHandles(name);
  if (reason.startsWith('tls_')) return `there is no TLS connection to ${name} (${reason}): the log says what is wrong`;
  return null;
}

/** Who is told this of a member may be half way through giving all a new one. */
function sameCookieText({ record }: ClusterState, name: NodeName): string {
  const isMember = newestOf(record.system)?.members.some((member) => member.name === name) === true;
  const caution = isMember ? ', the former if it was changed: a change node by node loses what is in memory' : '';
  return `start all nodes with the same one${caution}`;
}

/** Of awaited nodes that run with other settings: the obvious remedy would end what is waited for. */
export function keepRunningText({ unreachable }: ClusterState, awaited: readonly NodeName[]): string {
  const running = awaited.filter((name) => /bad_cookie$|^tls_|^other_version$/.test(unreachable.get(name) ?? ''));
  if (running.length === 0) return '';
  return ` (a restart of ${list(running)} would lose what is in memory there: rather make the nodes that lost it fit)`;
}

const explainHandles = (name: NodeName): string =>
  `${name} cannot be dialled: this process has too many files open, see ulimit -n`;

/** For the log: no connection fails that could say so. */
export function explainOutOfHandles({ unreachable }: ClusterState): string[] {
  return [...unreachable].filter(([, reason]) => isOutOfHandles(reason)).map(([name]) => explainHandles(name));
}

/** What helps, by the name of a node that a request waits for; `otherwise` when nothing is known against its start. */
export function explainAbsent(state: ClusterState, name: NodeName, otherwise: string): string {
  return unreachableText(state, name) ?? state.peers.get(name)?.refusal ?? otherwise;
}
