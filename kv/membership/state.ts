/** The state, inputs and effects of the membership state machine (core.ts). */
import type { PlainError } from '../../runtime/internal.ts';
import type { Ballot, Config, MemberId, NodeName } from '../paxos/messages.ts';
import { hasMember } from '../paxos/transfer.ts';
import { NO_VOTE, type ClusterConfig, type HardState, type Vote } from '../storage/hard-state.ts';
import type { LogMark, LogReport } from '../storage/log-marks.ts';
import { isForced } from './config.ts';
import type { ClusterLogEvent } from './log-messages.ts';
import type { NodeStatus, PeerMessage, SharedRequest, Trouble } from './messages.ts';
import type { CheckedClusterOptions } from './options.ts';
import { isProposal, type Plan, type Proposal } from './planner.ts';
import { namesOf, Roster } from './roster.ts';

export interface Settings extends Pick<
  CheckedClusterOptions,
  'clusterSize' | 'initialMembers' | 'join' | 'mayBootstrap'
> {
  readonly listensFirst?: boolean | undefined;
  readonly looksUp?: boolean | undefined;
  readonly takesAnySize?: boolean | undefined;
  readonly isLocal?: boolean | undefined;
  readonly replaceAfterMs: number;
  /** How long a lock holder may continue after its last lease renewal. */
  readonly leaseMs: number;
  /** The buckets that the node was started with. */
  readonly buckets: readonly string[];
}

export interface Peer {
  readonly name: NodeName;
  /** Null while the peer is not connected. */
  status: NodeStatus | null;
  /** The `question` of this node that the status answers. */
  answers: number;
  /** A summary of the last status that was sent to the peer, so that only changes are sent. */
  summaryAndAnswer: string;
  /** How often the peer has been dialed since it was last connected. */
  dials: number;
  dialAtMs: number;
}

export type ClusterRequest =
  | SharedRequest
  | { readonly kind: 'destroyBucket'; readonly bucket: string }
  | { readonly kind: 'force'; readonly cluster: string; readonly members: readonly NodeName[] }
  /** This node is shutting down. The request is answered when the cluster no longer needs the node. */
  | { readonly kind: 'leave' };

export interface OpenRequest {
  readonly id: number;
  readonly request: ClusterRequest;
  readonly sinceMs: number;
  untilMs: number;
  /** The epoch at the moment when all peers had answered; null before. */
  epoch: number | null;
  /** For `leave`, the last progress of the handover. For `force`, the epoch that it has adopted. */
  progress: string;
}

/** Null means success. */
export type RequestAnswer = PlainError | null;

/** A bucket whose supervision tree runs on this node. */
export interface LocalBucket {
  /** Null stands for the default: true if both the node and its cluster have memory storage. */
  readonly isEphemeral: boolean | null;
  /** False while an ephemeral bucket finds out whether its keys are still valid (ephemeral.ts). */
  isServing: boolean;
  /** The epoch at the moment when all peers had answered and a quorum was connected; null before. */
  epoch: number | null;
}

/** One attempt to decide the next configuration. */
export interface Round {
  readonly ballot: Ballot;
  readonly startedAtMs: number;
  readonly promises: Map<MemberId, Vote>;
  readonly acceptances: Set<MemberId>;
  /** Null until a quorum has promised. */
  value: ClusterConfig | null;
}

export interface Transfer {
  readonly id: number;
  /** A joining node goes through all three phases (PROTOCOL.md, 7.9). A member starts with the last. */
  phase: 'bulk' | 'copied' | 'sealed';
  epoch: number;
  readonly sources: readonly NodeStatus[];
  copiedKeys: number;
}

export interface State {
  settings: Settings;
  readonly startedAt: number;
  /** A step may replace the hard state. The caller must then save it before it performs the effects of that step. */
  hard: HardState;
  /** The highest known marks of the members' logs. The caller saves them when it can. */
  marks: readonly LogMark[];
  trouble: Trouble | null;
  isOpening: boolean;
  /** The tables have been written by a state transfer that has not finished. */
  hasPartialCopy: boolean;
  isStopping: boolean;
  question: number;
  /** The nodes to dial besides the members: the last answer of the lookup, if there is one. */
  join: readonly NodeName[];
  discoveryFailure: string | null;
  /** Why dials have failed, as codes of the runtime such as `bad_cookie`. */
  unreachable: ReadonlyMap<NodeName, string>;
  readonly peers: Map<NodeName, Peer>;
  readonly missingSinceMs: Map<NodeName, number>;
  readonly buckets: Map<string, LocalBucket>;
  readonly requests: OpenRequest[];
  /** The proposer number. It is random and new at each start, so that no ballot is used twice. */
  readonly proposer: number;
  highestRound: number;
  round: Round | null;
  /** The last value that this node has asked the members to accept. It can be decided after its round has ended. */
  proposed: ClusterConfig | null;
  /** What this node wants to propose, and since when. */
  intent: { readonly key: string; readonly sinceMs: number } | null;
  transfer: Transfer | null;
  transfersStarted: number;
  readonly backoffs: Readonly<Record<'disk' | 'vote' | 'transfer', Backoff>>;
  /** The statuses and the plan as of the last step. */
  nodes: readonly [NodeStatus, ...NodeStatus[]];
  plan: Plan;
}

export interface Backoff {
  failures: number;
  retryAtMs: number;
}

export type Input =
  | { readonly kind: 'tick' }
  | { readonly kind: 'message'; readonly from: NodeName; readonly message: PeerMessage }
  | { readonly kind: 'down'; readonly name: NodeName }
  | { readonly kind: 'unreachable'; readonly reasons: ReadonlyMap<NodeName, string> }
  | { readonly kind: 'discovered'; readonly names: readonly NodeName[]; readonly failure: string | null }
  | { readonly kind: 'bucketUp'; readonly bucket: string; readonly isEphemeral: boolean | null }
  | { readonly kind: 'bucketDown'; readonly bucket: string }
  | { readonly kind: 'request'; readonly id: number; readonly request: ClusterRequest; readonly timeoutMs: number }
  | { readonly kind: 'withdraw'; readonly id: number }
  | { readonly kind: 'opened' }
  /** The log of this node has grown. */
  | { readonly kind: 'synced' }
  /** In local mode, this node has opened the data directory. `Context.saved` is the hard state in it. */
  | { readonly kind: 'tookOver' }
  | { readonly kind: 'trouble'; readonly trouble: Trouble }
  | TransferEvent;

export type TransferEvent =
  | { readonly kind: 'transferProgress'; readonly id: number; readonly copiedKeys: number }
  | { readonly kind: 'transferCopied' | 'transferDone'; readonly id: number }
  | { readonly kind: 'transferFailed'; readonly id: number; readonly detail: string };

export type Effect =
  | { readonly kind: 'send'; readonly to: NodeName; readonly message: PeerMessage }
  | { readonly kind: 'answer'; readonly id: number; readonly answer: RequestAnswer }
  /** Save the hard state again, and open its tables. The result is the input `opened` or `trouble`. */
  | { readonly kind: 'openTables' }
  | { readonly kind: 'removeOldTables' }
  | { readonly kind: 'startTransfer'; readonly transfer: Readonly<Transfer>; readonly config: Config }
  /** The node has become a member: copy the keys that have changed. */
  | { readonly kind: 'finishTransfer'; readonly config: Config }
  | { readonly kind: 'cancelTransfer' }
  | { readonly kind: 'log'; readonly event: ClusterLogEvent };

/** What a step gets from outside, and where it puts its effects. */
export interface Context {
  /** Milliseconds on a monotonic clock. */
  readonly nowMs: number;
  readonly systemMs: number;
  /** The hard state that was last saved. */
  readonly saved: HardState;
  readonly report: LogReport | null;
  /** The buckets for which this node has keys. */
  readonly tables: readonly string[];
  readonly effects: Effect[];
  random(): number;
  newId(): string;
}

/** Schedules the next attempt after a random, exponentially growing delay. */
export function backOff(backoff: Backoff, context: Context, firstMs: number, maxMs: number): void {
  const delayMs = Math.min(maxMs, firstMs * 2 ** backoff.failures++);
  backoff.retryAtMs = context.nowMs + delayMs * (0.5 + context.random() / 2);
}

export function rosterOf({ hard: { config }, nodes }: State): Roster | null {
  return config === null ? null : new Roster(config, nodes);
}

/** Whether this node can save its hard state, and so may vote on configurations. */
export function canSave({ trouble }: State): boolean {
  return trouble?.kind !== 'failed';
}

/** Returns the planned proposal if this node is its proposer, and otherwise null. */
export function ownProposal({ plan, hard }: State): Proposal | null {
  return isProposal(plan) && plan.proposer === hard.name ? plan : null;
}

/** Records a decided configuration, unless it is older than the known one. */
export function learn(state: State, config: ClusterConfig, { effects }: Context): void {
  const { hard } = state;
  const known = hard.config;
  if (known !== null && (known.cluster !== config.cluster || known.epoch >= config.epoch)) return;
  const hasBootstrapped = config.epoch === 1 && hasMember(config, hard.id);
  state.hard = { ...hard, config, vote: NO_VOTE, syncedEpoch: hasBootstrapped ? 1 : hard.syncedEpoch };
  state.round = null;
  Object.assign(state.backoffs.vote, { failures: 0, retryAtMs: 0 });
  if (known === null || known.resetEpoch === config.resetEpoch) return;
  const { resetEpoch: epoch, members } = config;
  if (isForced(known, config)) effects.push({ kind: 'log', event: { code: 'data_lost', epoch } });
  else effects.push({ kind: 'log', event: { code: 'memory_reset', epoch, nodes: namesOf(members) } });
}
