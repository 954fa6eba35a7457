/**
 * The members of a process that behaviors and the runtime use in addition to the public `Self`. Every `self` has them.
 */
import type { Atom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { ServerInfo } from './crash.ts';
import { ProcessExit } from './exit.ts';
import type { Duty, HeldMonitor } from './process-state.ts';
import type { MailMark } from './receiver.ts';
import type { RefTable } from './ref-table.ts';
import type { Scheduler } from './scheduler.ts';
import type { Matcher, Predicate, Self } from './self.ts';

export interface InnerSelf extends Self {
  readonly scheduler: Scheduler;
  readonly alive: boolean;
  readonly isInterrupted: boolean;
  abandonedWait: 'receive' | 'call' | null;
  readonly trapping: boolean;
  /** The links that were created since `noteLinks(true)` and are still active. */
  readonly notedLinks: readonly Pid[];
  noteLinks(isOn: boolean): void;
  readonly server: ServerInfo | null;
  becomeServer(server: ServerInfo): void;
  isInternal: boolean;
  onRemoteMessage: ((message: unknown) => void) | null;
  duty: Duty | null;
  /** The pid that this process sends as, which determines message order. It is its own pid unless `duty` is a pid. */
  readonly sender: Pid;
  readonly monitors: RefTable<HeldMonitor> | null;
  /** A cheaper alternative to `processInfo`, whose cost grows with the mailbox and the links. */
  readonly registeredName: Atom | undefined;
  /** Ends the process with `reason` immediately, even if it traps exits. */
  end(reason: unknown): void;
  takeNext<T>(match: Matcher<T>): T | null;
  /** Marks the current end of the mailbox. Later messages are queued after the mark. */
  readonly mailLast: MailMark;
  expectReply(): MailMark;
  receiveReply<T>(mark: MailMark, refs: readonly Ref[], match: Matcher<T>, timeoutMs: number): Promise<T | null>;
  receiveWhile(refs: readonly Ref[], match: Predicate, wantsMore: Predicate, timeoutMs: number): Promise<unknown>;
  offer(reply: unknown): void;
  readonly waiting: boolean;
  takeFirst<T>(match: Matcher<T>, after: MailMark): T | null;
  takeAll<T>(match: Matcher<T>, after: MailMark): T[];
  receiveRead<T>(mark: MailMark, ref: Ref, timeoutMs: number, read: (message: unknown) => T | Promise<T>): Promise<T>;
  monitorForCall(target: Pid): Ref;
  /** The trace context of the last received message (see tracing.ts). */
  readonly context: unknown;
  sendEnvelope(to: Pid | Ref, message: readonly unknown[], context?: unknown): void;
}

export function innerOf(self: Self): InnerSelf {
  return self as InnerSelf;
}

/** Flushes the signals that are buffered for `pid`, because the caller may be about to block the thread. */
export function flushTo(self: Self, pid: Pid): void {
  const { scheduler } = innerOf(self);
  if (scheduler.locate(pid) !== scheduler.thread) scheduler.outside.flush(pid.nodeAtom);
}

/**
 * Runs `fn` now, or in the next event loop turn if this turn's budget is used up. This keeps a loop of operations that
 * need no message from starving I/O. If the process is killed in the meantime, the promise never settles, as with a
 * call.
 */
export function withTurnBudget<T>(self: Self, fn: () => T | Promise<T>): T | Promise<T> {
  const inner = innerOf(self);
  const { scheduler, isInterrupted } = inner;
  if (scheduler.spendTurn()) return fn();
  return new Promise<void>((resolve) =>
    scheduler.env.yieldTurn(() => resolve(inner.isInterrupted === isInterrupted ? undefined : neverResume(self))),
  ).then(fn);
}

/** Suspends the code of a process that has exited permanently, as a pending call would. */
export function neverResume(self: Self): Promise<never> {
  innerOf(self).abandonedWait = 'call';
  return new Promise(() => undefined);
}

/**
 * Throws if the process has exited. Behaviors check this before they invoke a callback, because JavaScript code keeps
 * running after its process has exited.
 */
export function assertAlive(self: Self): void {
  if (!innerOf(self).alive) throw new ProcessExit(Exit.killed);
}
