/**
 * A pure state machine that tracks the connection to each node and resolves simultaneous dials. The caller owns the
 * sockets, handshakes and timers. A node has at most one established socket, at most one outbound attempt, and any
 * number of inbound sockets that have not authenticated yet.
 *
 * The rules follow OTP 25:
 *
 * - If both sides dial, the attempt of the node with the greater name wins. An attempt that has sent nothing does not
 *   count, because the peer cannot know about it.
 * - A socket that claims the name of a connected node gets the status `alive`. The old socket stays until the new one
 *   has authenticated. Otherwise any client that reaches the port could break connections.
 * - `down` for the old socket always precedes `up` for the new one.
 *
 * Any client can claim any name, and a lookup may lead to an impostor. An unauthenticated socket therefore never keeps
 * the real node out for long:
 *
 * - A claim never cancels an outbound attempt that has sent its name. If the claim is genuine and wins, the peer ends
 *   that attempt itself.
 * - A claim that loses to the outbound attempt waits for `INBOUND_WAIT_MS` and then proceeds. OTP answers `nok`
 *   instead, which makes the peer wait for the outbound attempt however slow it is.
 * - A pending inbound handshake postpones dialing only once, for at most `INBOUND_WAIT_MS`.
 */

export const INBOUND_WAIT_MS = 1_000;
/** How long to wait for the peer's connection after a `nok`. It equals OTP's `net_setuptime`. */
export const YIELD_TIMEOUT_MS = 7_000;

export type SocketId = number;
export type Verdict = 'ok' | 'ok_simultaneous' | 'alive' | 'not_allowed';

export type NodeSetEvent =
  /** A connection to the node is needed. */
  | { readonly kind: 'wanted'; readonly node: string }
  /** Dial the node, even if it is connected. A failure is not reported. */
  | { readonly kind: 'probe'; readonly node: string }
  /** An outbound socket has sent its first handshake message. */
  | { readonly kind: 'spoke'; readonly node: string; readonly socket: SocketId }
  /** An inbound socket claims to be `node`, and waits for a verdict. */
  | { readonly kind: 'claimed'; readonly node: string; readonly socket: SocketId }
  /** The peer answered an outbound socket with `nok`, because it is dialing this node too. */
  | { readonly kind: 'yielded'; readonly node: string; readonly socket: SocketId }
  | { readonly kind: 'proved'; readonly node: string; readonly socket: SocketId }
  /** A socket ended, in any phase. */
  | { readonly kind: 'ended'; readonly node: string; readonly socket: SocketId; readonly reason: string }
  | { readonly kind: 'timer'; readonly node: string; readonly token: number }
  | { readonly kind: 'disconnect'; readonly node: string; readonly reason: string };

export type NodeSetEffect =
  | { readonly kind: 'dial'; readonly node: string; readonly socket: SocketId }
  | { readonly kind: 'verdict'; readonly socket: SocketId; readonly verdict: Verdict }
  /** Close the socket without reporting further events for it. */
  | { readonly kind: 'drop'; readonly socket: SocketId }
  | { readonly kind: 'up'; readonly node: string; readonly socket: SocketId }
  | { readonly kind: 'down'; readonly node: string; readonly socket: SocketId; readonly reason: string }
  /** Discard the signals that are queued for the node. */
  | { readonly kind: 'unreachable'; readonly node: string; readonly reason: string }
  | { readonly kind: 'timer'; readonly node: string; readonly token: number; readonly delayMs: number };

interface KnownNode {
  readonly name: string;
  up: SocketId | null;
  dialled: SocketId | null;
  /** Whether the outbound socket has sent its first message. */
  spoke: boolean;
  readonly inbound: Set<SocketId>;
  /** The inbound sockets whose verdict is postponed until the outbound attempt ends or has had its head start. */
  readonly held: Set<SocketId>;
  /** Whether dialing has already been postponed for an inbound handshake since the connection was requested. */
  hasPostponedDial: boolean;
  /** Whether a connection has been requested and is not established yet. */
  wanted: boolean;
  /** Whether this node waits for the peer to connect, because both dialed at once and the peer replied `nok`. */
  yielded: boolean;
  /** The token of the current timer, or 0. Timers with other tokens are ignored. */
  timer: number;
}

export interface NodeSet {
  readonly self: string;
  readonly nodes: Map<string, KnownNode>;
  /** The source of socket ids and timer tokens, which are never reused. */
  counter: number;
}

export function createNodeSet(self: string): NodeSet {
  return { self, nodes: new Map(), counter: 1 };
}

/** Allocates an id for an inbound socket. */
export function nextSocketId(set: NodeSet): SocketId {
  return set.counter++;
}

/** Returns the nodes with an incoming or outgoing connection attempt in progress. */
export function connectingNodes(set: NodeSet): readonly string[] {
  return [...set.nodes.values()].filter(isConnecting).map((node) => node.name);
}

export function stepNodeSet(set: NodeSet, event: NodeSetEvent): readonly NodeSetEffect[] {
  const node = set.nodes.get(event.node) ?? newNode(event.node);
  set.nodes.set(event.node, node);
  const effects = stepNode(set, node, event);
  if (isIdle(node)) set.nodes.delete(node.name);
  return effects;
}

function stepNode(set: NodeSet, node: KnownNode, event: NodeSetEvent): readonly NodeSetEffect[] {
  switch (event.kind) {
    case 'wanted':
      return onWanted(set, node);
    case 'probe':
      return isConnecting(node) ? [] : [dial(set, node)];
    case 'spoke':
      if (node.dialled === event.socket) node.spoke = true;
      return [];
    case 'claimed':
      return onClaimed(set, node, event.socket);
    case 'yielded':
      return onYielded(set, node, event.socket);
    case 'proved':
      return onProved(node, event.socket);
    case 'ended':
      return onEnded(set, node, event.socket, event.reason);
    case 'timer':
      return onTimer(set, node, event.token);
    case 'disconnect':
      return onDisconnect(node, event.reason);
  }
}

function onWanted(set: NodeSet, node: KnownNode): readonly NodeSetEffect[] {
  if (node.up !== null || node.wanted) return [];
  node.wanted = true;
  return pursue(set, node);
}

/** Works toward a requested connection: dials, or first waits once for a pending inbound handshake. */
function pursue(set: NodeSet, node: KnownNode): readonly NodeSetEffect[] {
  if (!node.wanted || node.up !== null || node.dialled !== null || node.yielded) return [];
  if (node.inbound.size === 0 || node.hasPostponedDial) return [dial(set, node)];
  node.hasPostponedDial = true;
  return [startTimer(set, node, INBOUND_WAIT_MS)];
}

function onClaimed(set: NodeSet, node: KnownNode, socket: SocketId): readonly NodeSetEffect[] {
  if (node.name === set.self) return [{ kind: 'verdict', socket, verdict: 'not_allowed' }];
  node.inbound.add(socket);
  if (node.up !== null) return [{ kind: 'verdict', socket, verdict: 'alive' }];
  if (node.dialled === null) return [{ kind: 'verdict', socket, verdict: 'ok' }];
  if (!node.spoke && !node.hasPostponedDial) {
    const dropped = node.dialled;
    node.dialled = null;
    return [{ kind: 'drop', socket: dropped }, ...pursue(set, node), { kind: 'verdict', socket, verdict: 'ok' }];
  }
  if (node.name > set.self) return [{ kind: 'verdict', socket, verdict: 'ok_simultaneous' }];
  node.held.add(socket);
  return node.held.size === 1 ? [startTimer(set, node, INBOUND_WAIT_MS)] : [];
}

/** Sends the verdicts that were postponed for the outbound attempt. */
function release(node: KnownNode): readonly NodeSetEffect[] {
  const verdict = node.up === null ? 'ok' : 'alive';
  const effects = Array.from(node.held, (socket): NodeSetEffect => ({ kind: 'verdict', socket, verdict }));
  node.held.clear();
  return effects;
}

function onYielded(set: NodeSet, node: KnownNode, socket: SocketId): readonly NodeSetEffect[] {
  if (node.dialled !== socket) return [];
  node.dialled = null;
  node.yielded = true;
  return [{ kind: 'drop', socket }, ...release(node), startTimer(set, node, YIELD_TIMEOUT_MS)];
}

function onProved(node: KnownNode, socket: SocketId): readonly NodeSetEffect[] {
  const isOurs = node.dialled === socket || node.inbound.has(socket);
  if (!isOurs) return [{ kind: 'drop', socket }];
  const effects: NodeSetEffect[] = [];
  if (node.up !== null) {
    effects.push(
      { kind: 'down', node: node.name, socket: node.up, reason: 'replaced' },
      { kind: 'drop', socket: node.up },
    );
  }
  if (node.dialled !== null && node.dialled !== socket) effects.push({ kind: 'drop', socket: node.dialled });
  node.inbound.delete(socket);
  node.held.delete(socket);
  node.dialled = null;
  node.up = socket;
  settle(node);
  effects.push({ kind: 'up', node: node.name, socket }, ...release(node));
  return effects;
}

function onEnded(set: NodeSet, node: KnownNode, socket: SocketId, reason: string): readonly NodeSetEffect[] {
  if (node.up === socket) {
    node.up = null;
    return [{ kind: 'down', node: node.name, socket, reason }];
  }
  if (node.inbound.delete(socket)) {
    node.held.delete(socket);
    return node.inbound.size === 0 ? pursue(set, node) : [];
  }
  if (node.dialled !== socket) return [];
  node.dialled = null;
  const released = release(node);
  return [
    ...released,
    ...(node.inbound.size > 0 && !node.hasPostponedDial ? pursue(set, node) : abandon(node, reason)),
  ];
}

function onTimer(set: NodeSet, node: KnownNode, token: number): readonly NodeSetEffect[] {
  if (node.timer !== token) return [];
  node.timer = 0;
  if (node.dialled !== null) return release(node);
  if (!node.wanted || node.up !== null) return [];
  return node.yielded ? abandon(node, 'setup_timeout') : [dial(set, node)];
}

function onDisconnect(node: KnownNode, reason: string): readonly NodeSetEffect[] {
  const effects: NodeSetEffect[] = [];
  if (node.dialled !== null) effects.push({ kind: 'drop', socket: node.dialled });
  for (const socket of node.inbound) effects.push({ kind: 'drop', socket });
  node.dialled = null;
  node.inbound.clear();
  node.held.clear();
  if (node.up !== null) {
    const socket = node.up;
    node.up = null;
    effects.push({ kind: 'down', node: node.name, socket, reason }, { kind: 'drop', socket });
  }
  if (node.wanted) effects.push(...abandon(node, reason));
  return effects;
}

function abandon(node: KnownNode, reason: string): readonly NodeSetEffect[] {
  const effects: readonly NodeSetEffect[] = node.wanted ? [{ kind: 'unreachable', node: node.name, reason }] : [];
  settle(node);
  return effects;
}

/** Clears the request for a connection, after it has succeeded or failed. */
function settle(node: KnownNode): void {
  node.wanted = false;
  node.yielded = false;
  node.hasPostponedDial = false;
  node.timer = 0;
}

function dial(set: NodeSet, node: KnownNode): NodeSetEffect {
  node.dialled = set.counter++;
  node.spoke = false;
  return { kind: 'dial', node: node.name, socket: node.dialled };
}

function startTimer(set: NodeSet, node: KnownNode, delayMs: number): NodeSetEffect {
  node.timer = set.counter++;
  return { kind: 'timer', node: node.name, token: node.timer, delayMs };
}

function isConnecting(node: KnownNode): boolean {
  return node.wanted || node.dialled !== null || node.inbound.size > 0;
}

function isIdle(node: KnownNode): boolean {
  return node.up === null && !isConnecting(node);
}

function newNode(name: string): KnownNode {
  return {
    name,
    up: null,
    dialled: null,
    spoke: false,
    inbound: new Set(),
    held: new Set(),
    hasPostponedDial: false,
    wanted: false,
    yielded: false,
    timer: 0,
  };
}
