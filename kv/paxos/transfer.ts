/**
 * Epochs and state transfer (PROTOCOL.md, 7): which members vote in a configuration, which members are enough to copy
 * from, and how their states are merged.
 *
 * The invariant: of the members that are complete, at most `members - quorum` lack any chosen value. So any
 * `transferQuorum` of them hold every chosen value, and include a member of every quorum.
 */
import { KeyMap } from '../key-map.ts';
import type { Acceptor } from './acceptor.ts';
import { isLower, isZero, maxBallot, maxFloor, sameBallot, ZERO } from './ballot.ts';
import { NOTHING_HELD } from './change.ts';
import { joined } from './entries.ts';
import type { Ballot, Config, Entry, Holding, Key, KeyedEntry, MemberId } from './messages.ts';
import { choice, placeOf, quorumSize, type Choice } from './quorum.ts';

/** How far a member's tables reach. */
export interface Progress {
  readonly id: MemberId;
  /** The epoch in which it bootstrapped or last finished a state transfer; 0 if it has no usable tables. */
  readonly syncedEpoch: number;
}

export function hasMember({ members }: Config, id: MemberId): boolean {
  return members.some((member) => member.id === id);
}

/** The number of complete members that intersects every quorum. */
export function transferQuorum({ members, size }: Pick<Config, 'members' | 'size'>): number {
  return members.length - quorumSize(size) + 1;
}

/** Whether it is a member that has finished every state transfer that the configuration requires. */
export function isComplete(config: Config, { id, syncedEpoch }: Progress): boolean {
  return hasMember(config, id) && syncedEpoch >= config.syncEpoch;
}

/** Whether this very configuration continues with whatever its members hold. */
export function isReset(config: Config): boolean {
  return config.resetEpoch === config.epoch;
}

/**
 * A complete member votes. So does a member that was complete in the previous epoch, while its transfer runs: a
 * quorum of the new epoch still intersects every quorum of the previous one. A second such step would break that.
 */
export function mayVote(config: Config, member: Progress): boolean {
  if (isComplete(config, member)) return true;
  return hasMember(config, member.id) && !isReset(config) && config.prev !== null && isComplete(config.prev, member);
}

/**
 * Moves an acceptor to a decided configuration, which seals it: it refuses the requests of older epochs from now on.
 * A durable member has stored the configuration and `syncedEpoch` before.
 */
export function adopt(acceptor: Acceptor, config: Config, syncedEpoch: number): void {
  const progress = { id: acceptor.me.id, syncedEpoch };
  acceptor.config = config;
  acceptor.epoch = config.epoch;
  acceptor.place = placeOf(config, acceptor.me);
  acceptor.active = acceptor.place >= 0 && mayVote(config, progress);
  acceptor.isComplete = isComplete(config, progress);
}

/**
 * The nodes to copy from, or null if the candidates are not enough. Earlier candidates are preferred. Each source must
 * adopt the configuration before it serves, or a quorum of an older epoch could still choose a value after the copy.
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

/** What one source holds for some range of keys. */
export interface SourceState {
  readonly floor: Ballot;
  readonly entries: Iterable<KeyedEntry>;
}

/**
 * Merges what the sources hold for the same range of keys into the acceptor, and returns the keys whose entries have
 * changed. Registers are independent, so ranges can be read at different times. The acceptor may vote meanwhile.
 * `ownKeys` are the keys that the acceptor already has in that range.
 */
export function merge(
  acceptor: Acceptor,
  config: Config,
  states: readonly SourceState[],
  ownKeys: Iterable<Key> = [],
): Key[] {
  for (const state of states) acceptor.floor = maxFloor(acceptor.floor, state.floor);
  acceptor.floor = maxFloor(acceptor.floor, floorAfterLoss(config.resetEpoch));
  acceptor.clock = Math.max(acceptor.clock, acceptor.floor.round);
  const changed: Key[] = [];
  const unlisted = new KeyMap<true>();
  for (const key of ownKeys) unlisted.set(key, true);
  for (const [key, held] of joined(states.map(({ entries }) => entries))) {
    unlisted.delete(key);
    if (held !== null && mergeKey(acceptor, key, held, isReset(config))) changed.push(key);
  }
  // All sources may have purged a key whose tombstone this member still has. It must learn that from their floor.
  for (const key of unlisted.keys()) if (mergeKey(acceptor, key, [NOTHING_HELD], isReset(config))) changed.push(key);
  return changed;
}

/**
 * The floor of a table that may have lost data before that epoch. A change may have been applied and then lost, so its
 * retry must end as `unknown` (3.13) instead of finding that it was never applied.
 */
export function floorAfterLoss(epoch: number): Ballot {
  return epoch === 0 ? ZERO : { epoch, round: 0, proposer: 0 };
}

function mergeKey(acceptor: Acceptor, key: Key, held: readonly Holding[], isLossy: boolean): boolean {
  const chosen = choice(held) ?? (isLossy ? highestFast(held) : null);
  const own = acceptor.keys.get(key);
  // A retry learns from `floorBefore` that the key may have been purged (3.13), so the highest one must be passed on.
  const floorOf = (one: Holding): Ballot => (isLossy || one === NOTHING_HELD ? acceptor.floor : one.floorBefore);
  const floorBefore = held.map(floorOf).reduce(maxFloor, own?.floorBefore ?? acceptor.floor);
  if (chosen !== null && (own === undefined || isLossy || !isNewest(own, chosen))) {
    const entry = inherit(own, chosen, held, floorBefore);
    acceptor.clock = Math.max(acceptor.clock, entry.acceptedAt.round);
    acceptor.keys.set(key, entry);
    return true;
  }
  if (own === undefined || sameBallot(own.floorBefore, floorBefore)) return false;
  own.floorBefore = floorBefore;
  return true;
}

function isNewest(own: Entry, chosen: Choice): boolean {
  return !isZero(own.acceptedAt) && (chosen.fast || (!own.fast && !isLower(own.acceptedAt, chosen.acceptedAt)));
}

function inherit(own: Entry | undefined, chosen: Choice, held: readonly Holding[], floorBefore: Ballot): Entry {
  const { acceptedAt, fast, cell } = chosen;
  return {
    promised: own === undefined ? acceptedAt : maxBallot(own.promised, acceptedAt),
    acceptedAt,
    fast,
    cell,
    chosen: held.some((one) => one.chosen && one.fast === fast && sameBallot(one.acceptedAt, acceptedAt)),
    acceptedEpoch: 0,
    floorBefore,
    seen: null,
  };
}

/** After a reset, a member without a fast value may have lost it, so the value is kept even if it is not unanimous. */
function highestFast(held: readonly Holding[]): Choice | null {
  let best: Holding | null = null;
  for (const one of held) {
    if (one.fast && (best === null || isLower(best.acceptedAt, one.acceptedAt))) best = one;
  }
  return best === null || best.cell === null ? null : { fast: true, acceptedAt: best.acceptedAt, cell: best.cell };
}
