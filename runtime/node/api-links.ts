/** Links and monitors of the calling process, as functions. */
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { DemonitorOptions, MonitorOptions, MonitorTarget } from '../process/self.ts';
import { scheduler, self } from './default.ts';

/**
 * Links the calling process with another one, both ways: when one ends, the other gets an exit signal, and ends too
 * unless it traps exits or the reason is `normal`.
 *
 * ```ts
 * link(worker);
 * ```
 *
 * When there is no such process any more the signal comes at once with `noproc`; with `noconnection` when its node
 * cannot be reached or is lost.
 * @throws `no_process` outside of a process
 */
export function link(pid: Pid): void {
  self().link(pid);
}

/**
 * Takes a link back. From then on no exit signal comes by it, also when the other process has ended already.
 *
 * ```ts
 * unlink(worker);
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function unlink(pid: Pid): void {
  self().unlink(pid);
}

/**
 * Asks for a message when a process ends: exactly one DOWN with the reason.
 *
 * ```ts
 * const ref = monitor(worker);
 * const { reason } = await receive(isDown(ref));
 * ```
 *
 * The reason is `noproc` at once when there is no such process or name, and `noconnection` when its node cannot be
 * reached or is lost; it may live on there.
 *
 * @throws `no_process` outside of a process
 */
export function monitor(target: MonitorTarget, options?: MonitorOptions): Ref {
  return self().monitor(target, options);
}

/**
 * Takes a monitor back. A DOWN that came before stays in the mailbox, unless `flush`.
 *
 * ```ts
 * demonitor(ref, { flush: true });
 * ```
 *
 * True, or with `info` whether the monitor was still there.
 * @throws `no_process` outside of a process
 */
export function demonitor(ref: Ref, options?: DemonitorOptions): boolean {
  return self().demonitor(ref, options);
}

/**
 * Asks for one message `{nodedown, Node}` when the connection to a node ends, or at once when none can be made. Calls
 * are counted; false takes one back.
 *
 * ```ts
 * monitorNode('n2@127.0.0.1', true);
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function monitorNode(node: Atom | string, flag = true): void {
  self().monitorNode(node, flag);
}

/**
 * The names of the nodes that this one is connected to, hidden ones too.
 *
 * ```ts
 * console.log(nodes()); // [ 'n2@127.0.0.1' ]
 * ```
 */
export function nodes(): readonly string[] {
  return scheduler()
    .outside.nodes()
    .map((node) => node.name);
}

/**
 * Whether exit signals come to the calling process as messages instead of ending it. Gives the former setting.
 *
 * ```ts
 * trapExit(true);
 * const { pid, reason } = await receive(isExit());
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function trapExit(flag: boolean): boolean {
  return self().trapExit(flag);
}
