/**
 * A barrier that waits until the signals in flight on this node have been delivered. Signals are ordered per pair of
 * threads and per connection, so a round trip over a path proves that all earlier signals on it have arrived. The
 * barrier pings between all pairs of threads, then pings every connected node. It then pings between the threads again,
 * to cover the signals that the first ones triggered.
 */
import { atom, isTagged, type Atom, type LocalNode, type Pid, type Self, tuple } from '../../../runtime/index.ts';
import { FACTORY, ME, WHOAMI } from './protocol.ts';

const PING = atom('$conf_ping');
const PONG = atom('$conf_pong');
const ROUND = atom('$conf_round');
const ROUND_OK = atom('$conf_round_ok');
/** How long the barrier waits for a connected node. It stops waiting when the node disconnects. */
const NODE_TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 5;

const echoUrl = new URL('./barrier.js', import.meta.url).href;

let localNode: LocalNode | null = null;
/** The echo process of each thread of this node. */
let echoes: readonly Pid[] = [];
let rounds = 0;

/** Sets the local node, which the barrier asks for pending connection attempts. */
export function useNode(node: LocalNode): void {
  localNode = node;
}

/** Starts an echo process on each of the node's threads. */
export async function startEchoes(self: Self, threads: number): Promise<void> {
  const started: Pid[] = [];
  for (let thread = 0; thread <= threads; thread++) started.push(await self.spawn(echoUrl, 'echo', [], { thread }));
  echoes = started;
}

export function isEcho(pid: Pid): boolean {
  return echoes.some((echo) => echo.equals(pid));
}

/** Replies to pings. On a `ROUND` request, it pings all echo processes before it replies. */
export async function echo(self: Self): Promise<void> {
  for (;;) {
    const message = await self.receive();
    if (isTagged(message, PING, 3)) self.send(message[1] as Pid, tuple(PONG, message[2]));
    else if (isTagged(message, ROUND, 4)) {
      const [, from, round, others] = message as readonly [Atom, Pid, number, readonly Pid[]];
      for (const other of others) self.send(other, tuple(PING, self.pid, round));
      await collect(self, others.length, round);
      self.send(from, tuple(ROUND_OK, round));
    }
  }
}

/** Waits for the pongs of a round. It keeps replying to pings, because the other echo processes are waiting too. */
async function collect(self: Self, wanted: number, round: number): Promise<void> {
  const isExchange = (message: unknown): message is readonly unknown[] =>
    isTagged(message, PING, 3) || (isTagged(message, PONG, 2) && message[1] === round);
  for (let left = wanted; left > 0;) {
    const message = await self.receive(isExchange);
    if (message[0] === PONG) left -= 1;
    else self.send(message[1] as Pid, tuple(PONG, message[2]));
  }
}

/** Resolves when all signals sent earlier on this node have arrived, here or on a connected node. */
export async function passBarrier(self: Self): Promise<void> {
  await passThreads(self);
  await connectionsSettled(self);
  for (const node of self.nodes()) await passNode(self, atom(node));
  await passThreads(self);
}

/** Waits until no connection attempt is in progress. */
async function connectionsSettled(self: Self): Promise<void> {
  for (let waitedMs = 0; waitedMs < NODE_TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
    if (localNode === null || (await localNode.connecting()).length === 0) return;
    await self.receive(() => false, { timeoutMs: POLL_INTERVAL_MS, otherwise: null });
  }
}

async function passThreads(self: Self): Promise<void> {
  rounds += 1;
  const round = rounds;
  for (const each of echoes) self.send(each, tuple(ROUND, self.pid, round, echoes));
  for (const _ of echoes) {
    await self.receive((message) => isTagged(message, ROUND_OK, 2) && message[1] === round);
  }
}

/** Pings the factory of a node. It never opens a connection, because a disconnected node has no signals in flight. */
async function passNode(self: Self, node: Atom): Promise<void> {
  rounds += 1;
  const seq = rounds;
  if (self.send(tuple(FACTORY, node), tuple(WHOAMI, self.pid, seq), { noconnect: true }) !== 'ok') return;
  const answer = (message: unknown): boolean => isTagged(message, ME, 3) && message[1] === seq;
  for (let waitedMs = 0; waitedMs < NODE_TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
    const nothing = {};
    if ((await self.receive(answer, { timeoutMs: POLL_INTERVAL_MS, otherwise: nothing })) !== nothing) return;
    if (!self.nodes().includes(node.name)) return;
  }
}
