/** Reads the actors of a type without activating them: their keys in order, or their committed states. */
import type { Scheduler } from '../../../runtime/internal.ts';
import {
  assertValidOptions,
  POSITIVE_INTEGER,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../../calls/options.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { aborted } from '../../errors.ts';
import { isWellFormed, rangeAfter, rangeOfPrefix, type KeyRange } from '../../order.ts';
import type { RowPage } from '../../shards/pages.ts';
import { within } from '../../waiting.ts';
import { isActorKey, KEY_LENGTH_MAX, type Address } from '../address.ts';
import { OpenedState } from '../state/opened-state.ts';
import type { ClassProfile } from '../state/profile.ts';
import { EXISTING, exists, EXISTS_BYTES, hasAnyFlag, headIn, type Head } from '../storage/head.ts';
import { actorOfHead, headKey } from '../storage/row-keys.ts';
import { channelAt } from './channel.ts';
import { listing, type Listing } from './listing.ts';

/** The options of `Actors.keys` and `Actors.scan`. */
export interface ActorKeysOptions {
  /** Lists only the keys that begin with this string. */
  readonly prefix?: string | undefined;
  /** Lists only the keys that follow this one. It need not exist. */
  readonly after?: string | undefined;
  /** The most keys to list. */
  readonly limit?: number | undefined;
  /** Ends the listing with `aborted`. */
  readonly signal?: AbortSignal | undefined;
}

const KEY: OptionRule = [isActorKey, `a string of up to ${KEY_LENGTH_MAX} characters`];
const PREFIX: OptionRule = [
  (key) => isActorKey(key) && isWellFormed(key as string),
  `a string of up to ${KEY_LENGTH_MAX} whole characters`,
];
const RULES: OptionRules = { prefix: PREFIX, after: KEY, limit: POSITIVE_INTEGER, signal: SIGNAL };
const KEYS_PER_PAGE = 500;

export function listKeys(type: string, options: ActorKeysOptions): Listing<string> {
  return listActors(`${type}.keys`, type, options, EXISTS_BYTES, (key) => key);
}

export function scanStates(profile: ClassProfile, options: ActorKeysOptions): Listing<{ key: string; state: unknown }> {
  const { type } = profile.definition;
  return listActors(`${type}.scan`, type, options, Infinity, (key, head) => ({
    key,
    state: stateIn(profile, key, headIn(head)),
  }));
}

/** The state as the class sees it before `onActivate`, or undefined if the actor does not exist. */
export function stateIn(profile: ClassProfile, key: string, stored: Head | null): unknown {
  if (stored === null || !exists(stored)) return undefined;
  const opened = new OpenedState(profile, key, profile.constructIdle(key)['state']);
  const state = opened.read(stored);
  opened.complete(state);
  return state;
}

function listActors<T>(
  operation: string,
  type: string,
  options: ActorKeysOptions,
  valueBytes: number,
  itemOf: (key: string, head: string) => T,
): Listing<T> {
  return listing(() => {
    assertValidOptions(operation, options, RULES);
    const checked = { ...options };
    return async function* (at) {
      for await (const [key, head] of headsOf(at, type, checked, valueBytes)) yield itemOf(key, head);
    };
  });
}

/** Yields the heads of the actors with any of the flags, cut to `valueBytes`, which must be at least `EXISTS_BYTES`. */
export async function* headsOf(
  at: Scheduler,
  type: string,
  options: ActorKeysOptions,
  valueBytes: number,
  flags: number = EXISTING,
): AsyncGenerator<readonly [string, string], void> {
  const { prefix = '', after, limit = Infinity, signal } = options;
  const { committed } = channelAt(at, type);
  const whole = rangeOfPrefix(headKey(prefix));
  let rest: KeyRange | null = after === undefined ? whole : rangeAfter(whole, headKey(after));
  // Pages grow, because any number of heads may belong to actors that do not exist.
  for (let [left, size] = [limit, limit]; rest !== null; size *= 2) {
    const request = committed.page(null, { range: rest, limit: Math.min(size, KEYS_PER_PAGE), valueBytes });
    const { rows, last } = (await within(request, at.env, Infinity, signal)) as RowPage;
    for (const [key, row] of rows) {
      if (signal?.aborted === true) throw aborted('not-applied');
      if (!hasAnyFlag(row, flags)) continue;
      yield [actorOfHead(key), row];
      if (--left === 0) return;
    }
    rest = last === null ? null : rangeAfter(rest, last);
  }
}

/** The committed head of an actor. Rejects with a `StoreError`. */
export async function readHead(at: Scheduler, { type, key }: Address): Promise<Head | null> {
  return headIn(await channelAt(at, type).committed.get(shardOfActor(key), headKey(key)));
}
