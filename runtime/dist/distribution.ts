/**
 * Connects this node to other nodes. It listens, dials, and drives the pure state machines (node set, handshake, peer
 * liveness) with sockets and timers. It carries signals without interpreting them.
 *
 * - Signals to a connected or connecting node arrive in order, at most once.
 * - `onUp` and `onDown` alternate for each node, and signals arrive only between them.
 * - Signals queued for an unreachable node are dropped, and `onUnreachable` is called once.
 * - Effects of the node set never nest: an action requested by a callback runs after the effects already queued.
 */
import { createAdmission, isReserved, setPeerCookie, recordAuthenticated, type Admission } from '../admission.ts';
import { AtomBudget, CONNECTION_ATOMS_MAX } from '../codec/atom-budget.ts';
import { flagBit, missingMandatory, ourFlags } from '../codec/flags.ts';
import type { Env } from '../env.ts';
import type { QuorateError } from '../errors.ts';
import { invalidType } from '../invalid-argument.ts';
import { nameAtom, type Atom } from '../term/atom.ts';
import type { Signal } from '../term/signal.ts';
import type { LinkKind, Relay } from '../transport/relay.ts';
import { tcpTransport } from '../transport/tcp.ts';
import {
  NO_EVENTS,
  type Connection,
  type ConnectionEvents,
  type Listener,
  type Transport,
} from '../transport/transport.ts';
import { listenWhenFree } from './address-reuse.ts';
import { ByteFields } from './byte-fields.ts';
import { Established, type EstablishedLimits } from './connection.ts';
import type { Distribution, DistributionOptions, PeerInfo } from './distribution-types.ts';
import { helloOf, isOnOtherCopy, isQuorateNode, storeMarkOf } from './handshake-messages.ts';
import type { HandshakeLocal, HandshakePeer } from './handshake.ts';
import { findAddress, type Registration } from './node-directory.ts';
import { assertNodeName } from './node-name.ts';
import {
  connectingNodes,
  createNodeSet,
  nextSocketId,
  stepNodeSet,
  type NodeSet,
  type NodeSetEffect,
  type NodeSetEvent,
} from './node-set.ts';
import { NodeSocket, type SocketOwner } from './node-socket.ts';
import { LivenessTimer } from './liveness-timer.ts';
import { Route } from './route.ts';
import { AbandonedHandshakes, DuplicateNames } from './suspicious-peers.ts';

const PUBLISHED = flagBit('PUBLISHED');
const MIB = 1_048_576;
const STOP_TIMEOUT_MS = 2_500;
/** A firewall may drop packets silently, so a dial gets only this long if the relay can take its place. */
const DIRECT_DIAL_MS = 1_500;

/**
 * Starts listening, and then registers the node's name.
 *
 * @throws `badarg` for an invalid name or cookie. `port_in_use`, `port_forbidden`, `bad_address` or `listen_failed` if
 * listening fails. `name_taken`, `system_limit` or `epmd_unreachable` if the registration fails.
 */
export async function startDistribution(options: DistributionOptions): Promise<Distribution> {
  assertNodeName(options.name.name);
  if (options.cookie === '') throw invalidType('startDistribution', 'cookie', 'a non-empty string', options.cookie);
  const transport = options.transport ?? tcpTransport;
  const started: { shell: DistributionShell | null } = { shell: null };
  const accept = (connection: Connection): ConnectionEvents => {
    if (started.shell !== null) return started.shell.accept(connection);
    connection.destroy();
    return NO_EVENTS;
  };
  const listener = await listenWhenFree(options.env, () => transport.listen(options.listen, accept));
  try {
    const registration = await options.directory.register(options.name.name, listener.port, options.hidden ?? true);
    started.shell = new DistributionShell(options, transport, listener, registration);
    return started.shell;
  } catch (error) {
    await listener.close();
    throw error;
  }
}

class DistributionShell implements Distribution, SocketOwner {
  readonly creation: number;
  readonly port: number;
  readonly env: Env;
  readonly local: HandshakeLocal;
  readonly frameBytesMax: number;
  readonly handshakeLengthBytes: 2 | 4;
  storeMark: Uint8Array = new Uint8Array();
  readonly #options: DistributionOptions;
  readonly #limits: EstablishedLimits;
  readonly #transport: Transport;
  readonly #listener: Listener;
  readonly #registration: Registration;
  readonly #admission: Admission;
  readonly #nodeSet: NodeSet;
  /** The sockets that the node set may refer to, by id. */
  readonly #sockets = new Map<number, NodeSocket>();
  /** The sockets whose underlying connection has not closed yet. */
  readonly #open = new Set<NodeSocket>();
  /** Accepted sockets that have not authenticated yet, oldest first. */
  readonly #handshakes = new Set<NodeSocket>();
  readonly #abandoned = new AbandonedHandshakes();
  readonly #duplicateNames = new DuplicateNames();
  readonly #routes = new Map<Atom, Route>();
  readonly #effects: NodeSetEffect[] = [];
  #performing = false;
  #stopped = false;
  #onAllGone: (() => void) | null = null;
  readonly #livenessTimer: LivenessTimer;

  constructor(options: DistributionOptions, transport: Transport, listener: Listener, registration: Registration) {
    const { env, name } = options;
    this.env = env;
    this.#options = options;
    this.#admission = options.admission ?? createAdmission();
    this.#transport = transport;
    this.handshakeLengthBytes = transport.handshakeLengthBytes ?? 2;
    this.#listener = listener;
    this.#registration = registration;
    this.#nodeSet = createNodeSet(name.name);
    this.port = listener.port;
    this.frameBytesMax = options.frameBytesMax ?? 128 * MIB;
    const { netTicktimeMs = 60_000, silenceMs = netTicktimeMs } = options;
    this.#limits = {
      frameBytesMax: this.frameBytesMax,
      highWaterBytes: options.highWaterBytes ?? MIB,
      backlogBytesMax: options.backlogBytesMax ?? 512 * MIB,
      netTicktimeMs,
    };
    this.creation = options.creation ?? (registration.creation > 3 ? registration.creation : randomCreation(env));
    this.local = {
      name: name.name,
      creation: this.creation,
      flags: ourFlags({ hidden: options.hidden ?? true }),
      hello: helloOf(silenceMs),
      cookieOf: (peer) => this.#admission.cookies.get(peer) ?? this.#admission.cookies.get(name.name) ?? options.cookie,
      isReserved: (peer, side) => isReserved(this.#admission, peer, side),
      missingFlags: (flags) => missingMandatory(flags),
    };
    this.#livenessTimer = new LivenessTimer(env, this.#checkPeers);
    this.#livenessTimer.within(Math.min(netTicktimeMs, silenceMs));
  }

  send(node: Atom, signal: Signal): boolean {
    const established = this.#routes.get(node)?.established;
    if (established !== undefined && established !== null) return established.outbox.send(signal);
    if (this.#stopped) return true;
    const route = this.#routeTo(node);
    route.enqueue(signal);
    return this.#afterEnqueue(route);
  }

  sendEncoded(node: Atom, control: Uint8Array, payload: Uint8Array | null): boolean {
    const established = this.#routes.get(node)?.established;
    if (established !== undefined && established !== null) return established.sendEncoded(control, payload);
    if (this.#stopped) return true;
    const route = this.#routeTo(node);
    route.enqueueEncoded(control, payload);
    return this.#afterEnqueue(route);
  }

  flush(node: Atom): void {
    this.#routes.get(node)?.established?.outbox.flush();
  }

  isBusy(node: Atom): boolean {
    const route = this.#routes.get(node);
    return route !== undefined && route.pendingBytes > this.#limits.highWaterBytes;
  }

  drained(node: Atom): Promise<void> {
    return this.#routes.get(node)?.drained() ?? Promise.resolve();
  }

  connect(node: Atom): Promise<boolean> {
    if (this.#stopped) return Promise.resolve(false);
    const connected = this.#routeTo(node).whenConnected();
    this.#step({ kind: 'wanted', node: node.name });
    return connected;
  }

  probe(node: string): void {
    if (!this.#stopped && this.linkTo(node) !== 'direct') this.#step({ kind: 'probe', node });
  }

  linkTo(node: string): LinkKind | undefined {
    const connection = this.#routes.get(nameAtom(node))?.established?.socket.connection;
    return connection ? (connection.isRelayed ? 'relay' : 'direct') : undefined;
  }

  disconnect(node: Atom): boolean {
    const isUp = (this.#routes.get(node)?.established ?? null) !== null;
    this.#step({ kind: 'disconnect', node: node.name, reason: 'disconnected' });
    return isUp;
  }

  refuse(connectionId: number, detail: string): void {
    const socket = this.#sockets.get(connectionId);
    if (!(socket?.user instanceof Established)) return;
    socket.user.outbox.drop();
    socket.fail({ code: 'bad_frame', detail });
  }

  setCookie(node: Atom, cookie: string | null): void {
    setPeerCookie(this.#admission, node.name, cookie);
  }

  reserve(names: readonly Atom[]): void {
    this.#admission.declared = new Set(names.map(({ name }) => name));
    for (const { node, hello } of this.peers())
      if (names.includes(node) && !isQuorateNode({ hello }))
        this.#step({ kind: 'disconnect', node: node.name, reason: 'reserved_name' });
  }

  declareStore(store: string, place: string): void {
    this.storeMark = storeMarkOf(store, place);
    for (const peer of this.peers())
      if (isOnOtherCopy(peer, this.storeMark))
        this.#step({ kind: 'disconnect', node: peer.node.name, reason: 'other_copy' });
  }

  connecting(): readonly Atom[] {
    return connectingNodes(this.#nodeSet).map((name) => nameAtom(name));
  }

  queuedBytes(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.peers().map(({ node }) => [node.name, this.#routes.get(node)?.pendingBytes ?? 0]));
  }

  peers(): readonly PeerInfo[] {
    return [...this.#routes.values()].flatMap(({ established }) => (established === null ? [] : [established.info]));
  }

  async stop(): Promise<void> {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#livenessTimer.stop();
    this.#registration.close();
    const closed = this.#listener.close();
    for (const node of this.#nodeSet.nodes.keys()) this.#step({ kind: 'disconnect', node, reason: 'stopped' });
    for (const socket of this.#sockets.values()) socket.drop();
    this.#sockets.clear();
    await this.#allGone();
    await closed;
  }

  accept(connection: Connection): ConnectionEvents {
    if (this.#stopped) {
      connection.destroy();
      return NO_EVENTS;
    }
    const socket = new NodeSocket(nextSocketId(this.#nodeSet), null, this);
    socket.attach(connection);
    this.#sockets.set(socket.id, socket);
    this.#open.add(socket);
    this.#handshakes.add(socket);
    if (this.#handshakes.size > (this.#options.handshakesMax ?? 64)) this.#dropOldestHandshake();
    return socket;
  }

  dialledTo(node: string): NodeSocket | undefined {
    return this.#sockets.get(this.#nodeSet.nodes.get(node)?.dialled ?? 0);
  }

  onSpoke(socket: NodeSocket): void {
    this.#step({ kind: 'spoke', node: socket.node as string, socket: socket.id });
  }

  onClaimed(socket: NodeSocket): void {
    this.#step({ kind: 'claimed', node: socket.node as string, socket: socket.id });
  }

  onYielded(socket: NodeSocket): void {
    this.#step({ kind: 'yielded', node: socket.node as string, socket: socket.id });
  }

  onProved(socket: NodeSocket, peer: HandshakePeer): void {
    if (isOnOtherCopy(peer, this.storeMark)) return socket.close('other_copy');
    this.#handshakes.delete(socket);
    recordAuthenticated(this.#admission, peer.name, isQuorateNode(peer));
    const info: PeerInfo = {
      node: nameAtom(peer.name),
      creation: peer.creation,
      flags: peer.flags,
      hidden: (peer.flags & PUBLISHED) === 0n,
      connectionId: socket.id,
      hello: peer.hello,
      atoms: new AtomBudget(this.#options.atomsMax ?? CONNECTION_ATOMS_MAX),
    };
    const established = new Established(socket, socket.connection as Connection, info, this.#options, this.#limits);
    socket.user = established;
    const duplicate = this.#duplicateNames.onProved(established, this.#routes.get(info.node)?.established ?? null);
    if (duplicate !== null) this.#options.onError?.(duplicate);
    this.#livenessTimer.within(established.silenceMs);
    this.#step({ kind: 'proved', node: peer.name, socket: socket.id });
  }

  onEnded(socket: NodeSocket, reason: string, error: QuorateError | null): void {
    this.#sockets.delete(socket.id);
    this.#handshakes.delete(socket);
    const reported = error ?? this.#abandoned.onEnded(socket, reason, this.env.now());
    if (reported !== null) this.#options.onError?.(reported);
    if (socket.node !== null && !this.#fallBack(socket, socket.node))
      this.#step({ kind: 'ended', node: socket.node, socket: socket.id, reason });
  }

  onGone(socket: NodeSocket): void {
    this.#open.delete(socket);
    if (this.#open.size === 0) this.#onAllGone?.();
  }

  #routeTo(node: Atom): Route {
    let route = this.#routes.get(node);
    if (route === undefined) this.#routes.set(node, (route = new Route(node)));
    return route;
  }

  #afterEnqueue(route: Route): boolean {
    this.#step({ kind: 'wanted', node: route.node.name });
    if (route.waitingBytes > this.#limits.backlogBytesMax) {
      this.#step({ kind: 'disconnect', node: route.node.name, reason: 'overload' });
    }
    return route.waitingBytes <= this.#limits.highWaterBytes;
  }

  #step(event: NodeSetEvent): void {
    this.#effects.push(...stepNodeSet(this.#nodeSet, event));
    if (this.#performing) return;
    this.#performing = true;
    try {
      for (let effect = this.#effects.shift(); effect !== undefined; effect = this.#effects.shift())
        this.#perform(effect);
    } finally {
      this.#performing = false;
    }
  }

  #perform(effect: NodeSetEffect): void {
    switch (effect.kind) {
      case 'dial':
        return void this.#dial(effect.node, effect.socket);
      case 'verdict':
        return this.#sockets.get(effect.socket)?.decide(effect.verdict);
      case 'drop':
        return this.#drop(effect.socket);
      case 'up':
        return this.#up(effect.socket);
      case 'down':
        return this.#down(effect.node, effect.socket, effect.reason);
      case 'unreachable':
        return this.#unreachable(effect.node, effect.reason);
      case 'timer': {
        const { node, token } = effect;
        this.env.setTimer(effect.delayMs, () => this.#step({ kind: 'timer', node, token }), true);
      }
    }
  }

  async #dial(node: string, id: number): Promise<void> {
    const socket = new NodeSocket(id, node, this);
    this.#sockets.set(id, socket);
    const address = await findAddress(this.#options.directory, nameAtom(node));
    if (socket.ended) return;
    if (typeof address === 'string') return socket.close(address);
    if (socket.dial(this.#transport, address)) this.#open.add(socket);
    if (this.#relayTo(node) !== null) this.env.setTimer(DIRECT_DIAL_MS, () => socket.abandonUnlessOpen(), true);
  }

  /** Continues a failed direct dial through the relay, if anything waits for the node. Returns whether it does. */
  #fallBack({ id, dialled, proved, connection }: NodeSocket, node: string): boolean {
    const route = this.#routes.get(nameAtom(node));
    const isNeeded = route?.established === null && !route.isIdle;
    const relay = dialled && !proved && isNeeded && !connection?.isRelayed ? this.#relayTo(node) : null;
    if (relay === null) return false;
    const socket = new NodeSocket(id, node, this);
    this.#sockets.set(id, socket);
    this.#open.add(socket);
    socket.attach(relay.dial(node, socket));
    return true;
  }

  #relayTo(node: string): Relay | null {
    const relay = this.#options.relay?.() ?? null;
    return relay?.nodes().includes(node) === true ? relay : null;
  }

  #up(id: number): void {
    const socket = this.#sockets.get(id);
    if (!(socket?.user instanceof Established)) return;
    this.#routeTo(socket.user.info.node).open(socket.user);
    this.#options.onUp(socket.user.info);
  }

  #down(node: string, id: number, reason: string): void {
    const route = this.#routes.get(nameAtom(node));
    const established = route?.established;
    if (route === undefined || established?.info.connectionId !== id) return;
    // Signals queued before a disconnect are still sent. On a broken connection this does nothing.
    established.outbox.end();
    route.close();
    this.#options.onDown(established.info, reason);
    this.#forgetIdle(route);
  }

  #unreachable(node: string, reason: string): void {
    const name = nameAtom(node);
    this.#routes.get(name)?.abandon();
    this.#options.onUnreachable(name, reason);
    const route = this.#routes.get(name);
    if (route !== undefined) this.#forgetIdle(route);
  }

  #forgetIdle(route: Route): void {
    if (route.isIdle && this.#routes.get(route.node) === route) this.#routes.delete(route.node);
  }

  #drop(id: number): void {
    const socket = this.#sockets.get(id);
    if (socket === undefined) return;
    this.#sockets.delete(id);
    this.#handshakes.delete(socket);
    socket.drop();
  }

  /**
   * Closes the oldest pending handshake. If most of them have sent no name, it closes the oldest of those, because a
   * real node may be slow to finish the handshake but sends its name immediately.
   */
  #dropOldestHandshake(): void {
    const silent = [...this.#handshakes].filter(({ node }) => node === null);
    const [oldest] = 2 * silent.length > this.#handshakes.size ? silent : this.#handshakes;
    oldest?.close('too_many_handshakes');
  }

  readonly #checkPeers = (nowMs: number, intervalMs: number): void => {
    for (const { established } of this.#routes.values()) {
      if (established?.check(nowMs, intervalMs) !== 'silent') continue;
      established.outbox.drop();
      established.socket.close('net_tick_timeout');
    }
  };

  #allGone(): Promise<void> {
    if (this.#open.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.env.setTimer(STOP_TIMEOUT_MS, resolve);
      this.#onAllGone = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}

/** Creations 0 to 3 are avoided because they have a special meaning to old Erlang nodes. */
function randomCreation(env: Env): number {
  return Math.max(4, new ByteFields(env.randomBytes(4)).u32());
}
