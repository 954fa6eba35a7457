/**
 * The node's side of the wire, on its system thread: hands each signal that comes from another node to the thread it is
 * for, and what the threads send to the connection it goes to.
 */
import { flagBit } from '../codec/flags.ts';
import { distChannel, reportOnNode } from '../channels.ts';
import { readForeign, type PendingSignal } from '../codec/control.ts';
import type { DecodeOptions } from '../codec/byte-reader.ts';
import { TermReader } from '../codec/term-reader.ts';
import type { Distribution, PeerInfo } from '../dist/distribution-types.ts';
import { startDistribution } from '../dist/distribution.ts';
import type { NodeDirectory } from '../dist/node-directory.ts';
import { isOurKind } from '../dist/handshake-messages.ts';
import type { Env } from '../env.ts';
import { toPlainError } from '../errors.ts';
import { dispatchForeign } from '../process/dispatch.ts';
import { ELSEWHERE, GONE } from '../process/place.ts';
import type { Atom } from '../term/atom.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { refThread } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import type { NetworkOptions, NodeControl } from '../thread/control.ts';
import type { Network } from '../thread/network.ts';
import type { NodeThread } from '../thread/node-thread.ts';
import { createTlsTransport } from '../transport/tls.ts';
import type { Unreachable } from '../process/outside.ts';
import type { Transport } from '../transport/transport.ts';
import { Absences } from './absences.ts';
import { startNetKernel } from './net-kernel.ts';

/** What the thread that started the node is told. */
type NetworkEvents = Omit<NodeControl, 'report'>;

interface Surroundings {
  /** Closed with the network, and when that cannot be started. */
  readonly directory: NodeDirectory;
  readonly env: Env;
  readonly transport: Transport;
}

export interface StartedNetwork {
  readonly port: number;
  stop(): Promise<void>;
}

export async function startNetwork(
  thread: NodeThread,
  { nodeName: _, epmd: _epmd, tls, limits, keepFloats, ...options }: NetworkOptions,
  { directory, env, transport }: Surroundings,
  events: NetworkEvents,
): Promise<StartedNetwork> {
  const { scheduler } = thread;
  const pid = (found: Pid): Pid => scheduler.canonical(found);
  const decodes = new Map<number, DecodeOptions>();
  const absences = new Absences(env);
  const { name } = scheduler.nodeName;
  const dist = await startDistribution({
    ...options,
    ...limits,
    directory,
    env,
    name: scheduler.nodeName,
    transport: tls === null ? transport : createTlsTransport(tls, (event) => reportOnNode(name, event)),
    onSignal: (peer, pending, payload) =>
      onSignal(thread, decodes.get(peer.connectionId) as DecodeOptions, peer, pending, payload),
    onUp(peer) {
      // Of a node of ours a whole float was a `Float`, since its plain numbers are integers when they are whole.
      decodes.set(peer.connectionId, { pid, keepFloats: keepFloats || isOurKind(peer), atoms: peer.atoms });
      absences.onTried(peer.node.name, null);
      thread.onConnected(peer.node, (peer.flags & flagBit('SPAWN')) !== 0n);
      thread.mesh.flush(); // who hears the event finds it in `nodes()`
      events.nodeUp(peer.node.name, peer.hidden, isOurKind(peer));
    },
    onDown(peer, reason) {
      decodes.delete(peer.connectionId);
      thread.onNodeLost(peer.node, peer.connectionId);
      thread.mesh.flush();
      events.nodeDown(peer.node.name, reason);
    },
    onUnreachable(node, reason) {
      absences.onTried(node.name, reason);
      thread.onNodeLost(node);
      events.unreachable(node.name, reason);
    },
    onError(error) {
      const { code, message, details } = error;
      const peer = String(details['peer']);
      absences.onError(peer, code);
      distChannel.publish({ ...details, node: name, peer, code, message });
      events.refused(toPlainError(error));
    },
  }).catch(async (error: unknown) => {
    await directory.close();
    throw error;
  });
  thread.network = createNetwork(dist, absences, events, () =>
    directory.wasOutOfReach?.() ? [[name, 'out_of_reach']] : [],
  );
  startNetKernel(scheduler);
  return {
    port: dist.port,
    async stop() {
      thread.network = null;
      await dist.stop();
      await directory.close();
    },
  };
}

/** `own`: what is wrong with this node. */
function createNetwork(dist: Distribution, absences: Absences, events: NetworkEvents, own: () => Unreachable): Network {
  return {
    send: (node, signal) => dist.send(node, signal),
    sendEncoded: (node, control, payload) => dist.sendEncoded(node, control, payload),
    hurry: (node) => dist.hurry(node),
    isBusy: (node) => dist.isBusy(node),
    drained: (node) => dist.drained(node),
    watch: (node) => void dist.connect(node),
    connect: (node) => dist.connect(node),
    disconnect: (node) => dist.disconnect(node),
    refuse: (connectionId, why) => dist.refuse(connectionId, why),
    setCookie: (node, cookie) => dist.setCookie(node, cookie),
    connecting: () => dist.connecting(),
    queuedBytes: () => dist.queuedBytes(),
    reserveNames(names) {
      dist.reserve(names);
      const texts = names.map(({ name }) => name);
      if (absences.reserve(texts)) events.reserved(texts);
      return [...absences.reasons(), ...own()];
    },
  };
}

/** @throws WireError for a payload that is no term: the connection it came on is then closed */
function onSignal(
  thread: NodeThread,
  decode: DecodeOptions,
  peer: PeerInfo,
  pending: PendingSignal,
  payload: Uint8Array | null,
): void {
  const { scheduler } = thread;
  const { signal } = pending;
  const place = threadFor(thread, peer.node, signal);
  if (place !== scheduler.thread) {
    thread.deliver(place, peer, pending, payload, decode);
    return;
  }
  const reader = payload && new TermReader(payload, 0, payload.length, decode);
  dispatchForeign(scheduler, reader === null ? signal : readForeign(pending, reader), peer.node);
}

/**
 * The thread of this node that a signal is for; the system thread when nobody is there, since it must be answered all
 * the same.
 */
function threadFor({ scheduler, farRelations }: NodeThread, node: Atom, signal: Signal): number {
  // The name may be gone, or another's by now. Of the monitors of thread 0 no account is kept here.
  if (signal.kind === 'demonitor' && !isPid(signal.to))
    return scheduler.relations.hasMonitorByName(signal.ref)
      ? scheduler.thread
      : (farRelations.threadOf(node, signal) ?? 0);
  if (signal.kind === 'sendAlias') {
    const { alias } = signal;
    return scheduler.isOwnNode(alias.nodeAtom, alias.creation) ? refThread(alias) : scheduler.thread;
  }
  // Modules that other nodes may start are registered with the thread that started the node.
  if (signal.kind === 'spawnRequest') return 0;
  const to = signal.kind === 'sendName' ? signal.name : signal.to;
  const pid = isPid(to) ? to : scheduler.whereis(to);
  if (pid === undefined) return scheduler.thread;
  const place = scheduler.locate(pid);
  return place === ELSEWHERE || place === GONE ? scheduler.thread : place;
}
