/** Names, aliases, references, timers, and what is known of a process, as functions. */
import type { Atom } from '../term/atom.ts';
import { nobodyOf, type Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { currentSelf } from '../process/context.ts';
import type { Destination, ProcessInfo } from '../process/self.ts';
import { scheduler, self } from './default.ts';

/**
 * A reference that no other one equals, in the whole cluster.
 *
 * ```ts
 * const request = makeRef();
 * ```
 */
export function makeRef(): Ref {
  return scheduler().makeRef();
}

/**
 * A second address of the calling process, which can be taken back: what comes late to it is dropped. With `reply` it
 * ends with the first message.
 *
 * ```ts
 * const to = alias('reply');
 * send(server, tuple('ask', to));
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function alias(mode?: 'explicitUnalias' | 'reply'): Ref {
  return self().alias(mode);
}

/**
 * Takes an alias back. False when it was none of the calling process.
 *
 * ```ts
 * unalias(to);
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function unalias(ref: Ref): boolean {
  return self().unalias(ref);
}

/**
 * Gives a process of this node (default: the calling one) a name on it. The name is free again when the process ends.
 *
 * ```ts
 * register('printer', pid);
 * ```
 *
 * @throws `badarg` when the name is taken, the process has a name or does not live
 */
export function register(name: string | Atom, pid?: Pid): void {
  scheduler().register(name, pid ?? self().pid);
}

/**
 * Takes a name back.
 *
 * ```ts
 * unregister('printer');
 * ```
 *
 * @throws `badarg` when nobody has it
 */
export function unregister(name: string | Atom): void {
  scheduler().unregister(name);
}

/**
 * Who has that name on this node, undefined when nobody has.
 *
 * ```ts
 * const printer = whereis('printer');
 * ```
 */
export function whereis(name: string | Atom): Pid | undefined {
  return scheduler().whereis(name);
}

/**
 * Sends a message after `delayMs`, unless it is cancelled or this thread ends before, as that of an isolated process
 * does with it.
 *
 * ```ts
 * const timer = sendAfter(1000, self().pid, 'tick');
 * ```
 */
export function sendAfter(delayMs: number, to: Destination, message: unknown): Ref {
  return scheduler().sendAfter(currentSelf()?.pid ?? nobodyOf(scheduler()), delayMs, to, message);
}

/**
 * Cancels what `sendAfter` began. The milliseconds that were left, or false when the message was sent already. A timer
 * that another thread has set is cancelled a moment later, and the answer is false: its message may still come.
 *
 * ```ts
 * cancelTimer(timer);
 * ```
 */
export function cancelTimer(timer: Ref): number | false {
  return scheduler().cancelTimer(timer);
}

/**
 * Whether a process of this node is alive, as this thread sees it now.
 *
 * ```ts
 * if (!isAlive(worker)) start();
 * ```
 *
 * @throws `badarg` for a process of another node: monitor it instead
 */
export function isAlive(pid: Pid): boolean {
  return scheduler().isAlive(pid);
}

/**
 * What a process of this node does: links, monitors, mailbox, state. Undefined when it is not alive. It is asked after
 * everything that was sent to it from here. That takes as long as these lists are; `self.messageQueueLen` does not.
 *
 * ```ts
 * const waiting = (await processInfo(pid))?.messageQueueLen;
 * ```
 *
 * @throws (rejects) `badarg` for a process of another node
 */
export function processInfo(pid: Pid): Promise<ProcessInfo | undefined> {
  return scheduler().processInfo(pid);
}
