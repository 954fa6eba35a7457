/**
 * Sends to destinations other than a live process of this thread: remote pids, aliases and names. It also applies
 * backpressure to senders.
 */
import { runtimeError } from '../errors.ts';
import { isAtom, type Atom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isRef, refThread, type Ref } from '../term/ref.ts';
import type { MessageSignal, Signal } from '../term/signal.ts';
import { isTuple } from '../term/tuple.ts';
import type { ProcessState, LocalProcess } from './process-state.ts';
import type { Relations } from './relations.ts';
import { OTHER_NODE, OLD_INCARNATION, type Outside } from './remote-delivery.ts';
import type { ProcessLocator, SignalRouter } from './scheduler-interfaces.ts';
import type { Destination } from './self.ts';
import { DESTINATIONS, invalidTarget, isNameless, toName, unwrapSelf } from './targets.ts';

interface Sender extends ProcessLocator, SignalRouter {
  readonly creation: number;
  readonly relations: Relations;
  send(from: Pid, to: Destination, message: unknown, context: unknown): void;
  onSignal(signal: Signal): void;
}

export function sendRemote(scheduler: Sender, from: Pid, to: Pid, message: unknown, context: unknown): void {
  const place = scheduler.locate(to);
  // The receiver is gone, but a message that cannot be sent must still throw.
  if (place === scheduler.thread || place === OLD_INCARNATION) return void copyTerm(message);
  const signal = withContext({ kind: 'send', from, to, message }, context);
  if (place === OTHER_NODE) scheduler.routeToNode(to.nodeAtom, signal);
  else scheduler.outside.toThread(place, signal);
}

export function sendToAlias(scheduler: Sender, from: Pid, alias: Ref, message: unknown, context: unknown): void {
  const isOwnNode = alias.nodeAtom === scheduler.nodeName;
  if (isOwnNode && alias.creation !== scheduler.creation) return;
  const isHere = isOwnNode && refThread(alias) === scheduler.thread;
  const sent = isHere ? copyTerm(message) : message;
  const signal = withContext({ kind: 'sendAlias', from, alias, message: sent }, context);
  if (isHere) scheduler.onSignal(signal);
  else if (isOwnNode) {
    scheduler.outside.toThread(refThread(alias), signal);
    scheduler.relations.onReplySent(alias);
  } else scheduler.routeToNode(alias.nodeAtom, signal);
}

function withContext(signal: MessageSignal, context: unknown): Signal {
  return context === undefined ? signal : { ...signal, context };
}

export function sendToName(scheduler: Sender, from: Pid, to: unknown, message: unknown, context: unknown): void {
  if (isAtom(to) || typeof to === 'string') {
    const pid = scheduler.whereis(to);
    if (pid === undefined) throw runtimeError('not_registered', { operation: 'send', name: toName(to, 'send').name });
    scheduler.send(from, pid, message, context);
  } else if (isTuple(to) && to.length === 2 && isNameless(to[0]) && isAtom(to[1])) {
    // Erlang allows a send to `{undefined, Node}`, although no process can have that name.
    void copyTerm(message);
  } else if (isTuple(to) && to.length === 2 && isAtom(to[0]) && isAtom(to[1])) {
    const [name, node] = to;
    if (node !== scheduler.nodeName)
      scheduler.routeToNode(node, withContext({ kind: 'sendName', from, name, message }, context));
    else {
      const pid = scheduler.whereis(name);
      if (pid !== undefined) scheduler.send(from, pid, message, context);
    }
  } else if (isPid(unwrapSelf(to))) scheduler.send(from, unwrapSelf(to) as Pid, message, context);
  else throw invalidTarget('send', 'destination', DESTINATIONS, to);
}

export function sendExit(scheduler: Sender, from: Pid, to: Pid, reason: unknown): void {
  const target = scheduler.find(to);
  const place = scheduler.locate(to);
  if (target !== undefined) scheduler.relations.onExit(from, target, copyTerm(reason, 'reason'));
  else if (place !== scheduler.thread && place !== OLD_INCARNATION)
    scheduler.route(to, { kind: 'exit', from, to, reason }, place);
}

/** True if `to` is on this node or on a connected node. */
export function isConnected(scheduler: Sender, to: Destination): boolean {
  const isLocalName = isAtom(to) || typeof to === 'string';
  if (isLocalName) return true;
  const node = isPid(to) || isRef(to) ? to.nodeAtom : isTuple(to) ? to[1] : scheduler.nodeName;
  return node === scheduler.nodeName || scheduler.outside.nodes().includes(node as Atom);
}

// Backpressure: when a connection is over its high-water mark, a send still succeeds, but the sender's next `receive`
// waits until the connection drains or closes. The BEAM suspends the sender in the send instead. Other signals (exits,
// DOWN, links) never delay their sender. See `send_nosuspend` and `async_dist` in erlang(3).

/** Applies backpressure to the sender of a message that took a connection over its high-water mark. */
export function applyBackpressure(signal: Signal, node: Atom): void {
  if (signal.kind !== 'send' && signal.kind !== 'sendName' && signal.kind !== 'sendAlias') return;
  const process = isPid(signal.from) ? (signal.from.target as ProcessState | null) : null;
  if (process === null || process.asyncDist || !process.alive) return;
  process.heldBy ??= new Set();
  process.heldBy.add(node);
}

/** Like `send`, but sends nothing and returns false if the connection is over its high-water mark. */
export function sendNosuspend(process: LocalProcess, outside: Outside, to: Destination, message: unknown): boolean {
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

/** Returns the node of a destination, or null for a local name. */
function nodeOf(to: Destination): Atom | null {
  if (isPid(to) || isRef(to)) return to.nodeAtom;
  return isTuple(to) ? (to[1] as Atom) : null;
}
