/**
 * Whom the cluster's process of a node keeps looking for: the founders, the nodes named in `join` and the members, at
 * growing intervals for as long as they are away. Others - clients, nodes that somebody else is connected to - are
 * tried a few times and then forgotten; they know whom to look for when they are back.
 */
import type { NodeName } from '../paxos/messages.ts';
import { mergingMembers } from './merging.ts';
import { newestOf } from './record/record.ts';
import { remembered } from './remembered.ts';
import type { ClusterState, Peer, StepContext } from './state.ts';

const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 2000;
const STRANGER_TRIES = 3;

export function knowPeer(state: ClusterState, name: NodeName): Peer {
  const known = state.peers.get(name);
  if (known !== undefined) return known;
  const peer: Peer = {
    name,
    hello: null,
    hasLeft: false,
    seesTwin: false,
    question: 0,
    gotOnAt: 0,
    hasRun: new Set(),
    told: '',
    refusal: null,
    tries: 0,
    tryAt: 0,
  };
  if (name !== state.record.name) state.peers.set(name, peer);
  return peer;
}

/** One that stands still, or is cut off, stays connected for some seconds. The question leaves with this step. */
export function askForHellos(
  state: ClusterState,
  nodes: readonly { readonly name: NodeName }[],
  { now }: StepContext,
): void {
  state.question += 1;
  for (const { name } of nodes) {
    const peer = state.peers.get(name);
    if (peer === undefined) continue;
    peer.question = state.question;
    peer.told = '';
    if (peer.hello !== null) peer.tryAt = now + RETRY_MIN_MS;
  }
}

/** Its last Hello left before it had that question, by default the last one: it may have been long on its way. */
export function owesAnswer({ peers }: ClusterState, name: NodeName, question: number = Infinity): boolean {
  const peer = peers.get(name);
  if (peer?.hello?.answers === undefined || peer.question === 0) return false;
  const { answers } = peer.hello;
  return answers < Math.min(question, peer.question) || answers > peer.question;
}

/** Names that belong to this cluster, whether anybody uses them now or not; this node's own is among them. */
export const lastingNames: (state: ClusterState) => ReadonlySet<NodeName> = remembered((state) => {
  const { record, settings, join } = state;
  const names = new Set([record.name, ...settings.founders, ...join]);
  for (const chain of [record.system, ...Object.values(record.buckets)]) {
    const newest = newestOf(chain);
    for (const { name } of [...(newest?.members ?? []), ...(newest?.prev?.members ?? [])]) names.add(name);
  }
  return names;
});

/** Those that an operator wants to give a seat. */
export function joiningNames({ requests }: ClusterState): readonly NodeName[] {
  return requests.flatMap(({ request }) => (request.kind === 'replaceMember' ? request.joining : []));
}

/**
 * The peers to say Hello to now: those that are away, that merge, or that owe a request an answer. Strangers that did
 * not answer are forgotten.
 */
export function peersToTry(state: ClusterState, now: number): readonly Peer[] {
  const merging = mergingNodes(state);
  const isAwaited = (peer: Peer): boolean =>
    merging.has(peer.name) || (state.requests.length > 0 && owesAnswer(state, peer.name));
  const isDue = (peer: Peer): boolean => now >= peer.tryAt && (peer.hello === null || isAwaited(peer));
  const due = [...state.peers.values()].filter(isDue);
  if (due.length === 0) return due;
  const lasting = new Set([...lastingNames(state), ...joiningNames(state)]);
  return due.filter((peer) => {
    if (peer.hello !== null) {
      peer.tryAt = now + RETRY_MIN_MS;
      return true;
    }
    if (peer.tries >= STRANGER_TRIES && !lasting.has(peer.name)) {
      state.peers.delete(peer.name);
      return false;
    }
    peer.tryAt = now + Math.min(RETRY_MIN_MS * 2 ** peer.tries, RETRY_MAX_MS);
    peer.tries += 1;
    return true;
  });
}

/** Others wait for these to vote: the Hello that says so may have been lost. */
const mergingNodes: (state: ClusterState) => ReadonlySet<NodeName> = remembered((state) => {
  const own = newestOf(state.record.system);
  const merging = own === null ? [] : [...state.running.keys()].flatMap((bucket) => mergingMembers(state, own, bucket));
  return new Set(merging.map(({ name }) => name));
});
