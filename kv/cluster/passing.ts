/**
 * Seats of the cluster that are on their way while nodes stop. A seat that arrives at a node that has gone, or whose
 * former holder has gone before the next one has merged from it, is lost; and with it may be the quorum.
 */
import type { Config } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import { hasRecord } from './config.ts';
import { hasMergedQuorum, helloOf, reachableMembers } from './evidence.ts';
import { isGuest, type Hello } from './messages/hello.ts';
import { CLUSTER_CHAIN, isRetired, newestOf } from './record/record.ts';
import type { ClusterState, Peer } from './state.ts';

/** A member that stands still stays connected for some seconds. */
const ANSWER_MS = 2000;

/**
 * What a node without a seat is told that has said that it stops. No step that seats it is begun from then on; one that
 * was voted for before may still be decided.
 */
export function seatFor(state: ClusterState, { hello }: Peer): Hello['yourSeat'] {
  const own = newestOf(state.record.system);
  if (own === null || hello?.stopping !== true || hasRecord(own, hello)) return undefined;
  const begun = [state.record.system.vote.config, state.rounds.get(CLUSTER_CHAIN)?.value ?? null];
  return begun.some((config) => config !== null && hasRecord(config, hello)) ? 'coming' : 'none';
}

/** This node has been stopping for so long, and has no seat: may it still get one, or does its successor need it? */
export function isSeatPassing(state: ClusterState, own: Config | null, stoppingMs: number): boolean {
  const { record } = state;
  if (own === null || !state.isStopping || hasRecord(own, record) || isGuest(state.settings)) return false;
  const members = reachableMembers(state, own).flatMap((name) => helloOf(state, name) ?? []);
  if (state.unsaved !== null || members.filter(({ unsaved }) => unsaved !== true).length < quorumSize(own.seats))
    return false;
  if (isRetired(record)) return own.prev !== null && hasRecord(own.prev, record) && !hasMergedQuorum(state, own);
  return members.some(({ yourSeat }) => yourSeat === 'coming' || (yourSeat === undefined && stoppingMs < ANSWER_MS));
}
