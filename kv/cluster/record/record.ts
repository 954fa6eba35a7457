/**
 * The boot record: what a node must remember so that a restart is never taken for a first start. Plain data; every
 * function returns a new record or the same one, and the caller makes a changed record durable before any reply
 * that follows from it leaves. It holds the chain of the cluster's configurations and of every bucket's, and one vote
 * per chain, in the register of the next configuration: `$c<e>` for the cluster, `$b/<bucket>/<e+1>` for a bucket.
 *
 * Votes are classic Paxos on a write-once register: never fast, no next ballot, no erasing.
 */
import { compareBallots, isZero, maxBallot, ZERO } from '../../paxos/ballot.ts';
import type { Ballot, Config, Incarnation, NodeName, RecordId } from '../../paxos/messages.ts';
import { sameIncarnation } from '../../paxos/quorum.ts';
import { hasRecord, stepRefusal, unsoundness } from '../config.ts';

/** `$c`, or the name of a bucket (bucket names never begin with `$`). */
export type ChainName = string;
export const CLUSTER_CHAIN: ChainName = '$c';

export interface Vote {
  readonly promised: Ballot;
  readonly acceptedAt: Ballot;
  readonly config: Config | null;
}

export interface Chain {
  /**
   * Decided configurations in order, the newest last: the cluster's all, a bucket's at least those since the newest
   * complete one.
   */
  readonly configs: readonly Config[];
  readonly vote: Vote;
  /**
   * Of a bucket: epoch of the newest configuration of which a quorum of members is known to have been active; nothing
   * that was chosen is anywhere but with members of it and of later ones. Absent: the first that is kept.
   */
  readonly complete?: number;
}

/** Configurations of a bucket that are kept for members that lag, besides those since the newest complete one. */
const KEPT_CONFIGS = 8;

export interface BootRecord {
  readonly version: 2;
  readonly name: NodeName;
  readonly id: RecordId;
  /** Counts bucket boots; a number is used once. */
  readonly boots: number;
  /** Boots up to this number were of another id that this record had. */
  readonly bootsBefore?: number;
  /** Boots of buckets whose values are on this node's disk, whether they run or not. */
  readonly kept?: Readonly<Record<string, number>>;
  /** Present in the cluster's newest configuration and merged: its votes on buckets count. */
  readonly active: boolean;
  /**
   * Was active in the epoch before the newest and has to merge, or has no seat any more: what it holds is for those who
   * merge.
   */
  readonly sealed?: boolean;
  /** Of a cluster of one: another node has been connected at some time. */
  readonly hadCompany?: true;
  readonly system: Chain;
  readonly buckets: Readonly<Record<string, Chain>>;
}

export const NO_VOTE: Vote = { promised: ZERO, acceptedAt: ZERO, config: null };
export const NO_CHAIN: Chain = { configs: [], vote: NO_VOTE };

export function createRecord(name: NodeName, id: RecordId): BootRecord {
  return { version: 2, name, id, boots: 0, active: false, system: NO_CHAIN, buckets: {} };
}

export function chainOf(record: BootRecord, name: ChainName): Chain {
  if (name === CLUSTER_CHAIN) return record.system;
  return Object.hasOwn(record.buckets, name) ? (record.buckets[name] ?? NO_CHAIN) : NO_CHAIN;
}

export function newestOf(chain: Chain): Config | null {
  return chain.configs.at(-1) ?? null;
}

/** The epoch of the newest decided configuration; 0 when there is none. */
export function epochOf(chain: Chain): number {
  return chain.configs.at(-1)?.epoch ?? 0;
}

/** The member that this record is in the system registers. */
export function systemMember(record: BootRecord): Incarnation {
  return { name: record.name, id: record.id, boot: 0 };
}

/** The record that a configuration lists under a name. */
export function memberIdOf(config: Config, name: NodeName): RecordId | undefined {
  return config.members.find((m) => m.name === name)?.id;
}

export interface VoteRequest {
  readonly chain: ChainName;
  /** Epoch of the newest decided configuration that the request builds on: the register is the one of epoch + 1. */
  readonly epoch: number;
  readonly ballot: Ballot;
  /** Absent: Prepare. */
  readonly config?: Config;
}

export type VoteReply =
  | { readonly kind: 'promise'; readonly acceptedAt: Ballot; readonly config: Config | null; readonly active: boolean }
  | { readonly kind: 'accepted' }
  | { readonly kind: 'nack'; readonly promised: Ballot }
  /** The register is decided: the asker is told the newer configurations. */
  | { readonly kind: 'decided' }
  /** The asker knows a configuration that this record has not recorded yet. */
  | { readonly kind: 'behind' }
  | { readonly kind: 'inactive' };

export interface Voted {
  readonly record: BootRecord;
  readonly reply: VoteReply;
}

/**
 * A vote on the next configuration of a chain. `mayVote` says that this record is an acceptor of the register: a
 * founder in `$c0`, a member of c(e) in `$c<e>`, an active member of the cluster's configuration for a bucket.
 */
export function voteOn(record: BootRecord, request: VoteRequest, mayVote: boolean): Voted {
  const chain = chainOf(record, request.chain);
  const known = epochOf(chain);
  if (request.epoch < known) return { record, reply: { kind: 'decided' } };
  if (request.epoch > known) return { record, reply: { kind: 'behind' } };
  if (request.chain !== CLUSTER_CHAIN && request.ballot.epoch !== epochOf(record.system)) {
    // votes on buckets are data under the cluster's epoch
    return { record, reply: { kind: request.ballot.epoch < epochOf(record.system) ? 'decided' : 'behind' } };
  }
  if (!mayVote) return { record, reply: { kind: 'inactive' } };
  const { vote } = chain;
  if (compareBallots(request.ballot, vote.promised) < 0)
    return { record, reply: { kind: 'nack', promised: vote.promised } };
  if (request.config === undefined) {
    const next =
      compareBallots(request.ballot, vote.promised) === 0
        ? record
        : withVote(record, request.chain, { ...vote, promised: request.ballot });
    return {
      record: next,
      reply: { kind: 'promise', acceptedAt: vote.acceptedAt, config: vote.config, active: record.active },
    };
  }
  const refusal = stepRefusal(newestOf(chain), request.config);
  if (refusal !== null) return { record, reply: { kind: 'inactive' } };
  if (compareBallots(request.ballot, vote.acceptedAt) === 0) return { record, reply: { kind: 'accepted' } };
  const vote2: Vote = {
    promised: maxBallot(vote.promised, request.ballot),
    acceptedAt: request.ballot,
    config: request.config,
  };
  return { record: withVote(record, request.chain, vote2), reply: { kind: 'accepted' } };
}

/**
 * Records a decided configuration that follows the newest one known; an older or skipped one changes nothing, and
 * neither does one that is not a step from it. Only a forced one, and a bucket's fresh one, may skip others: no state
 * of anything older counts any more, and a bucket's chain begins anew. Returns the same record when there was nothing
 * to learn.
 */
export function recordDecided(record: BootRecord, name: ChainName, config: Config): BootRecord {
  const chain = chainOf(record, name);
  const newest = newestOf(chain);
  if (config.epoch <= epochOf(chain)) return record;
  const isNext = stepRefusal(newest, config) === null;
  const isSystem = name === CLUSTER_CHAIN;
  const isAnew = config.forced === true || (!isSystem && config.fresh === true);
  if (!isNext && !(isAnew && unsoundness(config) === null && isAlike(config, newest))) return record;
  const next: Chain = isSystem
    ? { configs: [...chain.configs, config], vote: NO_VOTE }
    : isAnew
      ? { configs: [config], vote: NO_VOTE, complete: config.epoch }
      : { ...chain, configs: [...chain.configs, config], vote: NO_VOTE };
  const changed = withChain(record, name, next);
  return isSystem ? { ...changed, ...standingIn(record, config) } : changed;
}

/**
 * Records a whole chain as another record keeps it. Where the own one ends before theirs begins, a bucket's is taken
 * over: those between are known complete no more.
 */
export function recordChain(record: BootRecord, name: ChainName, theirs: Omit<Chain, 'vote'>): BootRecord {
  let next = record;
  for (const config of theirs.configs) next = recordDecided(next, name, config);
  if (name === CLUSTER_CHAIN) return next;
  const own = chainOf(next, name);
  const last = theirs.configs.at(-1)?.epoch ?? 0;
  if (last > epochOf(own)) {
    if (!isPossible(theirs, newestOf(own))) return next;
    const { configs, complete } = theirs; // a Hello says more, which is not the record's
    return withChain(next, name, { configs, vote: NO_VOTE, ...(complete === undefined ? {} : { complete }) });
  }
  return theirs.complete === undefined ? next : recordComplete(next, name, theirs.complete);
}

/**
 * Can a record have it? Each follows the one before it by a step; the first the one that it names, unless it begins
 * anew.
 */
function isPossible({ configs, complete = 0 }: Omit<Chain, 'vote'>, own: Config | null): boolean {
  const isStep = (config: Config, i: number): boolean => {
    if (i === 0 && (config.forced === true || config.fresh === true)) return unsoundness(config) === null;
    const prev = configs[i - 1] ?? config.prev;
    return (prev === null || unsoundness(prev) === null) && stepRefusal(prev, config) === null;
  };
  return (
    configs.every((config, i) => isStep(config, i) && isAlike(config, own)) && complete <= (configs.at(-1)?.epoch ?? 0)
  );
}

/** What no step changes. */
function isAlike({ cluster, bucket }: Config, own: Config | null): boolean {
  return own === null || (cluster === own.cluster && bucket === own.bucket);
}

/** Records that a quorum of the members of that configuration was seen active: older ones are dropped, except a few. */
export function recordComplete(record: BootRecord, bucket: string, e: number): BootRecord {
  const chain = chainOf(record, bucket);
  if (e <= completeSince(chain) || e > epochOf(chain)) return record;
  const first = Math.min(e, epochOf(chain) - KEPT_CONFIGS + 1);
  return withChain(record, bucket, { ...chain, configs: chain.configs.filter((c) => c.epoch >= first), complete: e });
}

/** Epoch of the oldest configuration whose members may hold what was chosen. */
export function completeSince(chain: Chain): number {
  return chain.complete ?? chain.configs[0]?.epoch ?? 0;
}

/** What adopting a cluster configuration does to the right to vote on buckets (a joiner has to merge first). */
function standingIn(record: BootRecord, config: Config): Pick<BootRecord, 'active' | 'sealed'> {
  const was = record.active;
  if (config.epoch === 1) return { active: hasRecord(config, record), sealed: false };
  if (hasRecord(config, record) && was && !config.mergeAll) return { active: true, sealed: false };
  return { active: false, sealed: was };
}

/** The only node that its cluster has ever seen. */
export function wasAlwaysAlone({ system: { configs }, hadCompany }: BootRecord): boolean {
  return hadCompany !== true && configs.length === 1 && configs[0]?.seats === 1;
}

/** Was this record a member once, and is not any more? It needs another id before it may be a member again. */
export function isRetired(record: BootRecord): boolean {
  const newest = newestOf(record.system);
  if (newest === null || hasRecord(newest, record)) return false;
  return record.system.configs.some((config) => hasRecord(config, record));
}

/** Is that a boot of this record, or of an id that it has given up? */
export function isOwn({ name, id, bootsBefore = 0, system }: BootRecord, member: Incarnation): boolean {
  if (member.id === id) return true;
  return member.name === name && member.boot <= bootsBefore && system.configs.some((c) => hasRecord(c, member));
}

/** Buckets that still count on the state of this record: members of theirs, since the newest complete configuration. */
export function bucketsThatList(record: BootRecord): readonly string[] {
  const listing = Object.entries(record.buckets).filter(([, chain]) => {
    const since = completeSince(chain);
    return chain.configs.some((c) => c.epoch >= since && c.members.some((m) => m.id === record.id));
  });
  return listing.map(([bucket]) => bucket).sort();
}

/** The boot of a bucket whose values are on this node's disk. */
export function keptBoot({ kept = {} }: BootRecord, bucket: string): number | null {
  return Object.hasOwn(kept, bucket) ? (kept[bucket] ?? null) : null;
}

/** What a node's disk should have of a bucket. */
export interface Keeping {
  readonly config: Config | null;
  readonly boot: number | null;
  /** It is all that there is. */
  readonly isAlone: boolean;
}

export function keeping(record: BootRecord, bucket: string): Keeping {
  const config = newestOf(chainOf(record, bucket));
  const { name, id } = record;
  const boot = keptBoot(record, bucket);
  const isMe = (member: Incarnation): boolean => boot !== null && sameIncarnation(member, { name, id, boot });
  return { config, boot, isAlone: config?.members.length === 1 && config.members.every(isMe) };
}

/** What stands for a bucket that does not run: what is kept of it, or the next number, which shows that nothing is. */
export function idleBoot(record: BootRecord, bucket: string): number {
  return keptBoot(record, bucket) ?? record.boots + 1;
}

/** Takes the next number from the counter of boots; `kept`: the bucket whose values are on this node's disk. */
export function takeBoot(record: BootRecord, kept: string | null = null): BootRecord {
  const boots = record.boots + 1;
  return kept === null ? { ...record, boots } : { ...record, boots, kept: { ...record.kept, [kept]: boots } };
}

/** What is on the disk does not count any more. */
export function withoutKept(record: BootRecord, bucket: string): BootRecord {
  const { [bucket]: _, ...kept } = record.kept ?? {};
  return { ...record, kept };
}

/** What a sealed, active member hands to a joiner: the chains of the buckets with their votes. */
export type SystemSnapshot = Readonly<Record<string, Chain>>;

/**
 * A joiner's merge: the newest decided configurations of all snapshots, then the highest acceptance among the
 * snapshots that stand at them. The joiner becomes active.
 */
export function mergeSystem(record: BootRecord, snapshots: readonly SystemSnapshot[]): BootRecord {
  const all = changeBuckets(record, new Set(snapshots.flatMap((s) => Object.keys(s))), (alone, name) => {
    let merged = alone;
    const chains = snapshots.flatMap((s) => (Object.hasOwn(s, name) ? [s[name] as Chain] : []));
    for (const chain of [...chains].sort((a, b) => epochOf(a) - epochOf(b))) merged = recordChain(merged, name, chain);
    return withVote(merged, name, mergedVote(chainOf(merged, name), chains));
  });
  return { ...all, active: true, sealed: false };
}

/**
 * Changes the chains of many buckets, and nothing else. `change` gets a record that has only the one: each change
 * copies all that a record has.
 */
export function changeBuckets(
  record: BootRecord,
  buckets: Iterable<string>,
  change: (alone: BootRecord, bucket: string) => BootRecord,
): BootRecord {
  const changed: [string, Chain][] = [];
  for (const bucket of buckets) {
    if (bucket === CLUSTER_CHAIN) continue;
    const alone = { ...record, buckets: { [bucket]: chainOf(record, bucket) } };
    const next = change(alone, bucket);
    if (next !== alone) changed.push([bucket, chainOf(next, bucket)]);
  }
  return changed.length === 0 ? record : { ...record, buckets: { ...record.buckets, ...Object.fromEntries(changed) } };
}

function mergedVote(own: Chain, others: readonly Chain[]): Vote {
  let vote = own.vote;
  for (const other of others) {
    if (epochOf(other) !== epochOf(own) || isZero(other.vote.acceptedAt)) continue;
    if (compareBallots(other.vote.acceptedAt, vote.acceptedAt) <= 0) continue;
    vote = {
      promised: maxBallot(vote.promised, other.vote.acceptedAt),
      acceptedAt: other.vote.acceptedAt,
      config: other.vote.config,
    };
  }
  return vote;
}

function withVote(record: BootRecord, name: ChainName, vote: Vote): BootRecord {
  return withChain(record, name, { ...chainOf(record, name), vote });
}

function withChain(record: BootRecord, name: ChainName, chain: Chain): BootRecord {
  if (name === CLUSTER_CHAIN) return { ...record, system: chain };
  return { ...record, buckets: { ...record.buckets, [name]: chain } };
}
