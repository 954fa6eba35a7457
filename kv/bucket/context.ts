/**
 * The state that the processes of a bucket share. They run on one thread and call each other directly. Each process
 * registers its part when it starts, and the part is null again after the process has exited.
 */
import type { Env, Pid } from '../../runtime/index.ts';
import type { BucketView } from '../membership/view.ts';
import type { Cell, Key, MemberId, RegisterReply, RegisterRequest } from '../paxos/messages.ts';
import type { Operation } from '../paxos/operation.ts';
import type { Proposer } from '../paxos/proposer-state.ts';
import type { StoredAcceptor } from '../storage/table.ts';
import type { Selector } from '../server/selector.ts';

export interface LocalAcceptor {
  readonly core: StoredAcceptor;
  readonly upkeep: LocalUpkeep;
  /** A request of the proposer on this thread; the reply, if it has one. */
  local(message: RegisterRequest): RegisterReply | null;
}

/** What the acceptor asks of its node's proposer on its own account. */
export interface LocalUpkeep {
  /** How many chores are waiting or being done. */
  readonly size: number;
  collectLater(key: Key): void;
}

export interface LocalProposer {
  readonly core: Proposer;
  readonly runningCount: number;
  /** Starts an operation, whose tag gets its outcome. */
  run(operation: Operation): void;
  /** The caller gives up. */
  cancel(operation: Operation): void;
  /** A reply of this node's own acceptor that had to wait for its disk. */
  heard(reply: RegisterReply): void;
  /** Are enough members connected for anything to be decided? */
  hasQuorum(): boolean;
  /** Is every member of the bucket connected? Only then can anything be forgotten. */
  isWhole(): boolean;
  /** Another proposer told this node's acceptor of its value: to accept it, or that it is chosen. */
  overheard(message: RegisterRequest): void;
}

/** Hears from the acceptor what those who watch are to be told. */
export interface LocalLearner {
  readonly isWatched: boolean;
  offered(message: RegisterRequest): void;
  learned(key: Key, cell: Cell): void;
  forgotten(key: Key): void;
  gap(why: 'restarted'): void;
}

export interface Names {
  readonly keys: readonly Key[];
  /** Null: these were the last. */
  readonly next: string | null;
}

/** The log of the node. */
export interface ForeignLog {
  say(level: 'info' | 'error', text: string): void;
  /** For what may come at each answer: the same line once a minute. */
  sparingly(trouble: string): void;
}

/** Members that are no nodes: other programs keep what acceptors keep, and this speaks with them. */
export interface ForeignMembers {
  /** What is waited for, and what is wrong with which of them; null: nothing. */
  readonly waits: string | null;
  /**
   * Begins to tell of them; what they answer goes to the proposer. Resolves to what callers are to use in its place.
   * Or to why they cannot be members.
   */
  open(proposer: LocalProposer, onView: (view: BucketView) => void, log: ForeignLog): Promise<LocalProposer | Error>;
  /** `places` has the bits of the members that are asked. */
  send(places: number, message: RegisterRequest): void;
  /** What a member holds for a key, as `writePart` has it. Null: it does not answer. */
  held(member: MemberId, key: Key): Promise<Uint8Array | null>;
  /**
   * Some of the selected keys (null: of all), ended ones among them, and one or the other twice. `after` is `next` of
   * those before, or empty. Null: too few members answer.
   */
  names(selector: Selector | null, after: string): Promise<Names | null>;
  /** The cells of these keys that a quorum agrees on, as `writePart` has them. Null: too few members answer. */
  agreedOn(keys: readonly Key[], isAgain: boolean): Promise<Uint8Array | null>;
  close(): void;
}

interface Parts {
  acceptor: LocalAcceptor | null;
  proposer: LocalProposer | null;
  learner: LocalLearner | null;
}

/** How soon the sweep acts on an entry that does not change. */
export interface SweepTimes {
  readonly collectAfterMs: number;
  readonly settleAfterMs: number;
}

export const SWEEP_TIMES: SweepTimes = { collectAfterMs: 4000, settleAfterMs: 30_000 };

interface ContextOptions {
  readonly bucket: string;
  readonly sweepTimes?: SweepTimes | undefined;
  /** What the cluster service is told about this run of the bucket. */
  readonly run: { readonly supervisor: Pid; ephemeral: boolean | null };
}

export interface BucketContext extends Readonly<Parts>, ContextOptions {
  readonly sweepTimes: SweepTimes;
  /** Null: its members are nodes, this one among them. */
  readonly foreign: ForeignMembers | null;
  readonly env: Env;
}

/** The members of the context that a component reads. */
export type Needs<K extends keyof BucketContext> = Pick<BucketContext, K>;

export function createBucketContext(
  options: ContextOptions,
  env: Env,
  foreign: ForeignMembers | null = null,
): BucketContext {
  const parts: Parts = { acceptor: null, proposer: null, learner: null };
  const { sweepTimes = SWEEP_TIMES } = options;
  return { ...options, ...parts, sweepTimes, foreign, env };
}

/** Registers a part until `signal`, the signal of its process, aborts. Nothing else modifies a context. */
export function takePart<K extends keyof Parts>(
  shared: Parts,
  name: K,
  part: NonNullable<Parts[K]>,
  signal: AbortSignal,
): void {
  const parts: Record<K, Parts[K] | null> = shared;
  parts[name] = part;
  signal.addEventListener('abort', () => {
    if (parts[name] === part) parts[name] = null;
  });
}
