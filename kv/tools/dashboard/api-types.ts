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
  /** The id of the OS process, and the Node.js version. */
  readonly osProcess: { readonly pid: number; readonly node: string };
  readonly threads: readonly ThreadReport[];
  readonly peers: readonly PeerReport[];
  readonly buckets: readonly BucketReport[];
  readonly status: StoreStatus | null;
  /** The oldest event comes first. */
  readonly events: readonly NodeEvent[];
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
  /** Null if the nodes store the data themselves. */
  readonly backend: string | null;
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
  readonly atMs: number;
  readonly kind: 'crash' | 'child' | 'up' | 'down' | 'stall' | 'log';
  readonly isError: boolean;
  /** The name of the node, process or thread that the event is about. */
  readonly subject: string;
  readonly text: string;
  /** The stack trace of a crash, innermost frame first. */
  readonly stack: readonly string[];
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
  readonly mayAct: boolean;
  /** The upper bounds of the latency histogram, in milliseconds. */
  readonly boundsMs: readonly number[];
}

export interface Holder {
  readonly node: string;
  readonly process: string;
  readonly sinceAtMs: number;
  readonly token: number | null;
  readonly permits: number | null;
}

export interface ObservedLock {
  readonly id: string;
  readonly name: string;
  readonly holders: readonly Holder[];
  /** The head of the queue. `waiting` is the length of the whole queue. */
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
  readonly name: string;
  readonly when: string | number;
  readonly timeZone: string;
  readonly isPaused: boolean;
  readonly nextAtMs: number | null;
  readonly due: readonly string[];
  readonly running: readonly { readonly tick: string; readonly node: string; readonly startedAtMs: number }[];
  readonly past: readonly ObservedTick[];
}

/** A list that may be truncated. `total` is its full length. */
export interface Listed<T> {
  readonly total: number;
  readonly shown: readonly T[];
}

/** The locks, singletons, leaders and schedules. If they cannot be read, the lists are empty and `problem` says why. */
export interface CoordinationResponse {
  readonly nowAtMs: number;
  readonly problem: string | null;
  readonly waiting: number;
  readonly locks: Listed<ObservedLock>;
  readonly singletons: Listed<ObservedLock>;
  readonly leaders: Listed<ObservedLeader>;
  readonly schedules: Listed<ObservedSchedule>;
}

export interface ObservedActor {
  readonly type: string;
  readonly key: string;
  /** Null while the actor is not active. */
  readonly node: string | null;
  /** The committed state. Null if it is the initial one, or too large for a list. */
  readonly state: string | null;
  /** 0 for the initial state. */
  readonly stateBytes: number;
  /** The earliest timers come first. */
  readonly timers: Listed<{
    readonly name: string;
    readonly method: string;
    readonly dueAtMs: number;
    readonly failures: number;
  }>;
}

export interface ActorsResponse extends Listed<ObservedActor> {
  /** These types may have more actors than were read, and `total` does not count those. */
  readonly partialTypes: readonly string[];
}

export interface KeysResponse {
  readonly bucket: string;
  readonly problem: string | null;
  /** The number of keys that match the search term. */
  readonly total: number;
  readonly shown: readonly { readonly id: string; readonly name: string }[];
}

export interface KeyResponse {
  readonly bucket: string;
  readonly id: string;
  readonly name: string;
  readonly problem: string | null;
  /** Null if the key does not exist. */
  readonly value: string | null;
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

export type Action =
  | { readonly kind: 'stop'; readonly node: string; readonly id: string }
  | { readonly kind: 'release'; readonly id: string }
  | { readonly kind: 'move'; readonly id: string }
  | { readonly kind: 'run'; readonly name: string };

export interface ActionResponse {
  readonly ok: boolean;
  readonly text: string;
}
