/** Reads the actors of a type without activating them: their keys in order, or their committed states. */
import type { Scheduler } from '../../runtime/internal.ts';
import { nameInKey, type ListedRegister, type Page, type RegisterState } from '../backends/registers.ts';
import { assertValidOptions, POSITIVE_INTEGER, SIGNAL, type OptionRule, type OptionRules } from '../calls/options.ts';
import { registersAt } from '../coordination/registers.ts';
import { aborted } from '../errors.ts';
import { isWellFormed, rangeAfter, sortKeyOf, type KeyRange } from '../order.ts';
import { within } from '../waiting.ts';
import { listing, type Listing } from './listing.ts';
import { OpenedState } from './opened-state.ts';
import type { ClassProfile } from './profile.ts';
import {
  actorIn,
  actorKey,
  actorRange,
  exists,
  existsByHead,
  HEAD_BYTES,
  isActorKey,
  KEY_LENGTH_MAX,
} from './record.ts';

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
  return listActors(`${type}.keys`, type, options, HEAD_BYTES, (key) => key);
}

export function scanStates(profile: ClassProfile, options: ActorKeysOptions): Listing<{ key: string; state: unknown }> {
  const { type } = profile.definition;
  return listActors(`${type}.scan`, type, options, Infinity, (key, head) => ({
    key,
    state: stateIn(profile, key, head),
  }));
}

/** The state as the class sees it before `onActivate`, or undefined if the actor does not exist. */
export function stateIn(profile: ClassProfile, key: string, head: RegisterState): unknown {
  const stored = actorIn(head);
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
  itemOf: (key: string, head: ListedRegister) => T,
): Listing<T> {
  return listing(() => {
    assertValidOptions(operation, options, RULES);
    const checked = { ...options };
    return async function* (at) {
      for await (const [key, head] of headsOf(at, type, checked, valueBytes)) yield itemOf(key, head);
    };
  });
}

/** Yields the heads of the actors that exist, cut to `valueBytes`, which must be at least `HEAD_BYTES`. */
export async function* headsOf(
  at: Scheduler,
  type: string,
  options: ActorKeysOptions,
  valueBytes: number,
): AsyncGenerator<readonly [string, ListedRegister], void> {
  const { prefix = '', after, limit = Infinity, signal } = options;
  const whole = actorRange(type, prefix);
  let rest: KeyRange | null = after === undefined ? whole : rangeAfter(whole, sortKeyOf(actorKey(type, after)));
  // Pages grow, because any number of registers may belong to actors that do not exist.
  for (let [left, size] = [limit, limit]; rest !== null; size *= 2) {
    const request = registersAt(at).page(rest, Math.min(size, KEYS_PER_PAGE), { valueBytes });
    const page = (await within(request, at.env, Infinity, signal)) as Page;
    for (const register of page.registers) {
      const key = nameInKey(register.key) as string;
      if (!key.startsWith(prefix)) continue;
      const isListed =
        existsByHead(register.bytes) ?? (await within(existsByRecord(at, register), at.env, Infinity, signal));
      if (signal?.aborted === true) throw aborted('not-applied');
      if (isListed !== true) continue;
      yield [key, register];
      if (--left === 0) return;
    }
    rest = page.rest;
  }
}

async function existsByRecord(at: Scheduler, { key }: ListedRegister): Promise<boolean> {
  const stored = actorIn(await registersAt(at).read(key));
  return stored !== null && exists(stored);
}
