/** The interfaces through which the parts of a scheduler use it without an import cycle. */
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import type { ProcessState } from './process-state.ts';
import type { Outside } from './remote-delivery.ts';

/** The references of this thread. */
export interface Refs {
  makeRef(): Ref;
  countOf(ref: Ref): number;
}

/** Who lives on this thread, and where others do. */
export interface Places {
  readonly thread: number;
  locate(pid: Pid): number;
  find(pid: Pid): ProcessState | undefined;
  whereis(name: Atom | string): Pid | undefined;
}

/** How signals leave this thread. */
export interface Ways {
  readonly nodeName: Atom;
  readonly outside: Outside;
  /** @param place where `to` lives, if that is known already */
  route(to: Pid, signal: Signal, place?: number): void;
  routeToNode(node: Atom, signal: Signal): void;
}
