/**
 * The types of the dashboard's JSON API. The browser code shares them, so this file imports nothing.
 *
 * A field that ends in `AtMs` is a Unix time in milliseconds, by the clock of the node that reports it. An `id` is an
 * opaque string with which the browser requests details or an action.
 */

/** The metrics, cluster status and recent events of one node. */
export interface NodeReport {
  readonly node: string;
  readonly nowAtMs: number;
  readonly startedAtMs: number;
  readonly osProcess: OsProcess;
  readonly nodeVersion: string;
  readonly threads: readonly ThreadReport[];
  readonly peers: readonly PeerReport[];
  readonly buckets: readonly BucketReport[];
  readonly actorTypes: readonly ActorTypeReport[];
  /** The schedules that the node runs. */
  readonly schedules: readonly string[];
  /** How the node is linked to each instance, in Postgres and Redis mode. */
  readonly links: Readonly<Record<string, 'direct' | 'relay'>>;
  readonly departures: readonly Departure[];
  readonly status: StoreStatus | null;
  /** The oldest event comes first. */
  readonly events: readonly NodeEvent[];
}

export interface OsProcess {
  readonly host: string;
  readonly pid: number;
}

/** An instance that has recently left. */
export interface Departure {
  readonly node: string;
  readonly osProcess: OsProcess | null;
  readonly atMs: number;
  /** `left` means that only the end of its lease was seen. */
  readonly how: 'stopped' | 'lost' | 'left';
}

/** The calls, messages and timers of an actor type since the start of a node. */
export interface ActorTypeReport {
  readonly type: string;
  readonly done: number;
  readonly failed: number;
}

export interface ThreadReport {
  readonly thread: number;
  readonly processes: number;
  readonly mailboxMax: number;
  readonly crashed: number;
  readonly heapUsedBytes: number;
  /** The total time that the thread has worked. The browser computes the utilization from two samples. */
  readonly busyMs: number;
  readonly loopDelayMs: number;
}

export interface PeerReport {
  readonly node: string;
  readonly queuedBytes: number;
  /** Null if the round trip takes longer than a second. */
  readonly roundTripMs: number | null;
}

/** The metrics of a bucket on one node. */
export interface BucketReport {
  readonly bucket: string;
  readonly keys: number;
  readonly tombstones: number;
  readonly operations: readonly OperationReport[];
}

/** Counters since the start of the node. */
export interface OperationReport {
  readonly kind: 'put' | 'read' | 'change';
  readonly count: number;
  readonly failed: number;
  readonly totalMs: number;
  /**
   * A latency histogram with one count per bound in `boundsMs`, plus one for slower operations. It is not cumulative.
   */
  readonly durations: readonly number[];
}

export type MemberState = 'voting' | 'catching_up' | 'failed' | 'missing';

export interface ObservedCondition {
  readonly code: string;
  readonly text: string;
}

/** The part of `ClusterStatus` that the dashboard shows. */
export interface StoreStatus {
  readonly cluster: string | null;
  readonly mode: 'local' | 'paxos' | 'postgres' | 'redis';
  /** Whether a quorum votes in every bucket of the node. */
  readonly hasQuorum: boolean;
  readonly connected: number;
  readonly clusterSize: number;
  /** The node's conditions, followed by its warnings. */
  readonly conditions: readonly ObservedCondition[];
  readonly configuration: {
    readonly quorum: number;
    readonly members: readonly { readonly name: string; readonly state: MemberState }[];
  } | null;
  readonly nonVoters: readonly string[];
  readonly buckets: readonly {
    readonly bucket: string;
    readonly nodes: readonly string[];
    readonly hasQuorum: boolean;
  }[];
}

export interface NodeEvent {
  /** The sequence number in the node's event log. */
  readonly number: number;
  /** The time of the latest occurrence, and the number of all. */
  readonly atMs: number;
  readonly times: number;
  readonly kind: 'crash' | 'child' | 'up' | 'down' | 'stall' | 'log';
  readonly isError: boolean;
  /** The name of the node, process or thread that the event is about, or the code of a log line. */
  readonly subject: string;
  readonly text: string;
  /** The stack trace of a crash, innermost frame first. */
  readonly stack: readonly string[];
  /** The chain of the error's causes. */
  readonly causes: readonly string[];
  /** In a `child` event, the pid of the supervisor and the id of the child. Otherwise null. */
  readonly supervisor: string | null;
  readonly child: string | null;
  /** The length of a stall that has ended. Otherwise null. */
  readonly durationMs: number | null;
}

/** The latest report of a node, and whether the node responded to the last poll. */
export interface ObservedNode {
  readonly node: string;
  /** Null if the node has never responded. If the last poll failed, this is an older report. */
  readonly report: Omit<NodeReport, 'status'> | null;
  /** Why the last poll failed, or null if it succeeded. */
  readonly failure: 'disconnected' | 'timeout' | 'no_reporter' | null;
  readonly reportedAtMs: number | null;
}

/** A problem and its remedy. */
export interface Advice {
  /** The code of a condition, or `members_missing`. */
  readonly code: string;
  readonly level: 'info' | 'warning' | 'error';
  readonly title: string;
  readonly text: string;
  readonly command: string | null;
}

export interface ClusterResponse {
  readonly nowAtMs: number;
  /** The node that reported `status`. */
  readonly seenFrom: string;
  readonly status: StoreStatus | null;
  readonly advice: readonly Advice[];
  readonly nodes: readonly ObservedNode[];
  /** The latest comes first. */
  readonly departures: readonly Departure[];
  readonly mayAct: boolean;
  /** The upper bounds of the latency histogram, in milliseconds. */
  readonly boundsMs: readonly number[];
}

/** A holder or a waiter. */
export interface Holder {
  readonly node: string;
  /** Each node numbers its requests. */
  readonly request: number;
  readonly process: string;
  readonly sinceAtMs: number;
  readonly token: number | null;
  readonly permits: number | null;
  /** It only keeps the lock closed until the holders that an operator has removed have stopped. */
  readonly isRevocation: boolean;
}

export interface ObservedLock {
  readonly id: string;
  readonly name: string;
  readonly holders: readonly Holder[];
  /** A list of locks has only the first waiter of each. `waiting` is the length of the whole queue. */
  readonly waiters: readonly Holder[];
  readonly waiting: number;
}

export interface ObservedLeader extends ObservedLock {
  /** The value that the current leader has published. */
  readonly value: string | null;
}

export interface ObservedTick {
  readonly tick: string;
  readonly outcome: 'done' | 'failed' | 'skipped' | 'missed' | 'died' | 'replaced';
  readonly node: string | null;
  readonly startedAtMs: number | null;
  readonly endedAtMs: number;
  readonly error: string | null;
}

export interface ObservedSchedule {
  readonly id: string;
  readonly name: string;
  readonly when: string | number;
  readonly timeZone: string;
  readonly isPaused: boolean;
  readonly nextAtMs: number | null;
  readonly due: readonly string[];
  readonly running: readonly { readonly tick: string; readonly node: string; readonly startedAtMs: number }[];
  readonly past: readonly ObservedTick[];
}

/** A part of a list. `total` is its full length. */
export interface Listed<T> {
  readonly total: number;
  readonly shown: readonly T[];
}

/** A part of a list of unknown length. A search may return few or no items although more follow. */
export interface Paged<T> {
  readonly shown: readonly T[];
  /** The cursor of the next page, or null at the end. */
  readonly next: string | null;
}

export interface CoordinationResponse {
  /** When the lists were read. */
  readonly nowAtMs: number;
  /** The position of the first item of each list, and the most items that a list shows. */
  readonly from: number;
  readonly pageSize: number;
  readonly waiting: number;
  /** For each node, the locks, singletons, leaderships and actor types that it holds. */
  readonly heldBy: Readonly<Record<string, number>>;
  readonly locks: Listed<ObservedLock>;
  readonly singletons: Listed<ObservedLock>;
  readonly leaders: Listed<ObservedLeader>;
  readonly schedules: Listed<ObservedSchedule>;
}

export interface Count {
  readonly count: number;
  readonly hasMore: boolean;
}

/** See `TypeStatus` in admin/actor-types.ts. */
export interface ObservedActorType {
  readonly type: string;
  readonly hosts: readonly string[];
  readonly shards: Readonly<Record<string, number>>;
  readonly isPaused: boolean;
  readonly throttledBy: readonly string[];
  readonly waitingMessages: Count;
  readonly tasks: number;
  readonly failing: Count;
  readonly parked: Count;
  readonly silentHosts: readonly string[];
  readonly activeActors: number;
  readonly runningTasks: number;
  readonly oldestMessageMs: number;
}

export interface ObservedGroup {
  readonly group: string;
  readonly messages: number;
  readonly tasks: number;
  readonly throttledBy: string | null;
}

export interface ActorName {
  readonly id: string;
  readonly key: string;
}

export interface ActorMessage extends ActorName {
  /** The id of the message or the timer. */
  readonly message: string;
  readonly call: string;
}

export interface ObservedTask extends ActorMessage {
  readonly node: string;
  readonly attempt: number;
  readonly startedAtMs: number;
  readonly progress: string | null;
}

export interface TasksResponse extends Listed<ObservedTask> {
  readonly unresponsive: readonly string[];
}

export interface ObservedFailing extends ActorMessage {
  readonly error: string;
  readonly attempts: number;
  readonly retryAtMs: number;
}

export interface ListedActor extends ActorName {
  readonly type: string;
  /** The node that has its shard, whether or not the actor is in memory. Null while no node has it. */
  readonly node: string | null;
  /** The beginning of the committed state, or null if it is the initial one. */
  readonly state: string | null;
  readonly timers: number;
  readonly messages: number;
}

/** A whole value. `bytes` is its stored size. */
export interface FullValue {
  readonly fullText: string;
  readonly bytes: number;
}

export interface ObservedActor {
  readonly key: string;
  readonly node: string | null;
  readonly exists: boolean;
  /** `json` can be edited and written back. */
  readonly contentsEtag: string;
  readonly state: (FullValue & { readonly json: string; readonly etag: string }) | null;
  readonly timers: readonly {
    readonly name: string;
    readonly method: string;
    readonly dueAtMs: number;
    readonly failures: number;
    readonly error: string | null;
  }[];
  readonly inbox: readonly {
    readonly id: string;
    readonly status: string;
    readonly call: string;
    readonly dueAtMs: number | null;
    readonly error: string | null;
    readonly progress: string | null;
  }[];
  readonly hasMoreInbox: boolean;
  /** The newest come first. */
  readonly events: readonly { readonly number: number; readonly text: string }[];
}

export interface ObservedRow {
  readonly id: string;
  readonly collection: string;
  readonly key: string;
  readonly value: string;
}

export interface ObservedParked extends ActorMessage {
  readonly error: string;
  readonly attempts: number;
  readonly parkedAtMs: number;
  readonly isBlocking: boolean;
}

export interface ListedKey {
  readonly id: string;
  readonly name: string;
}

export interface KeyResponse {
  readonly name: string;
  /** Null if the key does not exist. */
  readonly value: FullValue | null;
  readonly isOnce: boolean;
  /** The key's lifetimes. The key is deleted when the first of them ends. */
  readonly until: readonly { readonly kind: 'process' | 'node' | 'key' | 'time'; readonly what: string }[];
  /**
   * The replicas, which only Paxos has. `accepted` means that the voter has a value but has not learned that it is
   * chosen.
   */
  readonly members: readonly {
    readonly node: string;
    readonly state: 'committed' | 'accepted' | 'nil' | 'unknown';
  }[];
}

export interface ObservedProcess {
  readonly node: string;
  readonly id: string;
  readonly pid: string;
  readonly name: string | null;
  readonly runs: string;
  readonly kind: 'process' | 'server' | 'supervisor';
  readonly thread: number;
  readonly mailbox: number;
  readonly isWaiting: boolean;
  /** The estimated size of the mailbox, plus that of the state if the process is a server. */
  readonly bytes: number;
  /** The number of processes in this row. A thread groups unnamed processes with the same code and an empty mailbox. */
  readonly groupSize: number;
}

export interface ProcessesResponse extends Listed<ObservedProcess> {
  /** The nodes that did not respond. */
  readonly unresponsive: readonly string[];
}

export interface ProcessResponse extends ObservedProcess {
  readonly state: string | null;
  readonly messages: readonly string[];
  readonly links: readonly string[];
  readonly monitors: readonly string[];
  readonly monitoredBy: readonly string[];
  readonly trapsExits: boolean;
  /** True for a process that the node needs. The dashboard refuses to stop it. */
  readonly isInternal: boolean;
}

/** A process in a supervision tree. A worker has no `children`. */
export interface Branch {
  readonly id: string | null;
  readonly child: string | null;
  readonly pid: string | null;
  readonly name: string | null;
  readonly runs: string;
  readonly kind: 'process' | 'server' | 'supervisor';
  readonly state: 'running' | 'stopped' | 'restarting' | 'busy';
  readonly mailbox: number;
  readonly children: readonly Branch[];
  /** The number of children that are not listed. */
  readonly more: number;
}

export interface TreesResponse {
  readonly nodes: readonly { readonly node: string; readonly trees: readonly Branch[] | null }[];
}

/** An action that names what the operator has seen is refused if that has changed. */
export type Action =
  | { readonly kind: 'stop'; readonly node: string; readonly id: string }
  | { readonly kind: 'release'; readonly id: string; readonly tokens: readonly number[] }
  | { readonly kind: 'move'; readonly id: string; readonly token: number }
  | { readonly kind: 'run'; readonly id: string }
  | { readonly kind: 'pause' | 'resume'; readonly type: string }
  | ActorAction;

export type ActorAction = { readonly type: string; readonly id: string } & (
  | { readonly kind: 'replace'; readonly etag: string; readonly json: string }
  | { readonly kind: 'destroy'; readonly etag: string }
  | { readonly kind: 'erase' }
  | { readonly kind: 'retry' | 'discard'; readonly message: string }
);

export interface ActionResponse {
  readonly ok: boolean;
  readonly text: string;
}
