/**
 * What this node knows of the others: who is connected, which bucket boots run where, which members vote, and whose
 * state is gone. Only what a node said of itself on the present connection counts; a node that is not connected is
 * known for nothing.
 */
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { quorumSize, sameIncarnation } from '../paxos/quorum.ts';
import { sourcesOf } from '../paxos/transfer.ts';
import { hasMember, hasRecord, memberNamed } from './config.ts';
import { cannotWrite, describeSelf, isGuest, saidOf, type BucketHello, type Hello } from './messages/hello.ts';
import { chainOf, completeSince, idleBoot, newestOf, systemMember } from './record/record.ts';
import { remembered } from './remembered.ts';
import type { ClusterState } from './state.ts';

/** The Hello of a node that is connected and fits, or null. */
export function helloOf(state: ClusterState, name: NodeName): Hello | null {
  const peer = state.peers.get(name);
  return peer === undefined || peer.refusal !== null ? null : peer.hello;
}

/** The Hello of this node as it stands. */
export const ownHello: (state: ClusterState) => Hello = remembered((state) => {
  const known = [...state.peers.values()].filter((p) => p.hello !== null).map((p) => p.name);
  return describeSelf(state.record, state.settings, { ...state, resizing: resizingTo(state) }, known);
});

/** How many seats this node was asked to make of them, if it is at that, and not at a replacement before it. */
export function resizingTo({ requests }: ClusterState): number | null {
  const first = requests.find(({ request, wasSeated }) => request.kind !== 'leave' && wasSeated !== true)?.request;
  return first?.kind === 'resize' ? first.clusterSize : null;
}

/** Every connected node that fits, without this one. */
export function connectedHellos(state: ClusterState): readonly Hello[] {
  const hellos: Hello[] = [];
  for (const { hello, refusal } of state.peers.values()) if (hello !== null && refusal === null) hellos.push(hello);
  return hellos;
}

/** Members of the cluster's configuration that are here or connected, with the record that is listed. */
export function reachableMembers(state: ClusterState, config: Config): readonly NodeName[] {
  return config.members
    .filter((m) => (m.name === state.record.name ? m.id === state.record.id : helloOf(state, m.name)?.id === m.id))
    .map((m) => m.name);
}

/** Founders without a configuration that are here or connected. */
export function reachableFounders(state: ClusterState): readonly NodeName[] {
  const { founders } = state.settings;
  return founders.filter((name) => name === state.record.name || helloOf(state, name)?.cluster === null);
}

/**
 * Nodes that are here or connected, stay, can write and have no seat, as the members that they would be. One that lost
 * its seat is none until it has taken another id: the old one is about to be given up, and nobody would answer.
 */
export function newcomers(state: ClusterState, config: Config): readonly Incarnation[] {
  const { configs } = state.record.system;
  const here = [
    systemMember(state.record),
    ...connectedHellos(state)
      .filter((h) => !isGuest(h) && !h.stopping && !cannotWrite(h))
      .map((h) => ({ name: h.name, id: h.id, boot: 0 })),
  ];
  const isNew = (m: Incarnation): boolean =>
    memberNamed(config, m.name) === undefined && !configs.some((c) => hasMember(c, m));
  return here.filter(isNew).sort(byName);
}

/**
 * Those of them that may get the seat of a member that stops or is gone: none while somebody makes the cluster smaller
 * by all such seats, and those who stay can agree on that.
 */
export function successors(state: ClusterState, own: Config): readonly Incarnation[] {
  const sizes = [resizingTo(state), ...connectedHellos(state).map(({ resizing }) => resizing)];
  const size = Math.min(...sizes.map((one) => one ?? Infinity));
  const stops = (name: NodeName): boolean =>
    name === state.record.name ? state.isStopping : helloOf(state, name)?.stopping === true;
  const staying = reachableMembers(state, own).filter((name) => !stops(name));
  return staying.length >= Math.max(size, quorumSize(own.seats)) && size < own.seats ? [] : newcomers(state, own);
}

/**
 * Is there somebody for the seat of a node that stops: a node without a seat in the cluster, or one that has just got
 * it there and not yet in the bucket? Then the seat changes hands in one step, while the one that stops still serves.
 */
export function hasHeir(state: ClusterState, own: Config, newest: Config): boolean {
  const isComing = ({ name, id }: Incarnation): boolean => {
    const hello = helloOf(state, name);
    return memberNamed(newest, name) === undefined && hello?.id === id && canTakeOver(hello);
  };
  return successors(state, own).length > 0 || own.members.some(isComing);
}

/** Not one that stops too, or cannot save the record by which a seat is taken. */
export function canTakeOver(hello: Hello | null): boolean {
  return hello !== null && !hello.stopping && hello.unsaved !== true;
}

/**
 * Has a quorum of the cluster's configuration merged, as far as it is here or connected? Then everybody else can merge
 * from it.
 */
export function hasMergedQuorum(state: ClusterState, own: Config): boolean {
  const hellos = [ownHello(state), ...connectedHellos(state)];
  return hellos.filter((hello) => isMergedInto(own, hello)).length >= quorumSize(own.seats);
}

/** Did the node say that it is a member of that very configuration, and votes on buckets? */
export function isMergedInto(own: Config, { name, id, active, epoch }: Hello): boolean {
  return active && epoch === own.epoch && memberNamed(own, name)?.id === id;
}

/**
 * Bucket boots on connected members of the cluster where the bucket runs and stays, this node's among them, in order of
 * names.
 */
export function bucketRunners(state: ClusterState, own: Config, bucket: string): readonly Incarnation[] {
  return runnersAmong(state, own.members, bucket);
}

/** Those, and nodes that still hold values of the bucket though they have lost their seats in the cluster. */
export function salvagers(state: ClusterState, own: Config, bucket: string): readonly Incarnation[] {
  const holders = formerMembers(state, bucket).filter((member) => !isGone(state, own, bucket, member));
  return runnersAmong(state, new Map([...holders, ...own.members].map((m) => [m.name, m])).values(), bucket);
}

function runnersAmong(state: ClusterState, nodes: Iterable<Incarnation>, bucket: string): readonly Incarnation[] {
  const here = state.running.get(bucket);
  if (here === undefined) return [];
  const runners: Incarnation[] = [];
  for (const { name, id } of nodes) {
    if (name === state.record.name) {
      if (id === state.record.id && !isLeaving(state, bucket)) runners.push({ name, id, boot: here.boot });
      continue;
    }
    const there = bucketThere(state, bucket, { name, id });
    if (there?.running === true && !there.leaving) runners.push({ name, id, boot: there.boot });
  }
  return runners.sort(byName);
}

/** This node's boot of the bucket, or null while it does not run here. */
export function ownBoot(state: ClusterState, bucket: string): Incarnation | null {
  const here = state.running.get(bucket);
  return here === undefined ? null : { name: state.record.name, id: state.record.id, boot: here.boot };
}

/** Are the values of the bucket on disks? Then a member that stops keeps its seat, and comes back with them. */
export function isKept(state: ClusterState, bucket: string): boolean {
  return state.running.get(bucket)?.isKept === true;
}

/** The bucket, or all of this node, is about to stop. */
export function isLeaving(state: ClusterState, bucket: string): boolean {
  return state.isStopping || state.leaving.has(bucket);
}

/** Members of a bucket's configuration that are here or connected: the very boots that it lists. */
export function presentMembers(state: ClusterState, bucket: string, config: Config): readonly Incarnation[] {
  const me = ownBoot(state, bucket);
  return config.members.filter((m) => {
    if (m.name === state.record.name) return me !== null && sameIncarnation(m, me);
    const there = bucketThere(state, bucket, m);
    return there?.running === true && there.boot === m.boot;
  });
}

/** Other members of a bucket's configuration that are not connected, restarted, or about to end. */
export function awayMembers(state: ClusterState, bucket: string, config: Config): readonly Incarnation[] {
  const present = presentMembers(state, bucket, config);
  const isAway = (m: Incarnation): boolean => !present.includes(m) || helloOf(state, m.name)?.stopping === true;
  return config.members.filter((m) => m.name !== state.record.name && isAway(m));
}

/** Those of them that vote in that very configuration. */
export function votingMembers(state: ClusterState, bucket: string, config: Config): readonly Incarnation[] {
  return presentMembers(state, bucket, config).filter((m) => {
    if (m.name === state.record.name) return state.running.get(bucket)?.activeIn === config.epoch;
    const there = bucketThere(state, bucket, m);
    return there?.active === true && there.epoch === config.epoch;
  });
}

/** Is the newest configuration of the bucket known to be complete: a quorum was seen to do without former members? */
export function isComplete(state: ClusterState, bucket: string): boolean {
  const chain = chainOf(state.record, bucket);
  return newestOf(chain)?.epoch === completeSince(chain);
}

/**
 * Does nobody need any more what those hold who lost their seats for the newest configuration? All of its members have
 * merged, other than those that never will.
 */
export function hasBucketMerged(state: ClusterState, own: Config, bucket: string, newest: Config): boolean {
  if (isComplete(state, bucket)) return true;
  const voting = votingMembers(state, bucket, newest);
  const present = presentMembers(state, bucket, newest);
  const isOver = (m: Incarnation): boolean =>
    voting.includes(m) || isGone(state, own, bucket, m) || !(hasRecord(own, m) || present.includes(m));
  return voting.length >= newest.mergeSize && newest.members.every(isOver);
}

/** Does the quorum of the configuration vote now? */
export function hasVotingQuorum(state: ClusterState, bucket: string, config: Config): boolean {
  return votingMembers(state, bucket, config).length >= quorumSize(config.seats);
}

/**
 * Has a new member still to merge, and may need the former ones for that? It will where there is a quorum only with
 * members that stop. Elsewhere after a single loss: so who gave it the seat, and is there, keeps what it holds.
 */
export function hangsOnJoiner(state: ClusterState, bucket: string, config: Config): boolean {
  const voting = votingMembers(state, bucket, config);
  const stays = (m: Incarnation): boolean =>
    m.name === state.record.name
      ? !isLeaving(state, bucket)
      : (bucketThere(state, bucket, m)?.leaving ?? state.peers.get(m.name)?.hasLeft) !== true;
  const isJoiner = (m: Incarnation): boolean => !voting.includes(m) && !hasMember(config.prev ?? config, m) && stays(m);
  if (voting.filter(stays).length < quorumSize(config.seats)) return config.members.some(isJoiner);
  if (config.prev === null || config.forced === true) return false;
  // one that is away, or cannot write, must not hold up the step that replaces it
  const getsOn = (m: Incarnation): boolean => isJoiner(m) && saidBy(state, bucket, m)?.unwritable !== true;
  const isFormer = (m: Incarnation): boolean => !hasMember(config, m) && stays(m);
  const [former, joiner] = [config.prev.members.find(isFormer), config.members.find(getsOn)];
  if (former === undefined || joiner === undefined || former.name === joiner.name) return false;
  // whether they reach each other only those two know
  if (![former.name, joiner.name].includes(state.record.name)) return true;
  return (
    presentMembers(state, bucket, config.prev).includes(former) &&
    presentMembers(state, bucket, config).includes(joiner)
  );
}

/** A boot that had a seat and has none any more; it never gets one again. */
export function isRemoved(state: ClusterState, bucket: string, boot: Incarnation): boolean {
  const { configs } = chainOf(state.record, bucket);
  const newest = configs.at(-1);
  if (newest === undefined || hasMember(newest, boot)) return false;
  return configs.some((c) => hasMember(c, boot) || (c.prev !== null && hasMember(c.prev, boot)));
}

/**
 * True when every name of the bucket's configurations, back to the newest complete one, has answered for itself from a
 * newer boot: then nobody has any state of them, and only then a fresh start loses nothing more.
 */
export function everyStateIsGone(state: ClusterState, own: Config, bucket: string): boolean {
  return formerMembers(state, bucket).every((member) => isGone(state, own, bucket, member));
}

/**
 * True when too few members of the newest configuration have their memory to tell the others what was decided, and
 * nobody can come any more who knows it: all that may hold something are here.
 */
export function isHalfForgotten(state: ClusterState, own: Config, bucket: string, newest: Config): boolean {
  // one that has still to merge, and never can, has no memory of this configuration either
  const isStuck = (member: Incarnation): boolean =>
    isFetching(state, bucket, member) && !hasSources(state, own, bucket, newest);
  const kept = newest.members.filter((member) => !isGone(state, own, bucket, member) && !isStuck(member));
  if (kept.length >= newest.mergeSize) return false;
  const here = salvagers(state, own, bucket).map(({ name }) => name);
  return stateHolders(state, own, bucket).every((name) => here.includes(name));
}

/** Does it say that it has not got yet what it has to merge? */
function isFetching(state: ClusterState, bucket: string, member: Incarnation): boolean {
  const said = saidBy(state, bucket, member);
  return said !== undefined && said.running && said.merged < 100 && said.unwritable !== true;
}

/** May enough be left of those from which the members of that configuration merge? */
function hasSources(state: ClusterState, own: Config, bucket: string, config: Config): boolean {
  if (config.prev === null || config.fresh === true) return true;
  return possibleSources(state, own, bucket, config).length >= sourcesOf(config).need;
}

function possibleSources(state: ClusterState, own: Config, bucket: string, config: Config): readonly Incarnation[] {
  const mayServe = (m: Incarnation): boolean =>
    !isGone(state, own, bucket, m) && (presentBoot(state, bucket, m.name)?.id ?? m.id) === m.id;
  return sourcesOf(config).from.members.filter(mayServe);
}

/** Those of them that are not here, while the others are too few for somebody who merges; some may have no seat. */
export function awaitedSources(state: ClusterState, own: Config, bucket: string, config: Config): readonly NodeName[] {
  if (config.prev === null || config.fresh === true || !config.members.some((m) => isFetching(state, bucket, m)))
    return [];
  const possible = possibleSources(state, own, bucket, config).map(({ name }) => name);
  const away = possible.filter((name) => presentBoot(state, bucket, name) === null);
  const { need } = sourcesOf(config);
  return possible.length >= need && possible.length - away.length < need ? away : [];
}

/** Members that hold state of the bucket's present chain, or may: they have not answered from a newer boot. */
export function stateHolders(state: ClusterState, own: Config, bucket: string): readonly NodeName[] {
  const holders = formerMembers(state, bucket).filter((member) => !isGone(state, own, bucket, member));
  return [...new Set(holders.map(({ name }) => name))].sort();
}

/**
 * Who a bucket goes on with after a reset by force. Also one that was named in it and is still here with the values,
 * though it stops, or has handed its seat on since.
 */
export function survivors(state: ClusterState, own: Config, bucket: string): readonly Incarnation[] {
  const runners = bucketRunners(state, own, bucket);
  const reset = state.record.system.configs.findLast(({ forced }) => forced);
  const newest = chainOf(state.record, bucket).configs.at(-1);
  if (reset === undefined || newest === undefined) return runners;
  const named = presentMembers(state, bucket, newest).filter((m) => hasRecord(reset, m));
  return [...named.filter((m) => !runners.some(({ name }) => name === m.name)), ...runners];
}

/** Holders that have a seat in the cluster, as after a reset by force, and do not run the bucket yet. */
export function idleSurvivors(state: ClusterState, own: Config, bucket: string): readonly NodeName[] {
  const running = survivors(state, own, bucket).map(({ name }) => name);
  return stateHolders(state, own, bucket).filter((name) => memberNamed(own, name) && !running.includes(name));
}

/** Connected nodes that are known to have a bucket's values: they vote, or did when all last had merged. */
export function knownHolders(state: ClusterState, bucket: string): readonly NodeName[] {
  const chain = chainOf(state.record, bucket);
  const [complete, newest] = [chain.configs.find(({ epoch }) => epoch >= completeSince(chain)), chain.configs.at(-1)];
  if (complete === undefined || newest === undefined) return [];
  // also on a disk, where the bucket does not run
  const isThere = (member: Incarnation): boolean => {
    const now = presentBoot(state, bucket, member.name);
    return now?.id === member.id && now.boot === member.boot;
  };
  const holders = [...complete.members.filter(isThere), ...votingMembers(state, bucket, newest)];
  return [...new Set(holders.map(({ name }) => name))].sort();
}

/**
 * Null: what this node keeps of a bucket that does not run here can be given up, as enough others vote to merge from.
 * Otherwise the members that are not seen to.
 */
export function lackingWithoutThis(state: ClusterState, bucket: string): readonly NodeName[] | null {
  const { record } = state;
  const newest = chainOf(record, bucket).configs.at(-1);
  const isThis = ({ id, boot }: Incarnation): boolean => id === record.id && boot === idleBoot(record, bucket);
  if (newest === undefined || !formerMembers(state, bucket).some(isThis)) return null;
  const others = newest.members.filter(({ name }) => name !== record.name);
  const voting = votingMembers(state, bucket, newest);
  const lacking = others.filter((member) => !voting.includes(member));
  return others.length - lacking.length >= newest.mergeSize ? null : lacking.map(({ name }) => name);
}

/** Of all configurations back to the newest complete one. */
function formerMembers(state: ClusterState, bucket: string): readonly Incarnation[] {
  const chain = chainOf(state.record, bucket);
  const since = completeSince(chain);
  const members: Incarnation[] = [];
  for (const config of chain.configs) if (config.epoch >= since) members.push(...config.members);
  return members;
}

/** Has the member's node answered from a newer boot? Then the state of this one is lost. */
export function isGone(state: ClusterState, own: Config, bucket: string, member: Incarnation): boolean {
  const now = presentBoot(state, bucket, member.name);
  if (now === null) return false;
  if (now.id === member.id) return now.boot > member.boot;
  return own.members.some((m) => m.id === now.id) && !own.members.some((m) => m.id === member.id);
}

/**
 * The bucket boot with which a node answers now, the next unused one while the bucket does not run there; null: it does
 * not answer.
 */
function presentBoot(state: ClusterState, bucket: string, name: NodeName): { id: string; boot: number } | null {
  if (name === state.record.name) {
    if (state.unannounced.has(bucket)) return null;
    return { id: state.record.id, boot: state.running.get(bucket)?.boot ?? idleBoot(state.record, bucket) };
  }
  const hello = helloOf(state, name);
  const there = hello === null ? undefined : saidOf(hello, bucket);
  return hello === null || there === undefined ? null : { id: hello.id, boot: there.boot };
}

/** What a node says of the bucket, if it is the record of that member. */
export function bucketThere(
  state: ClusterState,
  bucket: string,
  { name, id }: { readonly name: NodeName; readonly id: string },
): BucketHello | undefined {
  const hello = helloOf(state, name);
  return hello?.id === id ? saidOf(hello, bucket) : undefined;
}

/** The same, also of this node. */
function saidBy(state: ClusterState, bucket: string, member: Incarnation): BucketHello | undefined {
  return member.name === state.record.name ? saidOf(ownHello(state), bucket) : bucketThere(state, bucket, member);
}

function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : 1;
}
