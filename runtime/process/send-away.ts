/** Sending to what is not a live process of this thread: pids of elsewhere, aliases, names. */
import { runtimeError } from '../errors.ts';
import { isAtom, type Atom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isRef, refThread, type Ref } from '../term/ref.ts';
import type { MessageSignal, Signal } from '../term/signal.ts';
import { isTuple } from '../term/tuple.ts';
import { ELSEWHERE, GONE } from './place.ts';
import type { Places, Ways } from './home.ts';
import type { Relations } from './relations/relations.ts';
import type { Destination } from './self.ts';
import { assertPid, isNameless, toName, invalidTarget, DESTINATIONS } from './targets.ts';

interface Sender extends Places, Ways {
  readonly creation: number;
  readonly relations: Relations;
  send(from: Pid, to: Destination, message: unknown, context: unknown): void;
  onSignal(signal: Signal): void;
}

export function sendAway(scheduler: Sender, from: Pid, to: Pid, message: unknown, context: unknown): void {
  const place = scheduler.locate(to);
  // The receiver is gone, but a message that cannot be sent must still throw.
  if (place === scheduler.thread || place === GONE) return void copyTerm(message);
  const signal = withContext({ kind: 'send', from, to, message }, context);
  if (place === ELSEWHERE) scheduler.routeToNode(to.nodeAtom, signal);
  else scheduler.outside.toThread(place, signal);
}

export function sendToAlias(scheduler: Sender, from: Pid, alias: Ref, message: unknown, context: unknown): void {
  const isOwnNode = alias.nodeAtom === scheduler.nodeName;
  if (isOwnNode && alias.creation !== scheduler.creation) return;
  const isHere = isOwnNode && refThread(alias) === scheduler.thread;
  const sent = isHere ? copyTerm(message) : message;
  const signal = withContext({ kind: 'sendAlias', from, alias, message: sent }, context);
  if (isHere) scheduler.onSignal(signal);
  else if (isOwnNode) scheduler.outside.toThread(refThread(alias), signal);
  else scheduler.routeToNode(alias.nodeAtom, signal);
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
    // Erlang sends to `{undefined, Node}`, which nobody can be.
    void copyTerm(message);
  } else if (isTuple(to) && to.length === 2 && isAtom(to[0]) && isAtom(to[1])) {
    const [name, node] = to;
    if (node !== scheduler.nodeName)
      scheduler.routeToNode(node, withContext({ kind: 'sendName', from, name, message }, context));
    else {
      const pid = scheduler.whereis(name);
      if (pid !== undefined) scheduler.send(from, pid, message, context);
    }
  } else throw invalidTarget('send', 'destination', DESTINATIONS, to);
}

export function sendExit(scheduler: Sender, from: Pid, to: Pid, reason: unknown): void {
  assertPid(to, 'exit');
  const target = scheduler.find(to);
  const place = scheduler.locate(to);
  if (target !== undefined) scheduler.relations.onExit(from, target, copyTerm(reason, 'reason'));
  else if (place !== scheduler.thread && place !== GONE) scheduler.route(to, { kind: 'exit', from, to, reason }, place);
}

/** Whether a message to `to` would leave at once: it stays in this node, or goes to one that is connected. */
export function isConnected(scheduler: Sender, to: Destination): boolean {
  const isLocalName = isAtom(to) || typeof to === 'string';
  if (isLocalName) return true;
  const node = isPid(to) || isRef(to) ? to.nodeAtom : isTuple(to) ? to[1] : scheduler.nodeName;
  return node === scheduler.nodeName || scheduler.outside.nodes().includes(node as Atom);
}
