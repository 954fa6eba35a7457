/** Finds the other nodes, decides which of them belong to this cluster, and keeps them informed (PROTOCOL.md, 8.4). */
import type { Member, NodeName } from '../paxos/messages.ts';
import type { NodeStatus, StatusMessage } from './messages.ts';
import { isOutdated, noteMarks } from './outdated.ts';
import { haveSameInitialMembers, namesOf } from './roster.ts';
import { learn, type Context, type Peer, type State } from './state.ts';

const DIAL_MS = 125;
const DIAL_MS_MAX = 2000;
/** A node that is neither a member nor configured is dropped after this many dials. It dials when it returns. */
const STRANGER_DIALS = 5;

export type Refusal = 'cluster_mismatch' | 'bootstrap_mismatch' | 'duplicate_member_id' | 'directory_outdated';

export function peerNamed(state: State, name: NodeName): Peer {
  const peer = state.peers.get(name) ?? { name, status: null, answers: 0, summaryAndAnswer: '', dials: 0, dialAtMs: 0 };
  if (name !== state.hard.name) state.peers.set(name, peer);
  return peer;
}

/** The nodes that this node keeps dialing, and its own name. */
export function dialedNames({ hard, settings, join, requests }: State): Set<NodeName> {
  // The member's name may be that of a dead process, or of the application whose directory was copied to this one.
  if (settings.isLocal) return new Set([hard.name, ...join]);
  const members = [...(hard.config?.members ?? []), ...(hard.config?.prev?.members ?? [])];
  const joining = requests.flatMap(({ request }) => (request.kind === 'replaceMember' ? request.joining : []));
  return new Set([hard.name, ...settings.initialMembers, ...join, ...namesOf(members), ...joining]);
}

export function onStatus(state: State, message: StatusMessage, context: Context): void {
  const { status, answers, config, knows } = message;
  if (state.settings.isLocal) {
    // This node holds the lock, so the status is a late one from the previous voter.
    if (status.id === state.hard.id) return;
    dropFormerVoter(state, status);
  }
  const peer = peerNamed(state, status.name);
  Object.assign(peer, { status, answers, dials: 0, dialAtMs: 0 });
  if (answers === 0) peer.summaryAndAnswer = '';
  if (config !== null) learn(state, config, context);
  noteMarks(state, message);
  if (status.id === state.hard.id && !isOriginal(state, identityOf(state), status))
    abandonIdentity(state, status, context);
  if (refusalOf(state, status) === null) for (const name of knows) peerNamed(state, name);
}

export function onDown(state: State, name: NodeName): void {
  const peer = state.peers.get(name);
  if (peer !== undefined) Object.assign(peer, { status: null, answers: 0, summaryAndAnswer: '' });
}

/**
 * Treats a peer as down if it has the voter's id under another name. In local mode, the next voter may appear with the
 * member's id before the connection to the previous one closes.
 */
export function dropFormerVoter(state: State, voter: Member): void {
  for (const { name, status } of state.peers.values())
    if (status?.id === voter.id && name !== voter.name) onDown(state, name);
}

type Identity = Pick<NodeStatus, 'name' | 'id' | 'startedAt'>;

const identityOf = ({ hard: { name, id }, startedAt }: State): Identity => ({ name, id, startedAt });

/** Whether `one` keeps the id that both nodes have (8.6). */
function isOriginal({ hard: { config } }: State, one: Identity, other: Identity): boolean {
  const listed = config?.members.find(({ id }) => id === one.id)?.name;
  if (listed === one.name || listed === other.name) return listed === one.name;
  return one.startedAt === other.startedAt ? one.name < other.name : one.startedAt < other.startedAt;
}

/** Stops voting permanently. If the copy took over when the original stops, it would vote with outdated tables. */
function abandonIdentity(state: State, original: NodeStatus, context: Context): void {
  state.hard = { ...state.hard, id: context.newId(), copyOf: original.name };
  state.trouble = { kind: 'copied', detail: original.name };
  state.round = null;
}

/** Why this node does not work with that peer, or null. */
export function refusalOf(state: State, peer: NodeStatus): Refusal | null {
  const { config } = state.hard;
  if (config !== null && peer.cluster !== null && peer.cluster !== config.cluster) return 'cluster_mismatch';
  if (config === null && peer.cluster === null && !agreeOnBootstrap(state, peer)) return 'bootstrap_mismatch';
  if (peer.id === state.hard.id) return 'duplicate_member_id';
  for (const { status: other } of state.peers.values()) {
    if (other !== null && other !== peer && other.id === peer.id && isOriginal(state, other, peer))
      return 'duplicate_member_id';
  }
  return isOutdated(state, peer) ? 'directory_outdated' : null;
}

/** Initial members with different lists could bootstrap two clusters. Other nodes need to know only one of them. */
function agreeOnBootstrap({ hard, settings }: State, peer: NodeStatus): boolean {
  // Only the holder of the directory lock bootstraps.
  if (settings.isLocal) return true;
  const hasSameSettings = peer.clusterSize === settings.clusterSize && peer.storage === hard.storage;
  // The answers of a lookup differ while nodes start. The bootstrap waits until they are equal.
  if (settings.looksUp === true) return hasSameSettings;
  const own = settings.initialMembers;
  const common = own.filter((name) => peer.initialMembers.includes(name)).length;
  const [isInitial, isPeerInitial] = [own.includes(hard.name), peer.initialMembers.includes(peer.name)];
  if (isInitial && isPeerInitial) return hasSameSettings && haveSameInitialMembers(settings, peer);
  if (isInitial) return common > 0 && !own.includes(peer.name);
  return !isPeerInitial || (common > 0 && !peer.initialMembers.includes(hard.name));
}

/** The statuses of the connected peers that this node works with. */
export function acceptedPeers(state: State): NodeStatus[] {
  return [...state.peers.values()].flatMap(({ status }) => (status && refusalOf(state, status) === null ? status : []));
}

/** Whether every peer has sent its status after this node's last question. A partitioned node may not know it yet. */
export function areAllInformed({ nodes: [, ...others], peers, question }: State): boolean {
  return others.every(({ name }) => peers.get(name)?.answers === question);
}

/** Sends this node's status to the peers that have an older one, and to absent peers that are due to be dialed. */
export function announce(state: State, { nowMs, effects }: Context): void {
  const [status, ...others] = state.nodes;
  const summary = JSON.stringify({ ...status, log: status.log?.run });
  const lasting = dialedNames(state);
  for (const name of lasting) peerNamed(state, name);
  for (const peer of state.peers.values()) {
    const answers = peer.status?.question ?? 0;
    const lacksConfig = (peer.status?.epoch ?? 0) < status.epoch;
    const summaryAndAnswer = `${summary} ${answers}`;
    if (peer.status !== null ? peer.summaryAndAnswer === summaryAndAnswer : nowMs < peer.dialAtMs) continue;
    if (peer.status !== null) peer.summaryAndAnswer = summaryAndAnswer;
    else if (peer.dials < STRANGER_DIALS || lasting.has(peer.name))
      peer.dialAtMs = nowMs + Math.min(DIAL_MS_MAX, DIAL_MS * 2 ** peer.dials++);
    else {
      state.peers.delete(peer.name);
      continue;
    }
    const config = lacksConfig ? state.hard.config : null;
    effects.push({
      kind: 'send',
      to: peer.name,
      message: { kind: 'status', status, answers, config, knows: namesOf(others), marks: state.marks },
    });
  }
}
