/**
 * The members of a process that behaviors and the runtime use in addition to the public `Self`. Every `self` has them.
 */
import type { Atom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { ServerFace } from './crash.ts';
import { ProcessExit } from './exit.ts';
import type { Duty, HeldMonitor } from './process-state.ts';
import type { MailMark } from './receiver.ts';
import type { RefTable } from './ref-table.ts';
import type { Scheduler } from './scheduler.ts';
import type { Matcher, Predicate, Self } from './self.ts';

export interface InnerSelf extends Self {
  readonly scheduler: Scheduler;
  readonly alive: boolean;
  readonly isCutShort: boolean;
  readonly trapping: boolean;
  /** Those that were made since `noteLinks(true)`, and stand. */
  readonly notedLinks: readonly Pid[];
  noteLinks(isOn: boolean): void;
  readonly server: ServerFace | null;
  becomeServer(server: ServerFace): void;
  isInternal: boolean;
  onRemoteMessage: ((message: unknown) => void) | null;
  duty: Duty | null;
  /** Whom its messages are from, which decides their order: itself, or whom it stands in for. */
  readonly sender: Pid;
  readonly monitors: RefTable<HeldMonitor> | null;
  /** As in `processInfo`, which costs as much as the mailbox and the links are long. */
  readonly registeredName: Atom | undefined;
  /** Ends the process with that reason, whatever it does, and whether it traps exits or not. */
  end(reason: unknown): void;
  takeNext<T>(match: Matcher<T>): T | null;
  /** What comes from now on is behind it. */
  readonly mailLast: MailMark;
  expectReply(): MailMark;
  receiveReply<T>(mark: MailMark, refs: readonly Ref[], match: Matcher<T>, timeoutMs: number): Promise<T | null>;
  receiveWhile(refs: readonly Ref[], match: Predicate, goesOn: Predicate, timeoutMs: number): Promise<unknown>;
  offer(reply: unknown): void;
  readonly waiting: boolean;
  takeFirst<T>(match: Matcher<T>, after: MailMark): T | null;
  takeAll<T>(match: Matcher<T>, after: MailMark): T[];
  receiveRead<T>(mark: MailMark, ref: Ref, timeoutMs: number, read: (message: unknown) => T | Promise<T>): Promise<T>;
  monitorForCall(target: Pid): Ref;
  /** What came along with the message that it received last (tracing.ts). */
  readonly context: unknown;
  sendMade(to: Pid | Ref, message: readonly unknown[], context?: unknown): void;
}

export function innerOf(self: Self): InnerSelf {
  return self as InnerSelf;
}

/** What was sent to `pid` leaves the thread now: what the process does next may take long. */
export function hurryTo(self: Self, pid: Pid): void {
  const { scheduler } = innerOf(self);
  if (scheduler.locate(pid) !== scheduler.thread) scheduler.outside.hurry(pid.nodeAtom);
}

/**
 * For what needs no message, and may be done in a loop: at once, or when the turn is used up in the next one. Who is
 * killed meanwhile does not go on, as after a call.
 */
export function givingWay<T>(self: Self, fn: () => T | Promise<T>): T | Promise<T> {
  const inner = innerOf(self);
  const { scheduler, isCutShort } = inner;
  if (scheduler.spendTurn()) return fn();
  return new Promise<void>((resolve) =>
    scheduler.env.yieldTurn(() => inner.isCutShort === isCutShort && resolve()),
  ).then(fn);
}

/** Before a behaviour calls the application: JavaScript goes on in a process that was ended, its callbacks do not. */
export function assertAlive(self: Self): void {
  if (!innerOf(self).alive) throw new ProcessExit(Exit.killed);
}
