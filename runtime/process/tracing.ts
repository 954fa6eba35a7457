/**
 * Hooks for tracing a request across processes, used by quorate/otel. A `Follower` observes operations, supplies the
 * trace context of a message, and wraps the server's handling of it. Without a follower, tracing costs one comparison
 * per message.
 *
 * The context travels beside the message. Receivers do not see it, and it is sent only to quorate nodes.
 */
import type { Pid } from '../term/pid.ts';
import { keepContext } from './context.ts';
import type { Destination, Self } from './self.ts';

export interface Step {
  /** `call`, `send`: the program asks `of` for it; `handle`: the server `of` does it; `store`: an operation there. */
  readonly kind: 'call' | 'send' | 'handle' | 'store';
  readonly of: unknown;
  /** The message, or the name of the operation. */
  readonly what: unknown;
  /** For `handle`: what came along with the message. */
  readonly context?: unknown;
  /** For `store`: gives the key. */
  readonly key?: () => unknown;
}

export interface Follower {
  /** Calls `fn` at once and gives what that gives; when it is a promise the step lasts until it has settled. */
  follow<T>(step: Step, fn: () => T): T;
  /** What goes along with a message that is sent now: a term, no tuple; undefined for nothing. */
  carry(): unknown;
}

/** Of this thread. */
export let follower: Follower | null = null;

/** Null: nobody follows any more. */
export function setFollower(next: Follower | null): void {
  follower = next;
}

/**
 * For a process that does one thing for whoever starts it: whoever follows that one goes on there. Others know nothing
 * of who started them.
 */
export function keepFollowed<T>(fn: (self: Self) => T): (self: Self) => T {
  return follower === null ? fn : keepContext(fn);
}

interface Sender {
  send(from: Pid, to: Destination, message: unknown, context?: unknown): void;
}

/** As the scheduler's `send`, for what the program itself sends. */
export function sendFollowed(scheduler: Sender, from: Pid, to: Destination, message: unknown): void {
  if (follower === null) scheduler.send(from, to, message);
  else sendBy(follower, scheduler, from, to, message);
}

/** Not in the function above: what a closure holds costs its function something also when none is made. */
function sendBy(by: Follower, scheduler: Sender, from: Pid, to: Destination, message: unknown): void {
  by.follow({ kind: 'send', of: to, what: message }, () => scheduler.send(from, to, message, by.carry()));
}
