/**
 * What the cluster process of one node knows: its record, the other nodes as they described themselves on the present
 * connection, the buckets that run here and the rounds it proposes. Changed only by `core.ts`; the record only by
 * replacing it, so that the caller sees that it must be made durable.
 */
import type { Ballot, Config, Incarnation, NodeName } from '../paxos/messages.ts';
import type { ConfigStep } from './config.ts';
import type { Hello, RunningBucket, Settings } from './messages/hello.ts';
import type { BootRecord, ChainName, SystemSnapshot } from './record/record.ts';
import type { SystemMessage } from './messages/system-messages.ts';
import type { ClusterCast } from './messages/view.ts';
import type { StoreLogCode } from '../server/cast.ts';

export interface Peer {
  readonly name: NodeName;
  /** Its Hello on the present connection; null while it is not connected or has not said it. */
  hello: Hello | null;
  /** The last thing that it said was that it stops. */
  hasLeft: boolean;
  /** Its last Hello, also on a connection that is gone, said that two nodes have the name of this one. */
  seesTwin: boolean;
  /** The number of the last request that has asked it for a Hello; 0: none has. */
  question: number;
  /** When it was last heard to have started a bucket, or to have got on with taking one over. */
  gotOnAt: number;
  /** Buckets that it was heard to run on this connection: one of them that does not run has been stopped. */
  readonly hasRun: Set<string>;
  /** What this node last told it about itself: a Hello may wait long for a connection, and be stale when it arrives. */
  told: string;
  /** Why nothing is done with it. */
  refusal: string | null;
  /** How often it was tried since it was connected last, and when it is tried again. */
  tries: number;
  tryAt: number;
}

/** What to propose on a chain. */
export interface Plan {
  readonly chain: ChainName;
  /** The members of the cluster's founding are known only after the promises. */
  readonly step: ConfigStep | { readonly kind: 'found'; readonly members: readonly Incarnation[] };
  /** How long the plan has to stand first: others may have more reason, or an earlier turn. */
  readonly delayMs: number;
  /** It stands so that an heir can act first: how long it stood before for another reason does not count. */
  readonly awaitsHeir?: boolean;
  /** So many of these have to answer the Prepare: one that has crashed counts as connected for a while. */
  readonly countsOn?: { readonly names: readonly NodeName[]; readonly count: number };
}

/** What an operator, or a part of this node, asked for. */
export type Request =
  | { readonly kind: 'resize'; readonly clusterSize: number }
  | { readonly kind: 'replaceMember'; readonly leaving: NodeName; readonly joining: NodeName }
  | { readonly kind: 'force'; readonly cluster: string; readonly members: readonly NodeName[] }
  /** The bucket, or (null) this node, is about to stop: its seats are given up where that is possible. */
  | { readonly kind: 'leave'; readonly bucket: string | null };

export interface OpenRequest {
  readonly sinceMs: number;
  readonly id: number;
  readonly request: Request;
  /** When it is given up. */
  until: number;
  /** How far those were who take over from this node, which stops. */
  progress?: string;
  /** Seats that were seen last: another resize may move them away. */
  seats: number | null;
  /** The last that this node knew when it was asked, which may have been long past. */
  readonly epoch?: number | undefined;
  /** What a quorum has to have answered. */
  readonly question: number;
  /** Of a replacement: its step is not taken a second time, which would undo a later one. */
  wasSeated?: boolean;
}

export type RequestAnswer =
  { readonly ok: true } | { readonly ok: false; readonly code: string; readonly message: string };

export const DONE: RequestAnswer = { ok: true };

export function refusal(code: string, message: string): RequestAnswer {
  return { ok: false, code, message };
}

/** An attempt to decide the next configuration of a chain. */
export interface Round {
  readonly plan: Plan;
  /** Epoch of the configuration it builds on. */
  readonly epoch: number;
  readonly ballot: Ballot;
  readonly voters: readonly NodeName[];
  readonly quorum: number;
  readonly promises: Map<
    NodeName,
    { readonly acceptedAt: Ballot; readonly config: Config | null; readonly active: boolean; readonly id: string }
  >;
  readonly refusals: Set<NodeName>;
  readonly accepts: Set<NodeName>;
  /** Somebody promised more, or stands elsewhere: this attempt cannot win. */
  refused: boolean;
  /** Set when the second phase began. */
  value: Config | null;
  readonly since: number;
  askAgainAt: number;
}

/** A plan that waits for its turn: the nodes that could take it up do so one after the other. */
export interface Pending {
  readonly plan: Plan;
  readonly since: number;
  /** When it first awaited an heir: one that comes and goes does not put it off for ever. */
  heirSince?: number;
  /** Not before this, after a failed attempt, as long as the chain stands at that epoch. */
  retryAt: number;
  failedIn: number | null;
  attempts: number;
}

export interface GivenSnapshot {
  readonly buckets: SystemSnapshot;
  /** From a member of the configuration before. */
  readonly isFormer: boolean;
  /** From a member of the newest one that had merged itself. */
  readonly isMerged: boolean;
}

/** Since when this node's boot of a bucket has been too late. */
export interface Late {
  readonly boot: number;
  readonly since: number;
  /** How far its merge was then, in percent: one that goes on is not given up. */
  readonly merged: number;
  /** It has been given up. */
  readonly isOver: boolean;
}

export interface ClusterState {
  record: BootRecord;
  readonly settings: Settings;
  /** Nodes to look for besides the founders. */
  join: readonly NodeName[];
  /** A cluster may run on others yet: before a founding they get the time to dial. */
  readonly listensFirst: boolean;
  /** May promise and propose in `$c0`; false for a node that was told to join. */
  readonly mayFound: boolean;
  readonly proposer: number;
  round: number;
  /** The last that a request has asked. Counted from a random one: answers to a former process may still come. */
  question: number;
  readonly peers: Map<NodeName, Peer>;
  readonly running: Map<string, RunningBucket>;
  /**
   * Buckets whose acceptor lived on while this process and what it knew was lost, as with another thread: until it says
   * its boot nobody may take it for one that ended.
   */
  readonly unannounced: Set<string>;
  /** This node is about to stop: it takes no seats and gives up its own in every bucket. */
  isStopping: boolean;
  /** Buckets that are about to stop here. */
  readonly leaving: Set<string>;
  /** By bucket. */
  readonly late: Map<string, Late>;
  readonly requests: OpenRequest[];
  readonly rounds: Map<ChainName, Round>;
  readonly pending: Map<ChainName, Pending>;
  /** Snapshots that a joiner of the newest cluster configuration has got. */
  readonly snapshots: Map<NodeName, GivenSnapshot>;
  snapshotsAskedAt: number;
  /** Why nodes could not be connected when that was last tried: codes of the runtime, such as `bad_cookie`. */
  unreachable: ReadonlyMap<NodeName, string>;
  /** In words, when the last lookup of whom to join has failed, or found nobody. */
  lookupFailure: string | null;
  /**
   * Why the record cannot be saved now, in words; null while it can. Until then this node makes no promise: no vote, no
   * boot, no step of the cluster. What a bucket's decided configurations are it still learns, as that binds it to
   * nothing.
   */
  unsaved: string | null;
}

/**
 * A state to go back to when what a step promised cannot be saved: whatever a step changes in place is copied, whatever
 * it replaces is shared.
 */
export function copyState(state: ClusterState): ClusterState {
  return {
    ...state,
    peers: copyEntries(state.peers, (peer) => ({ ...peer })),
    running: new Map(state.running),
    unannounced: new Set(state.unannounced),
    leaving: new Set(state.leaving),
    late: new Map(state.late),
    requests: state.requests.map((open) => ({ ...open })),
    rounds: copyEntries(state.rounds, copyRound),
    pending: copyEntries(state.pending, (pending) => ({ ...pending })),
    snapshots: new Map(state.snapshots),
  };
}

function copyEntries<K, V>(entries: ReadonlyMap<K, V>, copy: (value: V) => V): Map<K, V> {
  const copied = new Map<K, V>();
  for (const [key, value] of entries) copied.set(key, copy(value));
  return copied;
}

function copyRound(round: Round): Round {
  const { promises, refusals, accepts } = round;
  return { ...round, promises: new Map(promises), refusals: new Set(refusals), accepts: new Set(accepts) };
}

export type ClusterInput =
  | { readonly kind: 'message'; readonly from: NodeName; readonly message: SystemMessage }
  | { readonly kind: 'down'; readonly name: NodeName }
  | { readonly kind: 'unreachable'; readonly reasons: ReadonlyMap<NodeName, string> }
  /** A bucket started here: with empty tables (`boot` null: it gets a number), or it still has those of `boot`. */
  | {
      readonly kind: 'bucketUp';
      readonly bucket: string;
      readonly boot: number | null;
      readonly isKept?: boolean;
    }
  /** What is kept of a bucket on this node's disk is given up, if that can be saved. */
  | { readonly kind: 'destroyBucket'; readonly bucket: string }
  | Extract<ClusterCast, { readonly kind: 'bootGivenUp' | 'bucketActive' | 'learned' | 'discovered' }>
  | { readonly kind: 'bucketDown'; readonly bucket: string; readonly boot: number }
  /** `until`: when to give up. The answer is an effect with the same id. */
  | { readonly kind: 'request'; readonly id: number; readonly request: Request; readonly until: number }
  /** Whoever asked does not want it any more; steps that were taken stay. */
  | { readonly kind: 'withdraw'; readonly id: number }
  /** The record cannot be saved (why, in words), or can again (null). */
  | { readonly kind: 'unsaved'; readonly why: string | null }
  | { readonly kind: 'tick' };

export type ClusterEffect =
  | { readonly kind: 'send'; readonly to: NodeName; readonly message: SystemMessage }
  | { readonly kind: 'log'; readonly code: StoreLogCode; readonly text: string }
  | { readonly kind: 'answer'; readonly id: number; readonly answer: RequestAnswer }
  /** All state of the bucket was lost with its members; it begins anew, empty. */
  | { readonly kind: 'dataLost'; readonly bucket: string; readonly config: Config };

/** Takes configurations of a chain that are decided. */
export type Learn = (state: ClusterState, chain: string, configs: readonly Config[], effects: ClusterEffect[]) => void;

export interface StepContext {
  /** Milliseconds on a clock that never goes back. */
  readonly now: number;
  random(): number;
  /** A random identity for a new cluster. */
  newId(): string;
}
