/**
 * Epochs and state transfer (PROTOCOL.md, 7): which members vote in a configuration, which members suffice as sources,
 * and how the states of the sources are combined.
 *
 * The invariant is that at most `members - quorum` complete members lack any given chosen value. Any `transferQuorum`
 * complete members therefore hold every chosen value between them, and intersect every quorum.
 */
import { KeyMap } from '../key-map.ts';
import type { Acceptor } from './acceptor.ts';
import { isLower, isZero, maxBallot, maxLowWater, sameBallot, ZERO } from './ballot.ts';
import { NOTHING_HELD } from './change.ts';
import { joinTables } from './entries.ts';
import type { Ballot, Config, Entry, Holding, Key, KeyedEntry, MemberId } from './messages.ts';
import { choice, memberIndexOf, quorumSize, type Choice } from './quorum.ts';

/** How current a member's tables are. */
export interface Progress {
  readonly id: MemberId;
  /** The epoch in which the member bootstrapped or last finished a state transfer; 0 if it has no usable tables. */
  readonly syncedEpoch: number;
}

export function hasMember({ members }: Config, id: MemberId): boolean {
  return members.some((member) => member.id === id);
}

/** The number of complete members that intersects every quorum. */
export function transferQuorum({ members, size }: Pick<Config, 'members' | 'size'>): number {
  return members.length - quorumSize(size) + 1;
}

/** Whether the node is a member and has finished every state transfer that the configuration requires. */
export function isComplete(config: Config, { id, syncedEpoch }: Progress): boolean {
  return hasMember(config, id) && syncedEpoch >= config.syncEpoch;
}

/** Whether this configuration results from a `restart` or `force`, and so continues with whatever its members hold. */
export function isReset(config: Config): boolean {
  return config.resetEpoch === config.epoch;
}

/**
 * A complete member votes. So does a member that was complete in the previous epoch, during its state transfer, because
 * a quorum of the new epoch still intersects every quorum of the previous one (7.6). That does not hold across two
 * steps: X is chosen at A, B and C of five members, A and then B are removed, and D and E form a quorum without X.
 */
export function mayVote(config: Config, member: Progress): boolean {
  if (isComplete(config, member)) return true;
  return hasMember(config, member.id) && !isReset(config) && config.prev !== null && isComplete(config.prev, member);
}

/**
 * Moves an acceptor to a decided configuration. This seals it: from now on it refuses the requests of older epochs. A
 * durable member must store the configuration and `syncedEpoch` first.
 */
export function adopt(acceptor: Acceptor, config: Config, syncedEpoch: number): void {
  const progress = { id: acceptor.me.id, syncedEpoch };
  acceptor.config = config;
  acceptor.epoch = config.epoch;
  acceptor.memberIndex = memberIndexOf(config, acceptor.me);
  acceptor.active = acceptor.memberIndex >= 0 && mayVote(config, progress);
  acceptor.isComplete = isComplete(config, progress);
}

/**
 * Returns the nodes to copy from, or null if the candidates do not suffice (7.5). Earlier candidates are preferred.
 * Each source must adopt the configuration before it serves (7.3). Otherwise: D copies from B and C, A and C then
 * choose X in the old epoch, and the new quorum of B and D lacks X.
 */
export function selectSources<T extends Progress>(config: Config, candidates: readonly T[]): readonly T[] | null {
  const completeIn = (one: Config): readonly T[] | null => {
    const complete = candidates.filter((candidate) => isComplete(one, candidate));
    return complete.length < transferQuorum(one) ? null : complete.slice(0, transferQuorum(one));
  };
  const current = completeIn(config);
  if (current !== null || config.prev === null) return current;
  if (!isReset(config)) return completeIn(config.prev);
  const members = candidates.filter(({ id }) => hasMember(config, id));
  return members.length === config.members.length ? members : null;
}

/** The state of one source for a range of keys. */
export interface SourceState {
  readonly lowWater: Ballot;
  readonly entries: Iterable<KeyedEntry>;
}

/**
 * Applies the sources' states for one range of keys to the acceptor, and returns the keys whose entries changed (7.4).
 * Registers are independent, so different ranges can be read at different times, and the acceptor may vote meanwhile.
 * `ownKeys` are the keys that the acceptor already has in that range.
 */
export function applyTransfer(
  acceptor: Acceptor,
  config: Config,
  states: readonly SourceState[],
  ownKeys: Iterable<Key> = [],
): Key[] {
  for (const state of states) acceptor.lowWater = maxLowWater(acceptor.lowWater, state.lowWater);
  acceptor.lowWater = maxLowWater(acceptor.lowWater, lowWaterAfterLoss(config.resetEpoch));
  acceptor.clock = Math.max(acceptor.clock, acceptor.lowWater.round);
  const changed: Key[] = [];
  const unlisted = new KeyMap<true>();
  for (const key of ownKeys) unlisted.set(key, true);
  for (const [key, held] of joinTables(states.map(({ entries }) => entries))) {
    unlisted.delete(key);
    if (held !== null && transferKey(acceptor, key, held, isReset(config))) changed.push(key);
  }
  // The acceptor's own keys need the sources' low-water mark too. Otherwise: all sources have purged a later value of
  // the key, this member still has an older tombstone, and a retry that finds only that tombstone is applied again.
  for (const key of unlisted.keys()) if (transferKey(acceptor, key, [NOTHING_HELD], isReset(config))) changed.push(key);
  return changed;
}

/**
 * Returns the low-water mark of a table that may have lost data before `epoch`. A change may have been applied and then
 * lost, so its retry must end as `unknown` (3.13) instead of concluding that it was never applied.
 */
export function lowWaterAfterLoss(epoch: number): Ballot {
  return epoch === 0 ? ZERO : { epoch, round: 0, proposer: 0 };
}

function transferKey(acceptor: Acceptor, key: Key, held: readonly Holding[], isLossy: boolean): boolean {
  const chosen = choice(held) ?? (isLossy ? highestFast(held) : null);
  const own = acceptor.keys.get(key);
  // A retry learns from `lowWaterBefore` that the key may have been purged (3.13), so the highest mark is kept.
  const lowWaterOf = (one: Holding): Ballot =>
    isLossy || one === NOTHING_HELD ? acceptor.lowWater : one.lowWaterBefore;
  const lowWaterBefore = held.map(lowWaterOf).reduce(maxLowWater, own?.lowWaterBefore ?? acceptor.lowWater);
  if (chosen !== null && (own === undefined || isLossy || !isNewest(own, chosen))) {
    const entry = inherit(own, chosen, held, lowWaterBefore);
    acceptor.clock = Math.max(acceptor.clock, entry.acceptedAt.round);
    acceptor.keys.set(key, entry);
    return true;
  }
  if (own === undefined || sameBallot(own.lowWaterBefore, lowWaterBefore)) return false;
  own.lowWaterBefore = lowWaterBefore;
  return true;
}

/**
 * Whether the member's own acceptance takes precedence over the choice among the sources. Without this check: the
 * member reads X from its sources, then accepts a later change Y, and the state transfer puts X back.
 */
function isNewest(own: Entry, chosen: Choice): boolean {
  return !isZero(own.acceptedAt) && (chosen.fast || (!own.fast && !isLower(own.acceptedAt, chosen.acceptedAt)));
}

function inherit(own: Entry | undefined, chosen: Choice, held: readonly Holding[], lowWaterBefore: Ballot): Entry {
  const { acceptedAt, fast, cell } = chosen;
  return {
    promised: own === undefined ? acceptedAt : maxBallot(own.promised, acceptedAt),
    acceptedAt,
    fast,
    cell,
    chosen: held.some((one) => one.chosen && one.fast === fast && sameBallot(one.acceptedAt, acceptedAt)),
    acceptedEpoch: 0,
    lowWaterBefore,
    seen: null,
  };
}

/**
 * Returns the fast acceptance with the highest ballot. After a reset, a member may have lost its copy of a chosen fast
 * value, so the value is kept without unanimity.
 */
function highestFast(held: readonly Holding[]): Choice | null {
  let best: Holding | null = null;
  for (const one of held) {
    if (one.fast && (best === null || isLower(best.acceptedAt, one.acceptedAt))) best = one;
  }
  return best === null || best.cell === null ? null : { fast: true, acceptedAt: best.acceptedAt, cell: best.cell };
}
