/**
 * What the observer page is told, as JSON. The shapes are shared with the page, so they are plain and import nothing.
 * Times of the clock end in `AtMs` and are those of the node that says them; names of processes are shown, `id` asks
 * for them again.
 */

/** What one node says of itself. */
export interface NodeFigures {
  readonly node: string;
  readonly nowAtMs: number;
  readonly startedAtMs: number;
  /** Of the program, as the system counts it. */
  readonly program: { readonly pid: number; readonly node: string };
  readonly threads: readonly ThreadFigures[];
  readonly peers: readonly PeerFigures[];
  readonly buckets: readonly BucketFigures[];
  readonly status: StoreStatus | null;
  /** The newest come last. */
  readonly happened: readonly Happening[];
}

export interface ThreadFigures {
  readonly thread: number;
  readonly processes: number;
  readonly mailboxMax: number;
  readonly crashed: number;
  readonly heapUsedBytes: number;
  /** Since it started: the difference of two of these is how busy it was. */
  readonly busyMs: number;
  readonly loopDelayMs: number;
}

export interface PeerFigures {
  readonly node: string;
  readonly queuedBytes: number;
  /** Null: longer than a second. */
  readonly roundTripMs: number | null;
}

/** The metrics of a bucket on one node. */
export interface BucketFigures {
  readonly bucket: string;
  readonly keys: number;
  readonly tombstones: number;
  readonly operations: readonly OperationFigures[];
}

/** Since the node started. */
export interface OperationFigures {
  readonly kind: 'put' | 'read' | 'change';
  readonly count: number;
  readonly failed: number;
  readonly totalMs: number;
  /** How many took at most as long as the bound at the same place, and longer than the one before; then the rest. */
  readonly durations: readonly number[];
}

export type MemberState = 'voting' | 'catching_up' | 'failed' | 'missing';

export interface ObservedCondition {
  readonly code: string;
  readonly text: string;
}

/** The part of `ClusterStatus` that is shown. */
export interface StoreStatus {
  readonly cluster: string | null;
  /** Null if the nodes store the data themselves. */
  readonly backend: string | null;
  /** Whether a quorum votes in every bucket of the node. */
  readonly hasQuorum: boolean;
  readonly connected: number;
  readonly clusterSize: number;
  /** The conditions and the warnings. */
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

export interface Happening {
  /** Counts what happened on the node. */
  readonly number: number;
  readonly atMs: number;
  readonly kind: 'crash' | 'child' | 'up' | 'down' | 'slow' | 'said';
  readonly isBad: boolean;
  /** What it is about: a node, a process. */
  readonly subject: string;
  readonly text: string;
  /** Where it was thrown, innermost first. */
  readonly stack: readonly string[];
  /** Of a child: the supervisor and its own id in it. */
  readonly supervisor: string | null;
  readonly child: string | null;
}

/** A node as the page shows it: what it says, or why it does not. */
export interface ObservedNode {
  readonly node: string;
  /** Null: it never answered. Old, when `silent` is not null. */
  readonly figures: Omit<NodeFigures, 'status'> | null;
  /** Why nothing came this time. */
  readonly silent: 'gone' | 'late' | 'stranger' | null;
  readonly heardAtMs: number | null;
}

/** A problem and its remedy. */
export interface Advice {
  /** The code of a condition, or `members_missing`. */
  readonly code: string;
  readonly level: 'note' | 'soon' | 'broken';
  readonly title: string;
  readonly text: string;
  readonly command: string | null;
}

export interface ClusterAnswer {
  readonly nowAtMs: number;
  /** Whose view of the cluster `status` is. */
  readonly seenFrom: string;
  readonly status: StoreStatus | null;
  readonly advice: readonly Advice[];
  readonly nodes: readonly ObservedNode[];
  readonly mayAct: boolean;
  /** Upper bounds of the classes of durations, in milliseconds. */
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
  /** The first of them; `waiting` says how many there are. */
  readonly waiters: readonly Holder[];
  readonly waiting: number;
}

export interface ObservedLeader extends ObservedLock {
  /** What the present one says of itself. */
  readonly says: string | null;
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

/** A list that is cut: `total` says how many there are. */
export interface Listed<T> {
  readonly total: number;
  readonly shown: readonly T[];
}

/** Everything that is agreed on by locks. `problem`: why there is nothing. */
export interface WorkAnswer {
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
  /** Null while the actor sleeps. */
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

export interface ActorsAnswer extends Listed<ObservedActor> {
  /** These types may have more actors than were read, and `total` does not count those. */
  readonly partialTypes: readonly string[];
}

export interface KeysAnswer {
  readonly bucket: string;
  readonly problem: string | null;
  /** How many fit what was looked for. */
  readonly total: number;
  readonly shown: readonly { readonly id: string; readonly name: string }[];
}

export interface KeyAnswer {
  readonly bucket: string;
  readonly id: string;
  readonly name: string;
  readonly problem: string | null;
  /** Null: it is not there. */
  readonly value: string | null;
  readonly isOnce: boolean;
  /** What its life hangs on; whichever ends first ends the key. */
  readonly until: readonly { readonly kind: 'process' | 'node' | 'key' | 'time'; readonly what: string }[];
  /** `accepted`: it has it, and has not heard yet that all have agreed. */
  readonly members: readonly {
    readonly node: string;
    readonly holds: 'chosen' | 'accepted' | 'nothing' | 'silent';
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
  /** Estimated: what its mailbox and, of a server, its state take. */
  readonly bytes: number;
  /** More than 1: it stands for so many of its thread that run the same, have no name and nothing to do. */
  readonly alike: number;
}

export interface ProcessesAnswer extends Listed<ObservedProcess> {
  /** Nodes that did not say. */
  readonly silent: readonly string[];
}

export interface ProcessAnswer extends ObservedProcess {
  readonly state: string | null;
  readonly messages: readonly string[];
  readonly links: readonly string[];
  readonly monitors: readonly string[];
  readonly monitoredBy: readonly string[];
  readonly trapsExits: boolean;
  /** The node needs it: it cannot be stopped. */
  readonly isInternal: boolean;
}

/** A process in its tree; `children` of a worker is empty. */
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
  /** How many more there are. */
  readonly more: number;
}

export interface TreesAnswer {
  readonly nodes: readonly { readonly node: string; readonly trees: readonly Branch[] | null }[];
}

export type Action =
  | { readonly kind: 'stop'; readonly node: string; readonly id: string }
  | { readonly kind: 'release'; readonly id: string }
  | { readonly kind: 'move'; readonly id: string }
  | { readonly kind: 'run'; readonly name: string };

export interface ActionAnswer {
  readonly ok: boolean;
  readonly text: string;
}
