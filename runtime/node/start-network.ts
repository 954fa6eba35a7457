/**
 * Joins the distribution to the node, on the system thread. It routes each incoming signal to the receiver's thread and
 * each outgoing signal to its connection.
 */
import { distChannel, reportOnNode } from '../channels.ts';
import type { DecodeOptions } from '../codec/byte-reader.ts';
import { readRemoteSignal, type PendingSignal } from '../codec/control.ts';
import { flagBit } from '../codec/flags.ts';
import { TermReader } from '../codec/term-reader.ts';
import type { Distribution, PeerInfo } from '../dist/distribution-types.ts';
import { startDistribution } from '../dist/distribution.ts';
import { isQuorateNode } from '../dist/handshake-messages.ts';
import type { NodeDirectory } from '../dist/node-directory.ts';
import { isTransientName } from '../dist/port-names.ts';
import type { Env } from '../env.ts';
import { toPlainError } from '../errors.ts';
import { dispatchForeign } from '../process/dispatch.ts';
import { OTHER_NODE, OLD_INCARNATION, type Unreachable } from '../process/remote-delivery.ts';
import type { Atom } from '../term/atom.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { refThread } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import type { NetworkOptions, NodeControl } from '../thread/control.ts';
import type { Network, NodeThread } from '../thread/node-thread.ts';
import { createTlsTransport } from '../transport/tls.ts';
import type { Transport } from '../transport/transport.ts';
import { startNetKernel } from './net-kernel.ts';

/** The events that are reported to the thread that started the node. */
type NetworkEvents = Omit<NodeControl, 'report'>;

interface Dependencies {
  /** It is closed when the network stops or fails to start. */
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
  { directory, env, transport }: Dependencies,
  events: NetworkEvents,
): Promise<StartedNetwork> {
  const { scheduler } = thread;
  const pid = (found: Pid): Pid => scheduler.canonical(found);
  const decodes = new Map<number, DecodeOptions>();
  const failures = new ConnectionFailures(env);
  const { name } = scheduler.nodeName;
  const dist = await startDistribution({
    ...options,
    ...limits,
    directory,
    env,
    name: scheduler.nodeName,
    transport: tls === null ? transport : createTlsTransport(tls, (event) => reportOnNode(name, event)),
    relay: () => thread.relay,
    onSignal: (peer, pending, payload) =>
      onSignal(thread, decodes.get(peer.connectionId) as DecodeOptions, peer, pending, payload),
    onUp(peer) {
      // A quorate node encodes whole numbers as integers, so a whole-number float from it was a `Float`.
      decodes.set(peer.connectionId, { pid, keepFloats: keepFloats || isQuorateNode(peer), atoms: peer.atoms });
      failures.onTried(peer.node.name, null);
      thread.onConnected(peer.node, (peer.flags & flagBit('SPAWN')) !== 0n);
      // Notify the other threads first, so that a listener of `nodeUp` finds the node in `nodes()`.
      thread.mesh.flush();
      events.nodeUp(peer.node.name, peer.hidden, isQuorateNode(peer));
    },
    onDown(peer, reason) {
      decodes.delete(peer.connectionId);
      thread.onNodeLost(peer.node, peer.connectionId);
      thread.mesh.flush();
      events.nodeDown(peer.node.name, reason);
    },
    onUnreachable(node, reason) {
      failures.onTried(node.name, reason);
      thread.onNodeLost(node);
      events.unreachable(node.name, reason);
    },
    onError(error) {
      const { code, message, details } = error;
      const peer = String(details['peer']);
      failures.onError(peer, code);
      // A peer that stops during the handshake looks like one that rejects the cookie, and transient peers stop in
      // every reload. If the cookies do differ, the peer logs it.
      const hasProbablyStopped = details['rejectedBy'] === 'peer' && isTransientName(peer);
      if (!hasProbablyStopped) distChannel.publish({ ...details, node: name, peer, code, message });
      events.refused(toPlainError(error));
    },
  }).catch(async (error: unknown) => {
    await directory.close();
    throw error;
  });
  thread.network = createNetwork(dist, failures, events, () =>
    directory.wasOutOfReach?.() ? [[name, 'out_of_reach']] : [],
  );
  startNetKernel(scheduler, dist);
  return {
    port: dist.port,
    async stop() {
      thread.network = null;
      await dist.stop();
      await directory.close();
    },
  };
}

/** Adapts the distribution layer to the `Network` interface. `own` reports why other nodes cannot reach this node. */
function createNetwork(
  dist: Distribution,
  failures: ConnectionFailures,
  events: NetworkEvents,
  own: () => Unreachable,
): Network {
  return {
    accept: (connection) => dist.accept(connection),
    probe: (node) => dist.probe(node),
    linkTo: (node) => dist.linkTo(node),
    send: (node, signal) => dist.send(node, signal),
    sendEncoded: (node, control, payload) => dist.sendEncoded(node, control, payload),
    flush: (node) => dist.flush(node),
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
      const strings = names.map(({ name }) => name);
      if (failures.reserve(strings)) events.reserved(strings);
      return [...failures.reasons(), ...own()];
    },
  };
}

/** @throws WireError if the payload is malformed, which closes its connection */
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
  dispatchForeign(scheduler, reader === null ? signal : readRemoteSignal(pending, reader), peer.node);
}

/**
 * Returns the thread that a signal is for. If the receiver does not exist, this is the system thread, because the
 * signal may still need a reply.
 */
function threadFor({ scheduler, remoteRelations }: NodeThread, node: Atom, signal: Signal): number {
  // The name may have moved, so find the monitor by its reference. Monitors on thread 0 are not tracked.
  if (signal.kind === 'demonitor' && !isPid(signal.to))
    return scheduler.relations.hasMonitorByName(signal.ref)
      ? scheduler.thread
      : (remoteRelations.threadOf(node, signal) ?? 0);
  if (signal.kind === 'sendAlias') {
    const { alias } = signal;
    return scheduler.isOwnNode(alias.nodeAtom, alias.creation) ? refThread(alias) : scheduler.thread;
  }
  // The modules that other nodes may spawn are registered on the thread that started the node.
  if (signal.kind === 'spawnRequest') return 0;
  const to = signal.kind === 'sendName' ? signal.name : signal.to;
  const pid = isPid(to) ? to : scheduler.whereis(to);
  if (pid === undefined) return scheduler.thread;
  const place = scheduler.locate(pid);
  return place === OTHER_NODE || place === OLD_INCARNATION ? scheduler.thread : place;
}

/** How long a duplicate name is reported. Two nodes with the same name displace each other much more often. */
const DUPLICATE_NAME_MS = 15_000;
/** How long a wrong cookie is reported. A cluster member that is refused retries within 2 seconds. */
const REFUSED_MS = 5000;

interface Known {
  /** Why the last connection attempt failed, or null. */
  reason: string | null;
  duplicateAtMs: number;
  /** When the node last connected with a wrong cookie. For a node behind NAT, this is the only sign that it runs. */
  refusedAtMs: number;
}

/** Records why each node whose name is reserved for quorate nodes is not connected. */
class ConnectionFailures {
  readonly #env: Env;
  readonly #known: Map<string, Known> = new Map();

  constructor(env: Env) {
    this.#env = env;
  }

  /** Replaces the set of tracked names. Returns false if the set is unchanged. */
  reserve(names: readonly string[]): boolean {
    const isSame = names.length === this.#known.size && names.every((name) => this.#known.has(name));
    for (const name of this.#known.keys()) if (!names.includes(name)) this.#known.delete(name);
    for (const name of names)
      if (!this.#known.has(name))
        this.#known.set(name, { reason: null, duplicateAtMs: -Infinity, refusedAtMs: -Infinity });
    return !isSame;
  }

  /** Records why a connection attempt failed, or null if the node has connected. */
  onTried(name: string, reason: string | null): void {
    const known = this.#known.get(name);
    if (known === undefined) return;
    known.reason = reason;
    if (reason === null || reason === 'bad_cookie') known.refusedAtMs = -Infinity;
  }

  /** Records the error code of an incoming or outgoing connection under that name. */
  onError(name: string, code: string): void {
    const known = this.#known.get(name);
    if (known === undefined) return;
    if (code === 'name_twice') known.duplicateAtMs = this.#env.now();
    if (code === 'bad_cookie' && known.reason !== code) known.refusedAtMs = this.#env.now();
  }

  reasons(): Unreachable {
    const now = this.#env.now();
    return [...this.#known].flatMap(([name, { reason, duplicateAtMs, refusedAtMs }]): Unreachable => {
      if (now - duplicateAtMs < DUPLICATE_NAME_MS) return [[name, 'name_twice']];
      if (now - refusedAtMs < REFUSED_MS) return [[name, 'dials_with_bad_cookie']];
      return reason === null ? [] : [[name, reason]];
    });
  }
}
