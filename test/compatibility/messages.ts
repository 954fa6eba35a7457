/** Records the frames that the nodes of a simulated cluster exchange, and keeps one sample of each kind of message. */
import { mock } from 'node:test';
import { readReplies, readReplyTerm, readRequests, readRequestTerm } from '../../kv/bucket/wire.ts';
import { actors, kv, PaxosKV, Paxtor } from '../../kv/index.ts';
import type { RegisterReply, RegisterRequest } from '../../kv/paxos/messages.ts';
import { encodeKey } from '../../kv/key.ts';
import { readPeerTerm } from '../../kv/membership/messages.ts';
import { simulate } from '../../kv/tools/testing/index.ts';
import { AtomBudget } from '../../runtime/codec/atom-budget.ts';
import { FrameParser } from '../../runtime/codec/frame.ts';
import { TermReader } from '../../runtime/codec/term-reader.ts';
import { parseName } from '../../runtime/dist/handshake-messages.ts';
import { Inbox } from '../../runtime/dist/inbox.ts';
import { isPid, isTagged, isTuple } from '../../runtime/index.ts';
import { nameAtom } from '../../runtime/internal.ts';
import { GenServer, Next, type Call, type CallResult, type From } from '../../supervisors/index.ts';
import { Cart } from './stored.ts';

/** Decodes a frame of an established connection. Returns undefined if the frame carries no message. */
export function readMessage(frame: Uint8Array, sender: string): unknown {
  let message: unknown;
  const options = { node: nameAtom(sender), fragments: true, bytesMax: 2 ** 20, atoms: new AtomBudget() };
  new Inbox(options, (pending, payload) => {
    if (pending.payload === 'message' && payload !== null) message = new TermReader(payload).term();
  }).take(frame);
  return message;
}

export function requestsIn(message: unknown): RegisterRequest[] {
  const [batch, requests] = [readRequestTerm(message), [] as RegisterRequest[]];
  if (batch !== null) readRequests(batch, (request) => requests.push(request));
  return requests;
}

export function repliesIn(message: unknown): RegisterReply[] {
  const [batch, replies] = [readReplyTerm(message), [] as RegisterReply[]];
  if (batch === null) return [];
  // The first pass finds the rounds, because a reply is only passed on if its round is expected.
  const rounds: number[] = [];
  readReplies(batch, new Map(), Boolean, (round) => rounds.push(round));
  const asked = new Map(rounds.map((round) => [round, { ballot: { epoch: batch.epoch, round, proposer: 0 } }]));
  readReplies(batch, asked, (reply) => replies.push(reply));
  return replies;
}

type Fields = Readonly<Record<string, unknown>>;

/** The request of a `GenServer` call, or an empty object for any other message. */
export const callIn = (message: unknown): Fields =>
  Object(isTagged(message, nameAtom('$gen_call'), 3) ? message[2] : null) as Fields;

/** The result in the reply to a `GenServer` call, or an empty object for any other message. */
export const replyIn = (message: unknown): Fields =>
  Object(isTuple(message) && message.length === 2 ? message[1] : null) as Fields;

function isRequest(kind: RegisterRequest['kind'], key: string): (message: unknown) => boolean {
  const encoded = encodeKey(key);
  return (message) => requestsIn(message).some((one) => one.kind === kind && encoded.ok && one.key === encoded.value);
}

const isReply = (kind: RegisterReply['kind']) => (message: unknown) =>
  repliesIn(message).some((reply) => reply.kind === kind);

const SELECTORS: Readonly<Record<string, (message: unknown) => boolean>> = {
  prepare: isRequest('prepare', 'apple'),
  accept: isRequest('accept', 'counter'),
  read: isRequest('read', 'apple'),
  chosen: isRequest('chosen', 'apple'),
  taken: isReply('taken'),
  promise: isReply('promise'),
  accepted: isReply('accepted'),
  state: (message) => repliesIn(message).some((reply) => reply.kind === 'state' && reply.cell?.once === true),
  status: (message) => {
    const found = readPeerTerm(message)?.message;
    return found?.kind === 'status' && found.config !== null;
  },
  vote: (message) => {
    const found = readPeerTerm(message)?.message;
    return found?.kind === 'vote' && found.value?.members.some(({ name }) => name.startsWith('n4')) === true;
  },
  voted: (message) => readPeerTerm(message)?.message.kind === 'voted',
  transferQuery: (message) => (callIn(message)['query'] as Fields | undefined)?.['kind'] === 'page',
  transferPage: (message) => 'bytes' in replyIn(message) && 'next' in replyIn(message),
  actorCall: (message) => (message as Fields | null | undefined)?.['method'] === 'add',
  actorReply: (message) => Array.isArray(message) && (message[2] as Fields | undefined)?.['kind'] === 'done',
  singletonOffer: (message) => callIn(message)['kind'] === 'offer',
  singletonStart: (message) => callIn(message)['kind'] === 'start',
  singletonFound: (message) => {
    const reply: unknown = replyIn(message);
    return isTagged(reply, nameAtom('ok'), 4) && isPid(reply[1]);
  },
};

/** For each kind of message, the sender's name and the frame in base64. */
export type Samples = Record<string, readonly [sender: string, frame: string]>;

class Echo extends GenServer<void, Call<string, string>> {
  override handleCall(request: string, _from: From): CallResult<void, string> {
    return Next.reply(request, undefined);
  }
}

const NODES = ['n1', 'n2', 'n3', 'n4'].map((name) => `${name}@127.0.0.1`);

function runScenario(): Promise<void> {
  const program = (): void => {
    actors('cart', Cart);
    Paxtor.name('echo', Echo);
  };
  return simulate({ nodes: 4, clusterSize: 3, program }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await cluster.advance(5000);
    await n1.run(() => PaxosKV.put('apple', 'red'));
    await cluster.node('n4').run(() => PaxosKV.get('apple'));
    for (const node of [n1, n2, n1]) await node.run(() => kv.update<number>('counter', (count) => (count ?? 0) + 1));
    // At least one of the two callers is not on the actor's node.
    for (const node of [n1, n2]) await node.run(() => actors('cart', Cart).get('anna').add('tea'));
    await n1.run(() => Echo.call(Paxtor.name('echo', Echo, { placement: () => NODES[1] as string }), 'hello'));
    // The vote of n3 passes to n4, which needs a state transfer.
    await cluster.stop('n3');
    await cluster.advance(5000);
  });
}

/** Returns the sender of a frame and its message. An inbox rejects a frame that is attributed to the wrong node. */
function identify(frame: Uint8Array): readonly [sender: string, message: unknown] | null {
  for (const sender of NODES) {
    try {
      return [sender, readMessage(frame, sender)];
    } catch {
      continue;
    }
  }
  return null;
}

export async function recordMessages(): Promise<Samples> {
  const frames: Buffer[] = [];
  const { next } = FrameParser.prototype;
  const spy = mock.method(FrameParser.prototype, 'next', function (this: FrameParser) {
    const frame = next.call(this);
    if (frame !== null && frame.length > 0) frames.push(Buffer.from(frame));
    return frame;
  });
  await runScenario().finally(() => spy.mock.restore());
  const hello = frames[0] as Buffer;
  const samples: Record<string, readonly [string, string]> = {
    hello: [parseName(hello)?.name ?? '', hello.toString('base64')],
  };
  const decoded = frames.map(identify);
  for (const [name, isWanted] of Object.entries(SELECTORS)) {
    const index = decoded.findIndex((found) => found !== null && isWanted(found[1]));
    if (index === -1) throw new Error(`The scenario sent no message for the sample ${name}.`);
    samples[name] = [decoded[index]?.[0] as string, frames[index]?.toString('base64') as string];
  }
  return samples;
}
