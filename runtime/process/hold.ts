/**
 * Back-pressure on processes. A process that sends to a node whose connection is over its high-water mark is held back:
 * the send is done, but its next `receive` waits until the connection has drained or ended, as the BEAM suspends it in
 * the send. Signals of other kinds (exits, DOWN, links) are always taken and hold nobody back. Source: erlang(3) on
 * `send_nosuspend` and `process_flag(async_dist, ...)`.
 */
import type { Atom } from '../term/atom.ts';
import { isPid } from '../term/pid.ts';
import { isRef } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import { isTuple } from '../term/tuple.ts';
import type { Outside } from './outside.ts';
import type { ProcessState, Resident } from './process-state.ts';
import type { Destination } from './self.ts';

/** The node is over its mark after this signal: if it is a message, its sender is held back. */
export function holdBack(signal: Signal, node: Atom): void {
  if (signal.kind !== 'send' && signal.kind !== 'sendName' && signal.kind !== 'sendAlias') return;
  const process = isPid(signal.from) ? (signal.from.target as ProcessState | null) : null;
  if (process === null || process.asyncDist || !process.alive) return;
  process.heldBy ??= new Set();
  process.heldBy.add(node);
}

/** As `send`, unless it would hold the process back: then nothing is sent and the answer is false. */
export function sendNosuspend(process: Resident, outside: Outside, to: Destination, message: unknown): boolean {
  const node = nodeOf(to);
  if (node !== null && node !== process.nodeAtom && outside.isBusy(node)) return false;
  const before = process.asyncDist;
  process.asyncDist = true;
  try {
    process.send(to, message);
  } finally {
    process.asyncDist = before;
  }
  return true;
}

/** The node that a destination names; null for a name of this node. */
function nodeOf(to: Destination): Atom | null {
  if (isPid(to) || isRef(to)) return to.nodeAtom;
  return isTuple(to) ? (to[1] as Atom) : null;
}
