/**
 * Members that do not vote yet: who they are, how far they are, and what must not be lost until they do. A store that
 * is short of a member by this looks well from outside, and stops with the next one that goes.
 */
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { quorumSize, sameIncarnation } from '../paxos/quorum.ts';
import { obstaclesText } from './absent.ts';
import { hasMember } from './config.ts';
import { awaitedSources, bucketRunners, bucketThere, helloOf, presentMembers, votingMembers } from './evidence.ts';
import { troubleOf } from './messages/hello.ts';
import { list } from './list-names.ts';
import { chainOf, newestOf } from './record/record.ts';
import type { ClusterState } from './state.ts';

/** A node that runs a bucket and does not vote in it yet. */
export interface Merging {
  readonly name: NodeName;
  /** How much of what it has to take over it has, in percent. */
  readonly merged: number;
  /** Its disk keeps it from voting: no waiting helps. */
  readonly unwritable?: true;
}

/** Connected members of the cluster that run the bucket and do not vote in it yet: there is a seat for each of them. */
export function mergingMembers(state: ClusterState, own: Config, bucket: string): readonly Merging[] {
  const newest = newestOf(chainOf(state.record, bucket));
  if (newest === null) return [];
  const voting = votingMembers(state, bucket, newest);
  const merging = bucketRunners(state, own, bucket).filter((member) => !voting.some((m) => sameIncarnation(m, member)));
  return merging.map((member) => {
    const one = progressOf(state, bucket, member);
    return isUnwritable(state, own, bucket, member.name) ? { ...one, unwritable: true } : one;
  });
}

/**
 * The same, for words. Another one that cannot save its boot record can finish a merge, and no more: a seat and a new
 * boot each take a save. In the status it goes on merging, which halts a deploy that would lose its quorum.
 */
function toldMembers(state: ClusterState, own: Config, bucket: string, newest: Config): readonly Merging[] {
  const isUnderWay = ({ name, merged }: Merging): boolean =>
    merged < 100 && presentMembers(state, bucket, newest).some((member) => member.name === name);
  return mergingMembers(state, own, bucket).map((one) =>
    helloOf(state, one.name)?.unsaved === true && !isUnderWay(one) ? { ...one, unwritable: true } : one,
  );
}

function progressOf(state: ClusterState, bucket: string, member: Incarnation): Merging {
  const here = member.name === state.record.name ? state.running.get(bucket) : undefined;
  const merged = (here ?? bucketThere(state, bucket, member))?.merged;
  return { name: member.name, merged: merged ?? 0 };
}

/** For as long as that lasts it is as good as down: no waiting makes it vote. */
function isUnwritable(state: ClusterState, own: Config, bucket: string, name: NodeName): boolean {
  if (name === state.record.name) return troubleOf(state.running.get(bucket)) !== null;
  const member = own.members.find((m) => m.name === name);
  return member !== undefined && bucketThere(state, bucket, member)?.unwritable === true;
}

/** What its disk keeps from voting is not merging. */
function whyNotVoting(state: ClusterState, bucket: string, members: readonly Merging[]): string {
  const { name: me } = state.record;
  const trouble = troubleOf(state.running.get(bucket));
  const unwritable = members.filter((one) => one.name !== me && one.unwritable === true).map(({ name }) => name);
  const merging = members.filter(({ name }) => !unwritable.includes(name) && (name !== me || trouble === null));
  const reasons: string[] = [];
  if (trouble !== null) reasons.push(`${me} does not vote, it ${trouble}`);
  if (unwritable.length > 0)
    reasons.push(`${list(unwritable)} cannot write to the disk there, which the log there explains`);
  if (merging.length > 0) {
    const who = list(merging.map(({ name, merged }) => `${name} (${merged} %)`));
    reasons.push(`${who} ${merging.length === 1 ? 'merges' : 'merge'} what the others hold before voting`);
  }
  return reasons.join('; ');
}

/** It had its seat before, and has nothing to merge: it only has not said yet that it knows the configuration. */
function keepsVoting(state: ClusterState, bucket: string, newest: Config, name: NodeName): boolean {
  const member = presentMembers(state, bucket, newest).find((m) => m.name === name);
  if (member === undefined || newest.mergeAll || newest.prev === null || !hasMember(newest.prev, member)) return false;
  if (name === state.record.name) return troubleOf(state.running.get(bucket)) === null;
  return bucketThere(state, bucket, member)?.unwritable !== true;
}

/** One that merges is asked for its Hello twice a second: whom it talks to is known, unless it has gone silent. */
function apartText(state: ClusterState, merging: readonly Merging[], voting: readonly NodeName[]): string {
  const names = merging.map(({ name }) => name);
  const apart = names.flatMap((name, i) => {
    const knows = helloOf(state, name)?.knows;
    const others = new Set([...voting, ...names.slice(i + 1)]);
    const far = [...others].filter((one) => ![name, state.record.name].includes(one) && knows?.includes(one) === false);
    return far.length === 0 ? [] : `${name} was not connected to ${list(far)}`;
  });
  return apart.length === 0
    ? ''
    : `; when last heard of, ${apart.join(', ')}: if that lasts, see what keeps them apart`;
}

/** Nobody else holds anything. */
function isOnly({ members, prev }: Config, name: NodeName): boolean {
  return [...members, ...(prev?.members ?? [])].every((member) => member.name === name);
}

/** Who does not vote yet, how far it is, and what must not happen meanwhile. Null when all vote. */
export function explainMerging(state: ClusterState, own: Config, bucket: string): string | null {
  const newest = newestOf(chainOf(state.record, bucket));
  if (newest === null) return null;
  const all = toldMembers(state, own, bucket, newest);
  if (all.length === 0) return null;
  const isAboutToVote = ({ name, merged }: Merging): boolean =>
    merged === 100 &&
    keepsVoting(state, bucket, newest, name) &&
    !all.some((one) => one.name === name && one.unwritable === true);
  const merging = all.filter((one) => !isAboutToVote(one));
  const active = votingMembers(state, bucket, newest);
  // also those that stop, and have not handed over yet
  const voting = presentMembers(state, bucket, newest)
    .filter((m) => active.includes(m) || isAboutToVote(progressOf(state, bucket, m)))
    .map((m) => m.name);
  if (merging.length === 0) return `bucket ${bucket}: its members are about to hear of its new configuration`;
  if (merging.every(({ name, unwritable }) => unwritable !== true && isOnly(newest, name)))
    return `bucket ${bucket} is about to answer`;
  const awaited = awaitedSources(state, own, bucket, newest);
  const remedy = `start what is down, and see what keeps apart what runs${obstaclesText(state, awaited)}`;
  const advice = awaited.length === 0 ? '' : `, and for that ${list(awaited)} may be needed: ${remedy}`;
  const what = `bucket ${bucket}: ${whyNotVoting(state, bucket, merging)}${advice}${apartText(state, merging, voting)}`;
  const spare = voting.length - quorumSize(newest.seats);
  if (spare < 0) return `${what}; until then nothing is answered`;
  if (voting.length === 1) return `${what}; until then ${list(voting)} must not be lost`;
  return `${what}; until then ${spare === 0 ? 'none' : `no more than ${spare}`} of ${list(voting)} may be lost`;
}
