/** Passes each signal that arrives from another thread or node to its handler on this thread. */
import type { Atom } from '../term/atom.ts';
import type { Signal } from '../term/signal.ts';
import type { ProcessLocator } from './scheduler-interfaces.ts';
import type { Relations } from './relations.ts';
import type { Spawner } from './spawn/spawner.ts';

interface Dispatcher extends ProcessLocator {
  readonly relations: Relations;
  readonly spawner: Spawner;
}

/** The terms of the signal must already be copies that belong to this thread. */
export function dispatchSignal(scheduler: Dispatcher, signal: Signal): void {
  const { relations } = scheduler;
  switch (signal.kind) {
    case 'send':
      scheduler.find(signal.to)?.deliver(signal.message, signal.context);
      return;
    case 'sendName': {
      const pid = scheduler.whereis(signal.name);
      if (pid !== undefined) scheduler.find(pid)?.deliver(signal.message, signal.context);
      return;
    }
    case 'sendAlias':
      relations.sendAlias(signal.alias, signal.message, signal.context);
      return;
    case 'link':
      relations.onLink(signal.from, signal.to);
      return;
    case 'unlink':
      relations.onUnlink(signal.id, signal.from, signal.to);
      return;
    case 'unlinkAck':
      relations.onUnlinkAck(signal.id, signal.from, signal.to);
      return;
    case 'linkExit':
      relations.onLinkExit(signal.from, signal.to, signal.reason);
      return;
    case 'exit': {
      const target = scheduler.find(signal.to);
      if (target !== undefined) relations.onExit(signal.from, target, signal.reason);
      return;
    }
    case 'monitor':
      relations.onMonitor(signal.from, signal.to, signal.ref);
      return;
    case 'demonitor':
      relations.onDemonitor(signal.to, signal.ref);
      return;
    case 'down':
      relations.onDown(signal.ref, signal.to, signal.reason);
      return;
    case 'spawnRequest':
      void scheduler.spawner.onRequest(signal);
      return;
    case 'spawnReply':
      scheduler.spawner.onReply(signal, null);
      return;
    case 'groupLeader':
      return;
  }
}

/** Dispatches a signal that arrived on the connection to `node`. The pids in the signal may belong to any node. */
export function dispatchForeign(scheduler: Dispatcher, signal: Signal, node: Atom): void {
  if (signal.kind === 'spawnRequest') scheduler.spawner.onForeignRequest(signal);
  else if (signal.kind === 'spawnReply') scheduler.spawner.onReply(signal, node);
  else {
    if (signal.kind === 'send') scheduler.find(signal.to)?.onRemoteMessage?.(signal.message);
    dispatchSignal(scheduler, signal);
  }
}
