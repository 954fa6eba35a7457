/**
 * Epochs and state transfer (PROTOCOL.md, 7): what adopting a decided configuration does to an
 * acceptor, which state it may hand on, and how a member that has to merge becomes active.
 *
 * - Configurations are adopted in order; only a blank acceptor may start in the middle, and a fresh one may be jumped
 *   to: nothing of those before it exists any more.
 * - Adopting seals: requests of older epochs are refused from then on. A snapshot is served only after the
 *   receiver has adopted the configuration it is for.
 * - Only members that were active in the former epoch serve, and nobody votes before its merge is done.
 * - Observations are never transferred: the new member makes its own.
 * - A forced configuration (an operator's reset) goes on with what its own members hold, active or not: of every key
 *   the highest acceptance.
 */
import { isZero, isLower, maxBallot, sameBallot, ZERO } from './ballot.ts';
import { NOTHING_HELD } from './change.ts';
import { setConfig, type Acceptor, type AcceptorEffect, type SealedState } from './acceptor.ts';
import { bytesOf, joined } from './entries.ts';
import { choice, placeOf, type Choice } from './quorum.ts';
import type { Ballot, Config, Entry, Holding, Key, KeyedEntry } from './messages.ts';

export type Adoption =
  /** Nothing to do: it is older than, or the same as, what the acceptor stands at. */
  | { readonly kind: 'known' }
  /** Those between are missing: ask for them first. */
  | { readonly kind: 'lags'; readonly after: number }
  /** Adopted. The acceptor is active, or no member. */
  | { readonly kind: 'adopted' }
  /** Adopted; it votes after `merge` of the states of `need` members of `from` (the own sealed one counts). */
  | { readonly kind: 'merges'; readonly from: Config; readonly need: number };

export function adopt(acceptor: Acceptor, config: Config): Adoption {
  if (config.epoch <= acceptor.epoch) return { kind: 'known' };
  if (acceptor.epoch > 0 && config.epoch !== acceptor.epoch + 1 && !mayBeJumpedTo(config))
    return { kind: 'lags', after: acceptor.epoch };
  const was = acceptor.active;
  setConfig(acceptor, config);
  acceptor.sealed = null;
  if (config.fresh === true || config.epoch === 1) {
    acceptor.active = acceptor.place >= 0;
    acceptor.keys.clear();
    // What an operation offered before all was lost may have been applied and lost with the rest: its retry must not
    // find that nothing ever happened here.
    acceptor.floor = config.fresh === true ? { epoch: config.epoch, round: 0, proposer: 0 } : ZERO;
    return { kind: 'adopted' };
  }
  if (config.forced === true && acceptor.place >= 0) {
    acceptor.active = false;
    acceptor.sealed = sealState(acceptor);
    return { kind: 'merges', ...sourcesOf(config) };
  }
  if (acceptor.place < 0) {
    acceptor.active = false;
    if (was && config.forced !== true) acceptor.sealed = sealState(acceptor);
    return { kind: 'adopted' };
  }
  if (was && !config.mergeAll) return { kind: 'adopted' };
  acceptor.active = false;
  if (was) acceptor.sealed = sealState(acceptor);
  return { kind: 'merges', ...sourcesOf(config) };
}

function mayBeJumpedTo(config: Config): boolean {
  return config.fresh === true || config.forced === true;
}

/** Whose states make a merge into the configuration, and how many of them. */
export function sourcesOf(config: Config): { readonly from: Config; readonly need: number } {
  if (config.forced === true) return { from: config, need: config.members.length };
  const from = config.prev as Config;
  return { from, need: from.mergeSize };
}

/**
 * The acceptor's state for a member that merges into `config`, or null when it must not or cannot serve it: it
 * stands elsewhere, was no member of the former epoch, or was not active in it. The caller adopts `config` first
 * (with what that entails), and keeps the state while its pages are being asked for.
 */
export function serveSnapshot(acceptor: Acceptor, config: Config): SealedState | null {
  if (acceptor.epoch !== config.epoch || config.prev === null || placeOf(sourcesOf(config).from, acceptor.me) < 0)
    return null;
  if (acceptor.active) return sealState(acceptor);
  return acceptor.sealed;
}

/** So many bytes are merged before others may have their turn. */
const MERGED_AT_ONCE = 16_384;

/**
 * Takes over what enough sealed members of the former epoch (of a forced configuration: all its members)
 * hold, and makes the acceptor active. `states` are whole (all pages), one per member, the own sealed one among them if
 * there is one.
 */
export function merge(
  acceptor: Acceptor,
  states: readonly SealedState[],
  from: Config,
  effects: AcceptorEffect[],
): void {
  for (const _ of merging(acceptor, states, from, effects));
}

/**
 * The same in pieces: the acceptor is active when all are done. What a merge that is left has taken over may stay, as
 * Accepts that had arrived would.
 */
export function* merging(
  acceptor: Acceptor,
  states: readonly SealedState[],
  from: Config,
  effects: AcceptorEffect[],
): Generator<void> {
  const isForced = acceptor.config?.forced === true;
  const need = isForced ? from.members.length : from.mergeSize;
  if (states.length < need) {
    throw new Error(`a merge needs the states of ${need} members, these are ${states.length}`);
  }
  for (const state of states) acceptor.floor = maxBallot(acceptor.floor, state.floor);
  // What was offered before and is not here may have been applied and lost with the others: its retry must not find
  // that it never was.
  if (isForced) acceptor.floor = maxBallot(acceptor.floor, { epoch: acceptor.epoch, round: 0, proposer: 0 });
  acceptor.clock = Math.max(acceptor.clock, acceptor.floor.round);
  let bytes = 0;
  for (const parts of partsOf(states)) {
    for (const [key, held] of joined(parts)) {
      if (held !== null) mergeKey(acceptor, key, held, isForced, effects);
      bytes += held?.reduce((sum, one) => sum + bytesOf(key, one), 0) ?? key.length;
      if (bytes < MERGED_AT_ONCE) continue;
      bytes = 0;
      yield;
    }
  }
  acceptor.sealed = null;
  acceptor.active = true;
}

/** The same part of each state, one after the other; the whole of each unless all have parts. */
function* partsOf(states: readonly SealedState[]): Generator<readonly Iterable<KeyedEntry>[]> {
  const all = states.flatMap(({ entries }) => entries.parts?.() ?? []);
  if (all.length === 0 || all.length < states.length) return yield states.map(({ entries }) => entries);
  for (;;) {
    const next = all.map((parts) => parts.next());
    if (next[0]?.done === true) return;
    yield next.map(({ value }) => value as Iterable<KeyedEntry>);
  }
}

function mergeKey(
  acceptor: Acceptor,
  key: Key,
  held: readonly Holding[],
  isForced: boolean,
  effects: AcceptorEffect[],
): void {
  const chosen = choice(held) ?? (isForced ? highestFast(held) : null);
  const own = acceptor.keys.get(key);
  // What its sources would have told a retry (3.13) it tells from now on, also where it keeps its own entry.
  const floorOf = (one: Holding): Ballot => (isForced || one === NOTHING_HELD ? acceptor.floor : one.floorBefore);
  if (own !== undefined) for (const one of held) own.floorBefore = maxBallot(own.floorBefore, floorOf(one));
  if (chosen === null) return;
  const isOwnNewest = own !== undefined && (chosen.fast || (!own.fast && !isLower(own.acceptedAt, chosen.acceptedAt)));
  if (isOwnNewest && !isZero(own.acceptedAt) && !isForced) return judgeAnew(key, own, effects);
  const entry = inherit(own, chosen, held, acceptor.floor);
  acceptor.clock = Math.max(acceptor.clock, entry.promised.round);
  acceptor.keys.set(key, entry);
  const before = own?.cell?.bind ?? null;
  if (chosen.cell.bind !== null || before !== null) effects.push({ kind: 'watch', key, cell: chosen.cell, before });
}

/** Who took a lifetime for ended, or a ticket for lost, were a minority: they must not be a majority of fewer seats. */
function judgeAnew(key: Key, own: Entry, effects: AcceptorEffect[]): void {
  const { key: other, tickets, pid, node, anchor } = own.cell?.bind ?? {};
  if (own.seen.length === 0 || own.cell === null || (other ?? tickets ?? (node ? anchor : pid)) === undefined) return;
  own.seen = [];
  effects.push({ kind: 'watch', key, cell: own.cell, before: own.cell.bind });
}

function inherit(own: Entry | undefined, chosen: Choice, held: readonly Holding[], floor: Ballot): Entry {
  const { acceptedAt, fast, cell } = chosen;
  return {
    promised: own === undefined ? acceptedAt : maxBallot(own.promised, acceptedAt),
    acceptedAt,
    fast,
    cell,
    chosen: held.some((h) => h.chosen && h.fast === fast && sameBallot(h.acceptedAt, acceptedAt)),
    acceptedEpoch: 0,
    floorBefore: held.reduce((most, one) => maxBallot(most, one.floorBefore), floor),
    seen: [],
  };
}

/**
 * Fast values that were not taken by all prove nothing; the survivors of a reset by force keep the highest all the
 * same.
 */
function highestFast(held: readonly Holding[]): Choice | null {
  let best: Holding | null = null;
  for (const one of held) {
    if (one.fast && (best === null || isLower(best.acceptedAt, one.acceptedAt))) best = one;
  }
  return best === null || best.cell === null ? null : { fast: true, acceptedAt: best.acceptedAt, cell: best.cell };
}

export function sealState({ epoch, floor, clock, keys }: Acceptor): SealedState {
  return { epoch, floor, clock, entries: keys.seal() };
}
