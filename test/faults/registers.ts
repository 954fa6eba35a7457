/**
 * The sequential models against which histories are checked, one for each kind of key. An operation without an answer
 * is applied only where it produces a state that some answer shows. This keeps the search small and loses nothing,
 * because a state that was never observed needs no explanation.
 */
import type { Operation } from './history.ts';
import type { RegisterModel } from '../kit/linearize.ts';

/** An event in the search: an operation of the history, or the automatic removal of an ephemeral key. */
export type Event = Operation | ErasedEvent;

export interface ErasedEvent {
  readonly erases: string;
  readonly calledAt: number;
  readonly answeredAt: number;
}

export type KeyKind = 'once' | 'bound' | 'cas' | 'list' | 'value' | 'mutex';

const KINDS: Readonly<Record<string, KeyKind>> = { o: 'once', b: 'bound', c: 'cas', l: 'list', v: 'value', m: 'mutex' };

/** The first letter of a key determines its kind. */
export function kindOf(key: string): KeyKind {
  const kind = KINDS[key.charAt(0)];
  if (kind === undefined) throw new Error(`key ${key} has an unknown kind`);
  return kind;
}

/**
 * Adds a possible removal for each ephemeral value that was observed. The removal can happen at any time, because the
 * owning process may exit or a majority may lose its node. It cannot precede the call of the last operation that saw
 * the value, because a removed value never returns.
 */
export function withErases(operations: readonly Operation[]): Event[] {
  const lastSeenAt = new Map<string | null, number>();
  for (const { calledAt, result } of operations) {
    if (result === null || !('value' in result)) continue;
    lastSeenAt.set(result.value, Math.max(calledAt, lastSeenAt.get(result.value) ?? 0));
  }
  const erases = operations.flatMap(({ id, action, calledAt }) => {
    const seenAt = action.kind === 'putBound' ? lastSeenAt.get(id) : undefined;
    return seenAt === undefined ? [] : [{ erases: id, calledAt: Math.max(calledAt, seenAt), answeredAt: Infinity }];
  });
  return [...operations, ...erases];
}

/** The model of permanent and ephemeral write-once keys. The state is the ID of the value, or null. */
export function writeOnceModel(operations: readonly Operation[]): RegisterModel<string | null, Event> {
  const seen = seenIn(operations);
  return {
    initial: null,
    apply(event, state) {
      if ('erases' in event) return state === event.erases ? null : undefined;
      const { id, action, answeredAt, result } = event;
      const after = action.kind === 'get' ? state : (state ?? id);
      if (answeredAt === Infinity) return state === null && seen.has(id) ? after : undefined;
      return result === null || ('value' in result && result.value === after) ? after : undefined;
    },
    keyOf: (state) => state ?? '',
  };
}

interface Versioned {
  readonly ver: number;
  readonly value: string | null;
}

export function casModel(operations: readonly Operation[]): RegisterModel<Versioned, Event> {
  const seen = seenIn(operations);
  const isSame = (state: Versioned, result: Versioned): boolean =>
    state.ver === result.ver && state.value === result.value;
  return {
    initial: { ver: 0, value: null },
    apply(event, state) {
      if ('erases' in event) return undefined;
      const { id, action, answeredAt, result } = event;
      const isWritten = action.kind === 'casWrite' && action.ver === state.ver;
      const after = isWritten ? { ver: state.ver + 1, value: id } : state;
      if (answeredAt === Infinity) return isWritten && seen.has(id) ? after : undefined;
      if (result === null) return isWritten ? after : undefined;
      if (!('ver' in result) || !isSame(after, result)) return undefined;
      return action.kind === 'casRead' || result.written === isWritten ? after : undefined;
    },
    keyOf: ({ ver, value }) => `${ver} ${value ?? ''}`,
  };
}

/**
 * The model of a `kv` key. A write without an answer counts even if its value was never seen, because it can explain
 * the result of a `delete` or a `compareAndSet`.
 */
export const valueModel: RegisterModel<string | null, Event> = {
  initial: null,
  apply(event, state) {
    if ('erases' in event) return undefined;
    const { id, action, answeredAt, result } = event;
    const isRefused = action.kind === 'compareAndSet' && action.expected !== state;
    const after = action.kind === 'get' || isRefused ? state : action.kind === 'delete' ? null : id;
    if (result === null) return answeredAt === Infinity && after === state ? undefined : after;
    if ('value' in result) return result.value === state ? after : undefined;
    return 'applied' in result && result.applied === (after !== state) ? after : undefined;
  },
  keyOf: (state) => state ?? '',
};

/**
 * The model of an exclusive lock. The state is the highest token, so a holder cannot leave after another has entered.
 */
export const mutexModel: RegisterModel<number, Event> = {
  initial: -Infinity,
  apply(event, state) {
    if ('erases' in event || !('token' in event.action) || event.result === null) return undefined;
    const { kind, token } = event.action;
    return (kind === 'enter' ? token > state : token === state) ? token : undefined;
  },
  keyOf: String,
};

function seenIn(operations: readonly Operation[]): ReadonlySet<string | null> {
  return new Set(operations.flatMap(({ result }) => (result !== null && 'value' in result ? [result.value] : [])));
}

/** The model of a list. The state is the IDs that were appended. */
export function listModel(operations: readonly Operation[]): RegisterModel<readonly string[], Event> {
  const longest = longestList(operations);
  const isShown = (list: readonly string[]): boolean =>
    list.length <= longest.length && list.at(-1) === longest[list.length - 1];
  return {
    initial: [],
    apply(event, state) {
      if ('erases' in event) return undefined;
      const { id, action, answeredAt, result } = event;
      const after = action.kind === 'append' ? [...state, id] : state;
      if (answeredAt === Infinity) return isShown(after) ? after : undefined;
      if (result === null) return after;
      return 'list' in result && isSameList(result.list, after) ? after : undefined;
    },
    keyOf: (state) => state.join(),
  };
}

export function longestList(operations: readonly Operation[]): readonly string[] {
  let longest: readonly string[] = [];
  for (const { result } of operations) {
    if (result !== null && 'list' in result && result.list.length > longest.length) longest = result.list;
  }
  return longest;
}

export function isSameList(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index]);
}
