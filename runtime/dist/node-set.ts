/**
 * Which nodes are connected, over which socket, and what to do when both sides dial at once. Pure: events in, effects
 * out; the caller owns sockets, handshakes and timers. A *socket* has its handshake with it; a node has at most one
 * established socket, and may have one that we dial and several inbound ones that have not proved the cookie.
 *
 * Rules (facts of OTP 25):
 * - both dial: the attempt of the node with the greater name survives. An attempt that has not said anything yet is no
 *   attempt: the other cannot know of it.
 * - somebody claims a name that is connected: `alive`. The old socket stays until the new one proved the cookie:
 *   replacing it earlier would let anybody who reaches the port cut connections.
 * - `down` of the old socket always comes before `up` of the new one.
 *
 * Anybody can claim any name, and anybody may sit where a name is looked up, so nothing unproved keeps the real node
 * out for long:
 * - a claim never ends an attempt of ours that has spoken. If the claim is true and the greater name's, the other side
 *   ends ours itself;
 * - a claim that has to wait for our own attempt does so for `INBOUND_PATIENCE_MS`, and goes on then. (OTP says `nok`,
 *   and the other waits for ours, however long that takes.)
 * - while an inbound handshake of a node runs, it is waited for instead of dialling, but only once, and only that long.
 */

export const INBOUND_PATIENCE_MS = 1_000;
/** After `nok`: how long to wait for the other's connection. The time of OTP's set-up timer. */
export const YIELD_PATIENCE_MS = 7_000;

export type SocketId = number;
export type Verdict = 'ok' | 'ok_simultaneous' | 'alive' | 'not_allowed';

export type NodeSetEvent =
  /** Something is to be sent to the node. */
  | { readonly kind: 'wanted'; readonly node: string }
  /** Our first handshake message has gone out on a dialled socket. */
  | { readonly kind: 'spoke'; readonly node: string; readonly socket: SocketId }
  /** An inbound socket says to be `node`; a verdict follows. */
  | { readonly kind: 'claimed'; readonly node: string; readonly socket: SocketId }
  /** The other side of a dialled socket dials us and asks us to wait. */
  | { readonly kind: 'yielded'; readonly node: string; readonly socket: SocketId }
  | { readonly kind: 'proved'; readonly node: string; readonly socket: SocketId }
  /** A socket ended, in whatever phase it was. */
  | { readonly kind: 'ended'; readonly node: string; readonly socket: SocketId; readonly reason: string }
  | { readonly kind: 'timer'; readonly node: string; readonly token: number }
  | { readonly kind: 'disconnect'; readonly node: string; readonly reason: string };

export type NodeSetEffect =
  | { readonly kind: 'dial'; readonly node: string; readonly socket: SocketId }
  | { readonly kind: 'verdict'; readonly socket: SocketId; readonly verdict: Verdict }
  /** Close a socket; nothing will come of it any more. */
  | { readonly kind: 'drop'; readonly socket: SocketId }
  | { readonly kind: 'up'; readonly node: string; readonly socket: SocketId }
  | { readonly kind: 'down'; readonly node: string; readonly socket: SocketId; readonly reason: string }
  /** What was queued for the node is lost. */
  | { readonly kind: 'unreachable'; readonly node: string; readonly reason: string }
  | { readonly kind: 'timer'; readonly node: string; readonly token: number; readonly delayMs: number };

interface KnownNode {
  readonly name: string;
  up: SocketId | null;
  dialled: SocketId | null;
  /** Our first message on `dialled` went out. */
  spoke: boolean;
  readonly inbound: Set<SocketId>;
  /** Those of them that get their verdict when our own attempt has had its time. */
  readonly held: Set<SocketId>;
  /** Our attempt gave way to an inbound one since the node is wanted; it does not do so again. */
  gaveWay: boolean;
  /** Something waits for a connection. */
  wanted: boolean;
  /** We were told `nok` and wait for the node's own connection. */
  yielded: boolean;
  /** The one timer that still means something, 0 for none. */
  timer: number;
}

export interface NodeSet {
  readonly self: string;
  readonly nodes: Map<string, KnownNode>;
  /** Next socket id and timer token; never reused. */
  counter: number;
}

export function createNodeSet(self: string): NodeSet {
  return { self, nodes: new Map(), counter: 1 };
}

/** An id for an inbound socket. */
export function nextSocketId(set: NodeSet): SocketId {
  return set.counter++;
}

/** Nodes to which or from which a connection is being made. */
export function connectingNodes(set: NodeSet): readonly string[] {
  const isConnecting = (node: KnownNode): boolean => node.wanted || node.dialled !== null || node.inbound.size > 0;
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

/** The next thing to do for a node that is wanted and not up. */
function pursue(set: NodeSet, node: KnownNode): readonly NodeSetEffect[] {
  if (!node.wanted || node.up !== null || node.dialled !== null || node.yielded) return [];
  if (node.inbound.size === 0 || node.gaveWay) return [dial(set, node)];
  node.gaveWay = true;
  return [startTimer(set, node, INBOUND_PATIENCE_MS)];
}

function onClaimed(set: NodeSet, node: KnownNode, socket: SocketId): readonly NodeSetEffect[] {
  if (node.name === set.self) return [{ kind: 'verdict', socket, verdict: 'not_allowed' }];
  node.inbound.add(socket);
  if (node.up !== null) return [{ kind: 'verdict', socket, verdict: 'alive' }];
  if (node.dialled === null) return [{ kind: 'verdict', socket, verdict: 'ok' }];
  if (!node.spoke && !node.gaveWay) {
    const dropped = node.dialled;
    node.dialled = null;
    return [{ kind: 'drop', socket: dropped }, ...pursue(set, node), { kind: 'verdict', socket, verdict: 'ok' }];
  }
  if (node.name > set.self) return [{ kind: 'verdict', socket, verdict: 'ok_simultaneous' }];
  node.held.add(socket);
  return node.held.size === 1 ? [startTimer(set, node, INBOUND_PATIENCE_MS)] : [];
}

/** Claims that waited for our own attempt go on. */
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
  return [{ kind: 'drop', socket }, ...release(node), startTimer(set, node, YIELD_PATIENCE_MS)];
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
  return [...released, ...(node.inbound.size > 0 && !node.gaveWay ? pursue(set, node) : giveUp(node, reason))];
}

function onTimer(set: NodeSet, node: KnownNode, token: number): readonly NodeSetEffect[] {
  if (node.timer !== token) return [];
  node.timer = 0;
  if (node.dialled !== null) return release(node);
  if (!node.wanted || node.up !== null) return [];
  return node.yielded ? giveUp(node, 'setup_timeout') : [dial(set, node)];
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
  if (node.wanted) effects.push(...giveUp(node, reason));
  return effects;
}

function giveUp(node: KnownNode, reason: string): readonly NodeSetEffect[] {
  const effects: readonly NodeSetEffect[] = node.wanted ? [{ kind: 'unreachable', node: node.name, reason }] : [];
  settle(node);
  return effects;
}

/** Nothing is wanted of the node any more. */
function settle(node: KnownNode): void {
  node.wanted = false;
  node.yielded = false;
  node.gaveWay = false;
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

function isIdle(node: KnownNode): boolean {
  return node.up === null && node.dialled === null && node.inbound.size === 0 && !node.wanted;
}

function newNode(name: string): KnownNode {
  return {
    name,
    up: null,
    dialled: null,
    spoke: false,
    inbound: new Set(),
    held: new Set(),
    gaveWay: false,
    wanted: false,
    yielded: false,
    timer: 0,
  };
}
