/** The one way in which a Hello leaves: each replaces the one before, so each has to say everything. */
import { ownHello, resizingTo } from './evidence.ts';
import { helloFor, type Hello } from './messages/hello.ts';
import { seatFor } from './passing.ts';
import { owesAnswer } from './peers.ts';
import { completeSince, epochOf } from './record/record.ts';
import { remembered } from './remembered.ts';
import type { ClusterEffect, ClusterState, Peer } from './state.ts';

/** Everybody connected hears of a change: a decided configuration, a boot, the right to vote. */
export function tellChanges(state: ClusterState, effects: ClusterEffect[]): void {
  // by peer: what was said before the peer was connected may have waited, and things have changed since
  for (const peer of state.peers.values())
    if (peer.hello !== null && peer.told !== summaryFor(state, peer)) sayHello(state, peer, false, effects);
}

export function sayHello(state: ClusterState, peer: Peer, ask: boolean, effects: ClusterEffect[]): void {
  const answers = peer.hello?.question ?? 0;
  let hello: Hello = { ...helloFor(ownHello(state), peer.hello), question: peer.question, answers };
  const yourSeat = seatFor(state, peer);
  if (yourSeat !== undefined) hello = { ...hello, yourSeat };
  if (hasTwin(state, peer)) hello = { ...hello, yourTwin: true };
  peer.told = summaryFor(state, peer);
  const message = { kind: 'hello', hello, ask: ask || owesAnswer(state, peer.name) } as const;
  effects.push({ kind: 'send', to: peer.name, message });
}

const hasTwin = ({ unreachable }: ClusterState, { name }: Peer): boolean => unreachable.get(name) === 'name_twice';

const summaryFor = (state: ClusterState, peer: Peer): string =>
  summaryOf(state) + (seatFor(state, peer) ?? '') + (hasTwin(state, peer) ? ' twin' : '');

const summaryOf: (state: ClusterState) => string = remembered((state) => {
  const { record } = state;
  let text = `${record.id} ${epochOf(record.system)} ${record.active} ${state.isStopping} ${resizingTo(state)} ${state.unsaved === null}`;
  for (const [bucket, chain] of Object.entries(record.buckets))
    text += `, ${bucket} ${epochOf(chain)} ${completeSince(chain)}`;
  for (const [bucket, here] of state.running) text += `; ${bucket} ${here.boot} ${here.activeIn} ${here.merged}`;
  return `${text}: ${[...state.leaving].join()}`;
});
