/** What the parts of an active actor (active-actor.ts) use of each other. */
import type { ReplySender } from './committer.ts';
import type { ActorInstance, Invocation } from './instance.ts';
import type { Receiver } from './mail/mailbox.ts';
import type { Outbox } from './mail/outbox.ts';
import type { Slots } from './mail/slots.ts';
import type { Outcome } from './messages.ts';
import type { Definition } from './options.ts';
import type { Owner, Ownership } from './ownership.ts';
import type { HeldMessage } from './rows/ledger.ts';
import type { Runner } from './runner.ts';
import type { Wakeups } from './wakeups.ts';

export interface ActorHost extends Owner, ReplySender {
  readonly wakeups: Wakeups;
  readonly slots: Slots;
  /** Tasks are slow, so they must not use up the slots of messages. */
  readonly taskSlots: Slots;
}

export interface ActorParts extends Receiver {
  readonly host: ActorHost;
  readonly label: string;
  readonly definition: Definition;
  readonly signal: AbortSignal;
  readonly isRetiring: boolean;
  readonly hasEnded: boolean;
  /** Whether garbage or an outbox may be left. */
  readonly hasChores: boolean;
  /** Resolves when nothing is left that former owners have created and not committed. */
  readonly swept: Promise<void> | null;
  readonly ownership: Ownership;
  readonly instance: ActorInstance;
  readonly runner: Runner;
  readonly outbox: Outbox;
  readonly deliverer: { resume(): void };
  readonly tasks: { add(task: HeldMessage & { readonly dueMs: number }): void };
  readonly readers: { run(invocation: Invocation): Promise<Outcome> };
  readonly collector: { collect(): void };
  /** Runs work in a turn of its own. Rejects with a `StoreError` if the activation ends first. */
  perform<T>(work: () => T | Promise<T>): Promise<T>;
  /** Resolves when the turns that have finished are durable. Rejects with a `StoreError`. */
  whenDurable(): Promise<void>;
  /** Writes the record although no call has changed it. */
  commit(): Promise<void>;
  /** Resolves when the snapshots that exist now are no longer in use. */
  readsEnded(): Promise<unknown> | undefined;
  resumeTasks(): void;
  onBackgroundError(error: unknown): void;
  endedError(): Error;
}
