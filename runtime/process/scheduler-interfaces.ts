/** The interfaces through which the parts of a scheduler use it without an import cycle. */
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import type { ProcessState } from './process-state.ts';
import type { Outside } from './remote-delivery.ts';

/** Creates and numbers the references of this thread. */
export interface RefSource {
  makeRef(): Ref;
  countOf(ref: Ref): number;
}

/** Finds the processes of this thread, and the thread or node of any other pid. */
export interface ProcessLocator {
  readonly thread: number;
  locate(pid: Pid): number;
  find(pid: Pid): ProcessState | undefined;
  whereis(name: Atom | string): Pid | undefined;
}

/** Sends signals to other threads and nodes. */
export interface SignalRouter {
  readonly nodeName: Atom;
  readonly outside: Outside;
  /** @param place the result of `locate(to)`, if the caller already has it */
  route(to: Pid, signal: Signal, place?: number): void;
  routeToNode(node: Atom, signal: Signal): void;
}
