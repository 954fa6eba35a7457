/** The messages between the cluster services of different nodes, and their validation. */
import { isPid, isTuple, tuple, type Pid } from '../../runtime/index.ts';
import { nameAtom, textOf, WireError } from '../../runtime/internal.ts';
import { isName } from '../key.ts';
import type { Ballot, Config, Member, NodeName } from '../paxos/messages.ts';
import { quorumSize, VOTERS_MAX } from '../paxos/quorum.ts';
import type { Progress } from '../paxos/transfer.ts';
import {
  exactly,
  isCount,
  isBoolean,
  isString,
  listOf,
  object,
  optional,
  orNull,
  union,
  type Shape,
} from '../servers/shape.ts';
import { malformed } from '../storage/fields.ts';
import type { ClusterConfig, StorageKind, Vote } from '../storage/hard-state.ts';
import type { LogMark, LogReport } from '../storage/log-marks.ts';
import { FIRST_ROUND_MAX } from './config.ts';

/** The version of all messages of the store. Nodes with different versions refuse each other. */
export const PROTOCOL_VERSION = 11;

/** Why a node cannot use its tables. With `damaged` it can still vote on configurations, and start over. */
export interface Trouble {
  readonly kind: 'failed' | 'damaged' | 'copied';
  /** The error message, or for `copied` the node that runs on the original directory. */
  readonly detail: string;
}

/** A request that another node may have to carry out, because a new member proposes its own step. */
export type SharedRequest =
  | { readonly kind: 'resize'; readonly clusterSize: number }
  | { readonly kind: 'replaceMember'; readonly leaving: NodeName; readonly joining: NodeName };

/** Everything that a node says about itself (PROTOCOL.md, 8.4). Each status replaces the previous one. */
export interface NodeStatus extends Member, Progress {
  /** When the node's cluster service started, as system time in milliseconds. */
  readonly startedAt: number;
  /** Empty for the short-lived node of a command, which never gets a vote. */
  readonly initialMembers: readonly NodeName[];
  readonly clusterSize: number;
  readonly mayBootstrap: boolean;
  readonly storage: StorageKind;
  /** The cluster id and the epoch of the node's newest configuration; null and 0 if it has none. */
  readonly cluster: string | null;
  readonly epoch: number;
  readonly lostEpoch: number;
  /** A change of this field alone is sent only to the members, and only at intervals. */
  readonly log: LogReport | null;
  readonly trouble: Trouble | null;
  readonly isStopping: boolean;
  /** Whether the node is connected to a quorum of the members. */
  readonly seesQuorum: boolean;
  /** The members that the node cannot use, and the absent initial members for which a vacant vote is reserved. */
  readonly missing: readonly NodeName[];
  /** The nodes that have been in `missing` for `replaceAfterMs`. */
  readonly overdue: readonly NodeName[];
  readonly request: SharedRequest | null;
  /** The progress of the node's state transfer. */
  readonly copiedKeys: number;
  /** The buckets that the node serves. `tables` lists the buckets for which it has keys. */
  readonly buckets: readonly string[];
  readonly tables: readonly string[];
  /** A sequence number that the node increases to request up-to-date statuses from its peers. It is never 0. */
  readonly question: number;
}

export interface StatusMessage {
  readonly kind: 'status';
  readonly status: NodeStatus;
  /** The receiver's `question` as the sender knows it; 0 if the sender has no status of the receiver. */
  readonly answers: number;
  /** The sender's configuration, or null if the receiver is known to have it. */
  readonly config: ClusterConfig | null;
  /** The sender's other peers, so that a new node needs to know only one node. */
  readonly knows: readonly NodeName[];
  /** How far the sender knows the logs of the members to have reached. */
  readonly marks: readonly LogMark[];
}

/** A Prepare, or with a value an Accept, for the configuration that follows `epoch`. */
export interface VoteRequest {
  readonly kind: 'vote';
  readonly epoch: number;
  readonly ballot: Ballot;
  readonly value: ClusterConfig | null;
}

/** The receiver's vote after it has handled the request with that ballot. */
export interface VoteReply {
  readonly kind: 'voted';
  readonly epoch: number;
  readonly ballot: Ballot;
  readonly vote: Vote;
}

export type PeerMessage = StatusMessage | VoteRequest | VoteReply;

const NODES_MAX = 1000;

export const isId: Shape = (value) => typeof value === 'string' && value.length <= 255;
export const isSize: Shape = (value) => isCount(value) && value !== 0 && (value as number) <= VOTERS_MAX;
export const isNames: Shape = listOf(isName, NODES_MAX);
export const isMember: Shape = exactly({ name: isName, id: isId });
const oneOf =
  (...values: unknown[]): Shape =>
  (value) =>
    values.includes(value);
const isStorage = oneOf('memory', 'disk');
const isBallot = exactly({ epoch: isCount, round: isCount, proposer: isCount });

const CONFIG_FIELDS = {
  cluster: isId,
  epoch: isCount,
  size: isSize,
  members: listOf(isMember, VOTERS_MAX),
  syncEpoch: isCount,
  resetEpoch: isCount,
  firstRound: (value: unknown) => isCount(value) && value <= FIRST_ROUND_MAX,
};
const hasConfigFields = object(CONFIG_FIELDS);

function isSound(value: unknown): boolean {
  if (!hasConfigFields(value)) return false;
  const { members, size, syncEpoch } = value as Config;
  return syncEpoch > 0 && members.length <= size && members.length >= quorumSize(size);
}

export const isConfig: Shape = (value) => isSound(value) && orNull(isSound)((value as Config).prev);

/** Unknown fields are refused. A configuration is saved as JSON and forwarded unchanged, which they could break. */
const hasClusterFields = exactly({
  ...CONFIG_FIELDS,
  prev: orNull(exactly({ ...CONFIG_FIELDS, prev: oneOf(null) })),
  storage: isStorage,
  destroyed: listOf(exactly({ bucket: isString, epoch: isCount })),
  goal: optional(isCount),
});
const isClusterConfig: Shape = (value) => isConfig(value) && hasClusterFields(value);

export const SHARED_REQUESTS: Readonly<Record<SharedRequest['kind'], Readonly<Record<string, Shape>>>> = {
  resize: { clusterSize: isSize },
  replaceMember: { leaving: isName, joining: isName },
};

const MARK_FIELDS = { id: isId, run: isId, generation: isCount, changes: isCount };
const isMarks = listOf(object(MARK_FIELDS), 2 * VOTERS_MAX);

const isNodeStatus = object({
  name: isName,
  id: isId,
  syncedEpoch: isCount,
  startedAt: Number.isFinite,
  initialMembers: isNames,
  clusterSize: isSize,
  mayBootstrap: isBoolean,
  storage: isStorage,
  cluster: orNull(isId),
  epoch: isCount,
  lostEpoch: isCount,
  log: orNull(object({ ...MARK_FIELDS, found: isCount })),
  trouble: orNull(object({ kind: oneOf('failed', 'damaged', 'copied'), detail: isString })),
  isStopping: isBoolean,
  seesQuorum: isBoolean,
  missing: isNames,
  overdue: isNames,
  request: orNull(union(SHARED_REQUESTS)),
  copiedKeys: isCount,
  buckets: listOf(isString),
  tables: listOf(isString),
  question: isCount,
});

const isPeerMessage = union({
  status: { status: isNodeStatus, answers: isCount, config: orNull(isClusterConfig), knows: isNames, marks: isMarks },
  vote: { epoch: isCount, ballot: isBallot, value: orNull(isClusterConfig) },
  voted: {
    epoch: isCount,
    ballot: isBallot,
    vote: object({ promised: isBallot, acceptedAt: isBallot, accepted: orNull(isClusterConfig) }),
  },
});

const MEMBERSHIP = nameAtom('membership');

export function peerTerm(from: Pid, message: PeerMessage): unknown {
  return tuple(PROTOCOL_VERSION, MEMBERSHIP, from, message);
}

/** Parses a membership message of a peer, or returns null for any other message. Throws `bad_frame`. */
export function readPeerTerm(term: unknown): { readonly from: Pid; readonly message: PeerMessage } | null {
  if (!isTuple(term) || term.length !== 4 || typeof term[0] !== 'number' || !isPid(term[2])) return null;
  const [version, , from, body] = term;
  assertVersion(version);
  const message = body as PeerMessage;
  if (!isPeerMessage(body) || (message.kind === 'status' && message.status.name !== from.node))
    throw malformed(`a membership message from ${from.node}`);
  return { from, message };
}

/** Throws `bad_frame`. */
export function assertVersion(version: unknown): void {
  if (version === PROTOCOL_VERSION) return;
  throw new WireError(`a node uses version ${textOf(version)} of the store's protocol, not ${PROTOCOL_VERSION}`, 0);
}

/** Throws `bad_frame`. */
export function readConfig(term: unknown): Config {
  if (!isConfig(term)) throw malformed('a configuration');
  return term as Config;
}
