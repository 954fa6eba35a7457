/**
 * What is said about singletons, within a node and between nodes.
 *
 *   calls to a runner        where                 -> {ok, Pid} | {error, Reason} | again
 *                            move                  -> when it has left, or cannot
 *   calls to Paxtor.Names    { kind: 'offer', .. } -> how many it runs, or null: it cannot run this one
 *                            { kind: 'start', .. } -> the runner's pid, or null
 *                            { kind: 'leave' }     -> when nothing runs here any more; only from its own node
 *   casts to the own one     { kind: 'runs', .. }  a runner of this node has the lock
 *                            { kind: 'started', .. } what that runner runs
 *                            { kind: 'looks', .. } a process wants to know when another runner has it
 *   cast to the others       { kind: 'taken', .. } the lock has another runner
 *   { taken, Runner }                              from Paxtor.Names to who looks
 */
import { isTagged, type Atom, type Pid } from '../../../runtime/index.ts';
import { nameAtom, tuple2 } from '../../../runtime/internal.ts';
import type { Call, Shutdown } from '../../../supervisors/index.ts';
import { accepted, encodeKey } from '../../key.ts';
import type { Key } from '../../paxos/messages.ts';
import { isFlag, isPid, isText, isWait, listOf, orNull, union, type Shape } from '../../server/shape.ts';

export const NAMES_SERVER: Atom = nameAtom('Paxtor.Names');
/** Asked of a runner: where is the process? Answered when it has started, or could not. */
export const WHERE: Atom = nameAtom('where');
export const MOVE: Atom = nameAtom('move');
/** Somebody else runs it, or nobody does any more: look again. */
export const AGAIN: Atom = nameAtom('again');
const SINGLETON: Atom = nameAtom('$singleton');
const HANDED_OVER: Atom = nameAtom('$handed_over');

/** Why a runner ended: `{lock_lost, Key}`, `{moved, Key}`. */
export const LOCK_LOST: Atom = nameAtom('lock_lost');
export const MOVED: Atom = nameAtom('moved');
/** Told to all runners of a node. */
export const NODE_STOPS: Atom = nameAtom('node_stops');

/** Under which key a singleton has its lock: no lock of a program is called so. */
export function lockKeyOf(key: unknown): unknown {
  return tuple2(SINGLETON, key);
}

/** The same as the store has it. @throws `invalid_value` */
export function encodedLockKeyOf(of: string, key: unknown): Key {
  return accepted(of, encodeKey(lockKeyOf(key)));
}

/** Where what it hands over is kept: the longer of its two keys. */
export function keptKeyOf(key: unknown): unknown {
  return tuple2(HANDED_OVER, key);
}

/** Whose lock it is; null: a program's. */
export function singletonOf(lockKey: unknown): { readonly key: unknown } | null {
  return isTagged(lockKey, SINGLETON, 2) ? { key: lockKey[1] } : null;
}

/** Code by the name that the other nodes know it by, with what it is started with. */
export interface SentStart {
  readonly module: string;
  readonly exported: string;
  readonly args: readonly unknown[];
  readonly thread: unknown;
}

export interface OfferRequest {
  readonly kind: 'offer';
  readonly module: string;
  readonly exported: string;
}

export interface StartRequest extends SentStart {
  readonly kind: 'start';
  readonly key: unknown;
  readonly shutdown: Shutdown;
  readonly idleMs: number | null;
  /** It waits for the lock, which is about to be free. */
  readonly isNext: boolean;
}

export interface LeaveRequest {
  readonly kind: 'leave';
}

export type NamesRequest =
  Call<OfferRequest, number | null> | Call<StartRequest, Pid | null> | Call<LeaveRequest, null>;

export interface RunsCast {
  readonly kind: 'runs';
  /** Of its lock. */
  readonly key: Key;
  readonly runner: Pid;
}

export interface StartedCast {
  readonly kind: 'started';
  readonly runner: Pid;
  readonly singleton: Pid;
}

export interface LooksCast {
  readonly kind: 'looks';
  readonly key: Key;
  readonly looker: Pid;
}

export interface TakenCast {
  readonly kind: 'taken';
  readonly key: Key;
  readonly runner: Pid;
}

export type NamesCast = RunsCast | StartedCast | LooksCast | TakenCast;

const TAKEN: Atom = nameAtom('taken');

export function takenTerm(runner: Pid): unknown {
  return tuple2(TAKEN, runner);
}

/** Whether another runner than this one has the lock. */
export function isTakenFrom(runner: Pid, message: unknown): boolean {
  return isTagged(message, TAKEN, 2) && !runner.equals(message[1]);
}

const isAnything: Shape = () => true;

const isPlacing: Shape = union({
  offer: { module: isText, exported: isText },
  start: {
    key: isAnything,
    module: isText,
    exported: isText,
    args: listOf(isAnything),
    shutdown: (value) => isWait(value) || value === 'infinity' || value === 'brutalKill',
    idleMs: orNull(isWait),
    isNext: isFlag,
  },
});
const isLeaving: Shape = union({ leave: {} });
export const isNamesRequest: Shape = (request) => isPlacing(request) || isLeaving(request);
const isTakenCast: Shape = union({ taken: { key: isText, runner: isPid } });
const isOwnCast: Shape = union({
  runs: { key: isText, runner: isPid },
  started: { runner: isPid, singleton: isPid },
  looks: { key: isText, looker: isPid },
});
export const isNamesCast: Shape = (cast) => isOwnCast(cast) || isTakenCast(cast);
