/** What the cluster and its buckets wait for, in words for a person: names, and what would help. */
import { hostOf, isLoopback } from '../../../runtime/internal.ts';
import type { Config, NodeName } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { hasMember, hasRecord, memberNamed, resetsOf, vacantSeats } from '../config.ts';
import {
  awaitedSources,
  bucketRunners,
  idleSurvivors,
  connectedHellos,
  everyStateIsGone,
  helloOf,
  isGone,
  isRemoved,
  newcomers,
  ownBoot,
  presentMembers,
  reachableFounders,
  reachableMembers,
  salvagers,
  stateHolders,
  votingMembers,
} from '../evidence.ts';
import { counted, list } from '../list-names.ts';
import { explainMerging } from '../merging.ts';
import { countFounding, hasSeatFor, keptSeats, mayHearOfCluster } from '../plan.ts';
import { isFounder, howToForget } from '../messages/hello.ts';
import { bucketsThatList, chainOf, isRetired, newestOf } from '../record/record.ts';
import { remembered, rememberedByBucket } from '../remembered.ts';
import { explainRequest } from '../requests.ts';
import type { ClusterState } from '../state.ts';
import {
  aloneText,
  explainAbsent,
  explainIdle,
  explainNoQuorum,
  isBlank,
  keepRunningText,
  obstaclesText,
  startText,
  toStart,
  UNLESS_READING,
} from '../absent.ts';

export interface ClusterCounts {
  readonly hasQuorum: boolean;
  /** Members of the configuration that are connected, this node included; before there is one, founders. */
  readonly connected: number;
  readonly clusterSize: number;
}

export function countCluster(state: ClusterState): ClusterCounts {
  const own = newestOf(state.record.system);
  const clusterSize = own?.seats ?? state.settings.clusterSize;
  if (own === null) {
    const connected = Math.min(Math.max(1, reachableFounders(state).length), clusterSize);
    return { hasQuorum: false, connected, clusterSize };
  }
  const connected = reachableMembers(state, own).length;
  return { hasQuorum: connected >= quorumSize(clusterSize), connected, clusterSize };
}

/** What the cluster waits for on this node; null when nothing is missing. */
export const explainCluster: (state: ClusterState) => string | null = remembered((state) => {
  const own = newestOf(state.record.system);
  const refused = [...state.peers.values()].map(({ refusal }) => refusal).filter((text) => text !== null);
  const also = refused.length === 0 ? '' : `; refused: ${refused.join('; ')}`;
  if (own === null) return explainFounding(state) + aloneText(state) + also;
  if (state.unsaved !== null && connectedHellos(state).some(({ epoch }) => epoch > own.epoch))
    return `who is a member has changed: ${state.record.name} learns how, and takes a seat that it was given, when it can save again${also}`;
  const connected = reachableMembers(state, own);
  if (connected.length < quorumSize(own.seats)) return explainNoQuorum(state, own, connected) + aloneText(state) + also;
  const open = state.requests.find(({ request }) => request.kind !== 'leave');
  const waits = open === undefined ? explainSeat(state, own) : explainRequest(state, open);
  return [waits, ...refused].filter((text) => text !== null).join('; ') || null;
});

/** Other members, or founders, whose disks may be why no seat is taken, or will be. */
export function explainUnsaved(state: ClusterState): string | null {
  const voters = newestOf(state.record.system)?.members.map(({ name }) => name) ?? state.settings.founders;
  const names = voters.filter((name) => helloOf(state, name)?.unsaved === true);
  if (names.length === 0) return null;
  return `${list(names)} cannot write to the data directory, and so cannot vote on who is a member: see the log there`;
}

function explainSeat(state: ClusterState, own: Config): string | null {
  const { record } = state;
  const { name } = record;
  if (hasRecord(own, record)) {
    return record.active ? explainOtherSeats(state, own) : `${name} took a seat and merges what was decided before`;
  }
  const listed = memberNamed(own, name);
  if (listed !== undefined) return `${name} lost its boot record and is about to take its seat again`;
  if (vacantSeats(own) === 0) {
    const seats = own.seats === 1 ? 'the only seat is' : `all ${own.seats} seats are`;
    const { clusterSize, takesAnySize } = state.settings;
    const size = Math.max(own.seats + 1, takesAnySize === true ? 0 : clusterSize);
    // a new seat goes to any client, and this one may not know the others
    const ways = `quorate resize ${size} makes room for a client, quorate replace <member> ${name} for this one`;
    return `${name} is a client: ${seats} taken by ${list(own.members.map((m) => m.name))}; ${ways}${missedText(state, own)}`;
  }
  if (!hasSeatFor(state, own, name)) {
    const kept = keptSeats(state);
    const away = kept.find((founder) => helloOf(state, founder) === null);
    const why =
      away === undefined
        ? `a seat is kept for each founder, and ${seatlessText(kept, own)}`
        : keptText(state, away, name);
    return `${name} is a client: ${why}${missedText(state, own)}`;
  }
  const buckets = isRetired(record) ? bucketsThatList(record) : [];
  if (buckets.length === 0) return `${name} is about to take a seat`;
  return (
    `${name} gave up its seat; it can take one again when bucket ${list(buckets)} has followed, which lists it as a member: ` +
    `a quorum of nodes has to run that, or, where nobody will again, reset the record of ${name} (${howToForget(state.settings)})`
  );
}

/** A client cannot tell whether the members miss them too, and are about to give it a seat. */
function missedText(state: ClusterState, own: Config): string {
  const here = reachableMembers(state, own);
  const missed = own.members.map(({ name }) => name).filter((name) => !here.includes(name));
  const [blank, far] = [missed.filter((name) => isBlank(state, name)), missed.filter((name) => !isBlank(state, name))];
  const unreached = `; it does not reach ${list(far)}: if it is not ready yet, it waits for that, or for the seat`;
  return (far.length === 0 ? '' : unreached) + (blank.length === 0 ? '' : `; ${seatlessText(blank, own)}`);
}

/** With a node beside it that has no seat the cluster looks whole, and is a member short. */
export function explainOtherSeats(state: ClusterState, own: Config): string | null {
  const blank = own.members.filter(({ name }) => isBlank(state, name));
  const names = [...newcomers(state, own).filter(({ name }) => hasSeatFor(state, own, name)), ...blank]
    .map(({ name }) => name)
    .filter((name) => name !== state.record.name && helloOf(state, name)?.unsaved !== true);
  return names.length === 0 ? explainKeptSeat(state, own) : seatlessText(names, own);
}

function seatlessText(names: readonly NodeName[], own: Config): string {
  const who =
    names.length === 1
      ? 'runs and has yet to take its seat, for which it has'
      : 'run and have yet to take a seat, for which each has';
  return `${list(names)} ${who} to reach ${counted(quorumSize(own.seats), 'member', 'members')}: if that lasts, the log there says why`;
}

function explainKeptSeat(state: ClusterState, own: Config): string | null {
  if (vacantSeats(own) === 0) return null;
  const kept = keptSeats(state).filter((name) => helloOf(state, name) === null);
  const [[founder], [client]] = [kept, newcomers(state, own)];
  if (founder === undefined || client === undefined || kept.length < vacantSeats(own)) return null;
  if (keptSeats(state).includes(client.name)) return null;
  return keptText(state, founder, client.name);
}

function keptText(state: ClusterState, founder: NodeName, client: NodeName): string {
  const remedy = explainAbsent(state, founder, 'start it (if it runs, see what keeps it from this node)');
  return `a seat is kept for the founder ${founder}, which has never joined: ${remedy}, or quorate replace ${founder} ${client}`;
}

function explainFounding(state: ClusterState): string {
  const { founders, clusterSize } = state.settings;
  const { name } = state.record;
  const here = reachableFounders(state);
  if (!founders.includes(name) || !state.mayFound) {
    const joined = state.join.filter((other) => other !== name);
    const known = joined.length > 0 ? joined : founders.filter((other) => other !== name);
    const there = known.filter((other) => state.peers.get(other)?.hello != null);
    if (there.some((other) => state.peers.get(other)?.refusal != null))
      return `${name} waits for a cluster that it fits`;
    if (there.length > 0)
      return `${name} waits for a cluster: it is connected to ${list(there)}, where none is founded yet${foundersText(state)}`;
    if (joined.length === 0 && state.lookupFailure !== null) return `${name} waits for a node of the cluster`;
    if (known.length === 0)
      return `${name} waits for a node of the cluster, and knows none${foundersText(state)}, with bootstrap: 'new'`;
    const hint = joined.length > 0 || founders.includes(name) ? '' : namesText(name, founders);
    return `${name} waits for a node of the cluster: it is connected to none of ${list(known)} yet${obstaclesText(state, known)}${hint}`;
  }
  const { count, needed } = countFounding(state);
  if (founders.length > 1 && founders.length < needed)
    return (
      `no cluster is known yet, and ${list(founders)} cannot found one of ${clusterSize}: ` +
      `unless there is one that has grown since, give one designated founder, or at least ${needed}`
    );
  const there = `no cluster yet: ${here.length} of ${founders.length} initial members are connected`;
  const unless = mayHearOfCluster(state) ? ', unless one that runs already is heard of within three seconds' : '';
  // no Hello tells that of a node
  const joiners =
    here.length > 1 ? "; if that lasts, see the logs of the others: one with bootstrap: 'join' gives no vote" : '';
  if (count >= needed) return `${there}, and ${explainUnsaved(state) ?? `about to found it${unless}${joiners}`}`;
  const missing = founders.filter((founder) => !here.includes(founder));
  if (missing.length === 0) return `${there}, ${needed} nodes are needed; start others that name this founder`;
  // as when they were made from this node's own name, for want of a list
  const isGuess = !isLoopback(hostOf(name)) && founders.every((one) => hostOf(one) === hostOf(name));
  const advice = isGuess
    ? startText(state, missing) + namesText(name, founders)
    : startText(state, missing, OTHER_EPMD);
  return `${there}, ${needed} are needed${advice}`;
}

const OTHER_EPMD = ' (if that is done, see that the names are right, and that all have the same port for EPMD)';
const OTHER_NAMES = '; if the nodes have other names, give all of them those as founders';

/** The name of this node, or the list of founders: which of them is likely to be wrong. */
function namesText(name: NodeName, founders: readonly NodeName[]): string {
  if (['0.0.0.0', '::'].includes(hostOf(name)))
    return `; other hosts cannot dial ${hostOf(name)}: that is for listen, and a name has the address at which they reach the node`;
  if (!isLoopback(hostOf(name)) || founders.some((one) => isLoopback(hostOf(one)))) return OTHER_NAMES;
  return `; other hosts cannot dial a name on loopback: if this node is one of those, give it that name`;
}

/** As when nodes have new names at each deploy, and all have stopped. */
function foundersText(state: ClusterState): string {
  const { founders } = state.settings;
  if (founders.includes(state.record.name))
    return (
      "; it founds none, as it has bootstrap: 'join' or has lost a record in memory with its thread: " +
      'if the cluster is gone, start the founders again as at first'
    );
  const unaware = connectedHellos(state).find((hello) => founders.includes(hello.name) && !isFounder(hello));
  if (unaware !== undefined)
    return `; ${unaware.name} is a founder here, and not in its own list: give all nodes the same founders, each with its own name`;
  const gone = 'only if those and their cluster are gone for good, give all nodes one list of founders that run';
  return `; that is for its founders, ${list(founders)}: ${gone}`;
}

/** Each step of a bucket is decided by the members of the cluster. */
function aboutTo(state: ClusterState): string {
  return countCluster(state).hasQuorum ? 'is about to' : 'needs a quorum of the cluster to';
}

/** What a bucket waits for on this node; null when it works and all who have a seat vote. */
export const explainBucket: (state: ClusterState, bucket: string) => string | null = rememberedByBucket(
  (state, bucket) => {
    const own = newestOf(state.record.system);
    if (own === null) return explainCluster(state);
    const newest = newestOf(chainOf(state.record, bucket));
    if (newest === null) {
      const q = quorumSize(own.seats);
      if (bucketRunners(state, own, bucket).length >= q) return `bucket ${bucket} is about to be founded`;
      if (!countCluster(state).hasQuorum)
        return `bucket ${bucket} is not known here yet: whether it is founded this node learns with a quorum of the cluster`;
      const members = list(own.members.map(({ name }) => name));
      const needed = `${counted(q, 'node', 'nodes')} with a seat (${members}) ${q === 1 ? 'has' : 'have'}`;
      return `bucket ${bucket} is not founded: ${needed} to run it (a new one: see docs/deploy.md)`;
    }
    if (resetsOf(newest) < resetsOf(own)) return explainReset(state, own, bucket);
    return (
      explainQuorum(state, own, bucket, newest) ??
      explainSeatless(state, own, bucket, newest) ??
      explainMerging(state, own, bucket) ??
      explainIdle(state, own, bucket)
    );
  },
);

function explainReset(state: ClusterState, own: Config, bucket: string): string {
  const idle = idleSurvivors(state, own, bucket);
  if (idle.length === 0) return `bucket ${bucket} ${aboutTo(state)} go on with what the survivors hold`;
  const ways = 'start the bucket there, or, to lose them, stop that node and reset by force without it';
  return `bucket ${bucket} waits after the reset for ${list(idle)}, which may have its values: ${ways}`;
}

/** Are enough members here to tell what was decided to those that forgot it? */
function hasWhatWasDecided(state: ClusterState, own: Config, bucket: string, newest: Config): boolean {
  return (
    !newest.members.some((m) => isGone(state, own, bucket, m)) ||
    votingMembers(state, bucket, newest).length >= newest.mergeSize
  );
}

/** Members of a bucket that have left the cluster, if the others are too few for a quorum. */
function deserters(state: ClusterState, own: Config, bucket: string, newest: Config): readonly NodeName[] {
  const present = presentMembers(state, bucket, newest);
  const left = newest.members.filter((m) => !present.includes(m) && memberNamed(own, m.name) === undefined);
  return newest.members.length - left.length >= quorumSize(newest.seats) ? [] : left.map(({ name }) => name).sort();
}

/** Too few members that vote, or from which others could merge. */
function explainQuorum(state: ClusterState, own: Config, bucket: string, newest: Config): string | null {
  const q = quorumSize(newest.seats);
  const present = presentMembers(state, bucket, newest);
  const forgot = newest.members.filter((m) => isGone(state, own, bucket, m)).map((m) => m.name);
  const canMerge = hasWhatWasDecided(state, own, bucket, newest);
  if (present.length >= q && canMerge) return null;
  if (canMerge) {
    const missing = newest.members
      .filter((m) => !present.includes(m))
      .map((m) => m.name)
      .sort();
    const runners = [state.record.name, ...bucketRunners(state, own, bucket).map((m) => m.name)];
    const down = missing.filter((name) => !runners.includes(name));
    const without = down.filter((name) => reachableMembers(state, own).includes(name));
    const there = without.length === 0 ? '' : `; start the bucket on ${list(without)}${UNLESS_READING}`;
    const remedy =
      down.length > 0
        ? there +
          startText(
            state,
            down.filter((name) => !without.includes(name)),
          )
        : `; the seat of ${list(missing)} ${aboutTo(state)} be taken again`;
    const left = deserters(state, own, bucket, newest);
    const force =
      left.length === 0
        ? ''
        : `. ${list(left)} left the cluster without handing it over; if for good: go on without what was there (quorate force-reset)`;
    return `bucket ${bucket} has no quorum: ${present.length} of ${newest.seats}${remedy}${force}`;
  }
  if (everyStateIsGone(state, own, bucket)) {
    const also = bucket === state.settings.locks?.bucket ? ' and whoever had a lock must have stopped' : '';
    const why = newest.seats === 1 ? 'has one member, which was started again' : 'was lost by all its members';
    return `bucket ${bucket} ${why}: it begins anew, empty, when ${counted(q, 'seated node runs', 'seated nodes run')} it${also}`;
  }
  const holders = stateHolders(state, own, bucket);
  const absent = holders.filter((name) => !present.some((m) => m.name === name));
  const away = absent.length > 0 ? absent : awaitedSources(state, own, bucket, newest);
  const lost = `${list(forgot)} lost bucket ${bucket} (restarted, or was away for too long)`;
  if (away.length > 0) {
    const waits = `${lost}: it waits for ${list(away)}, which may hold values decided before the restart${keepRunningText(state, away)}`;
    const idle = toStart(state, away);
    if (idle.length === 0) return waits;
    const down = idle.filter((name) => !reachableMembers(state, own).includes(name));
    const start =
      down.length === 0
        ? `the bucket on ${list(idle)}${UNLESS_READING}`
        : `${list(down)} if not done yet${obstaclesText(state, down)}`;
    return `${waits}: start ${start}. Only if lost for good: go on without what was there (quorate force-reset)`;
  }
  // or there are enough of them, who have yet to merge from a larger configuration
  const needed = holders.length < newest.mergeSize ? `, ${newest.mergeSize} members are needed for that` : '';
  return (
    `${lost}, and ${list(holders)} alone cannot tell what was decided${needed}: ` +
    `it goes on with what is left there ${whenSalvaged(state, own, bucket, q)}`
  );
}

function whenSalvaged(state: ClusterState, own: Config, bucket: string, quorum: number): string {
  if (!countCluster(state).hasQuorum) return 'when the cluster has a quorum';
  const runners = salvagers(state, own, bucket).map(({ name }) => name);
  if (runners.length >= quorum) return 'in some seconds';
  const idle = own.members.flatMap(({ name }) => (runners.includes(name) ? [] : name)).sort();
  const remedy = idle.length === 0 ? '' : `; start the bucket on ${list(idle)}${UNLESS_READING}`;
  return `when ${quorum} members run it${remedy}`;
}

function explainSeatless(state: ClusterState, own: Config, bucket: string, newest: Config): string | null {
  const me = ownBoot(state, bucket);
  if (me === null || !hasRecord(own, state.record) || hasMember(newest, me)) return null;
  if (isRemoved(state, bucket, me)) return `bucket ${bucket} gave up its seat on ${me.name}`;
  if (memberNamed(newest, me.name) !== undefined) {
    const unsaved = explainUnsaved(state);
    const until = `until it has its seat again and has merged${unsaved === null ? '' : `; ${unsaved}`}`;
    return `${me.name} lost bucket ${bucket} (restarted, or was away for too long): it works as a client ${until}`;
  }
  return vacantSeats(newest) > 0 ? `bucket ${bucket} ${aboutTo(state)} take a seat for ${me.name}` : null;
}
