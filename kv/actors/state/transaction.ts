/** One run of an actor's method, which is also the async context of the code that the method starts. */
import { gateInContext, gateOnStack, type OutputGate } from '../../calls/output-gate.ts';
import type { SortKey } from '../../order.ts';
import type { PathStep } from '../call.ts';
import { actorError } from '../error-messages.ts';
import type { Outgoing } from '../message.ts';
import type { ActorTimer } from '../storage/head.ts';
import type { Snapshot } from './snapshot.ts';

/** Calls that are not awaited can form a chain of any length. */
const PATH_MAX = 32;
export const WRITTEN_BYTES_MAX: number = 16 << 20;
/** The size of a row, an event or a message without its contents. */
export const ITEM_BYTES = 64;

export interface TransactionOwner {
  /** The number of erasures that have begun since the actor was loaded. */
  readonly erasures: number;
  /** Returns null if the calls that have finished are durable. */
  whenDurable(isRunning: boolean): Promise<void> | null;
}

/** Asks another actor whether it waits for the first step of the path. Rejects with `call_cycle` if it does. */
export type Probe = (path: readonly PathStep[]) => Promise<unknown>;

/** What a method has written besides its state and its timers. */
export interface Writes {
  readonly rows: Map<SortKey, string | null>;
  readonly events: string[];
  readonly sends: Outgoing[];
  bytes: number;
}

/** One attempt of a message, a task or a timer. */
export interface StoredRun {
  /** It starts at 1. */
  readonly attempt: number;
  /** Called directly before the method. */
  readonly onStart?: (() => void) | undefined;
  readonly task?: RunningTask | undefined;
  /** What the method has thrown, with its prototype and all its fields. */
  error?: unknown;
}

/** What a task does outside the actor's turn. The methods throw `aborted` when the attempt has ended. */
export interface RunningTask {
  /** The encoded value that was saved last. */
  readonly progress: string | undefined;
  emit(event: string): void;
  /** Resolves when the value is durable, and with it all events so far. */
  saveProgress(progress: string): Promise<void>;
  end(): void;
}

export class Transaction implements OutputGate {
  readonly owner: TransactionOwner;
  readonly callId: string;
  readonly label: string;
  readonly method: string;
  /** The calls of other actors that have led to this one, outermost first. */
  readonly path: readonly PathStep[];
  timers: readonly ActorTimer[];
  writes: Writes | null = null;
  /** What a read-only method sees. */
  snapshot: Snapshot | null = null;
  /** Set if it runs for a message or a timer, which the store has already accepted. */
  readonly stored: StoredRun | undefined;
  isDestroying = false;
  isRunning = true;
  /** False when the method has returned or thrown. One that was abandoned may ignore that, and go on. */
  isPending = true;
  hasReadCallId = false;
  /** Whether a read-only method has changed its copy of the state while this method was running. */
  mayHaveLostChanges = false;
  ownPromises: unknown[] | null = null;
  /** The calls to other actors whose replies the method is waiting for, with the labels of those actors. */
  awaited: Map<Probe, string> | null = null;
  readonly #erasures: number;
  #step: PathStep | null = null;

  constructor(
    owner: TransactionOwner,
    {
      callId,
      method,
      path,
      stored,
    }: Pick<Transaction, 'callId' | 'method' | 'path'> & { stored?: StoredRun | undefined },
    label: string,
    timers: readonly ActorTimer[],
  ) {
    this.owner = owner;
    this.callId = callId;
    this.label = label;
    this.method = method;
    this.path = path;
    this.timers = timers;
    this.stored = stored;
    this.#erasures = owner.erasures;
  }

  get isStored(): boolean {
    return this.stored !== undefined;
  }

  /** Extends a path by this transaction. By default, the result is the path of the calls that it makes. */
  extend(nowMs: number, path: readonly PathStep[] = this.path.slice(1 - PATH_MAX)): readonly PathStep[] {
    return [...path, (this.#step ??= { callId: this.callId, label: this.label, sinceMs: nowMs })];
  }

  whenOpen(): Promise<void> | null {
    // Work that ignores its signal would otherwise bring its actor back with a call or a message.
    if (this.isPending && this.isStored && this.owner.erasures > this.#erasures)
      return Promise.reject(actorError('actor_erased', 'not-applied', { call: this.label }));
    return this.snapshot === null ? this.owner.whenDurable(this.isRunning) : null;
  }

  /** Makes room for one more item. @throws `invalid_value` */
  write(bytes: number): Writes {
    const writes = (this.writes ??= { rows: new Map(), events: [], sends: [], bytes: 0 });
    if (writes.bytes + ITEM_BYTES + bytes > WRITTEN_BYTES_MAX)
      throw actorError('actor_call_too_large', 'not-applied', { call: this.label, limit: WRITTEN_BYTES_MAX });
    writes.bytes += ITEM_BYTES + bytes;
    return writes;
  }
}

/** The transaction whose method is on the stack. The running code certainly belongs to it. */
export function transactionOnStack(): Transaction | undefined {
  return gateOnStack() as Transaction | undefined;
}

/** The transaction in the async context. It may have ended, and the running code may belong to someone else. */
export function transactionInContext(): Transaction | undefined {
  return gateInContext() as Transaction | undefined;
}
