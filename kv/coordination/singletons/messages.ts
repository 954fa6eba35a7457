/** The requests to the runner of a singleton, and to the process `Paxtor.Names` of another node. */
import type { Atom, Self } from '../../../runtime/index.ts';
import { nameAtom } from '../../../runtime/internal.ts';
import { CallError, type ServerRef, type Shutdown } from '../../../supervisors/index.ts';
import { callServer } from '../../../supervisors/server/call.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import { isBoolean, isString, isDuration, listOf, orNull, union, type Shape } from '../../servers/shape.ts';
import { lockKey } from '../lock-server/queue.ts';

export const NAMES_SERVER: Atom = nameAtom('Paxtor.Names');

/** Asks a runner for its process. It answers `{ok, Pid, Token, ClassId}`, `{error, Reason}` or `again`. */
export const WHERE: Atom = nameAtom('where');
/** Like `WHERE`, from a process that caches the answer for its thread until it exits. */
export const LOCATE: Atom = nameAtom('locate');
/** Before a planned stop, a runner tells those processes to exit, so that no cast is sent to the former singleton. */
export const RECALL: Atom = nameAtom('recall');
/**
 * `{move, Node}` asks a runner to leave for that node, or with null for any other node. It answers when it has left, or
 * if no such node can run the singleton.
 */
export const MOVE: Atom = nameAtom('move');
/** This runner does not run the singleton, so the caller must look it up again. */
export const AGAIN: Atom = nameAtom('again');
export const OK: Atom = nameAtom('ok');
export const ERROR: Atom = nameAtom('error');

/** The `start` of a child spec, in a form that can be sent to other nodes. */
export interface SentStart {
  readonly module: string;
  readonly exported: string;
  readonly args: readonly unknown[];
  readonly thread: unknown;
}

/** The reply is an `Offer`, or null if the node cannot run this class. */
export interface OfferRequest {
  readonly kind: 'offer';
  readonly module: string;
  readonly exported: string;
}

export interface Offer {
  /** The number of singletons of all classes on the node. */
  readonly running: number;
  /** The time since the node's first offer for this class. */
  readonly ageMs: number;
}

/** The reply is the pid of the new runner, or null. */
export interface StartRequest extends SentStart {
  readonly kind: 'start';
  readonly key: unknown;
  readonly shutdown: Shutdown;
  readonly idleMs: number | null;
  readonly classId: string | null;
  readonly isPinned: boolean;
  readonly role: RunnerRole;
}

/** `onDemand` runs only if the name is free. `successor` waits briefly for it, and `standby` indefinitely. */
export type RunnerRole = 'onDemand' | 'successor' | 'standby';

const isAnything: Shape = () => true;

export const isNamesRequest: Shape = union({
  offer: { module: isString, exported: isString },
  start: {
    key: isAnything,
    module: isString,
    exported: isString,
    args: listOf(isAnything),
    shutdown: (value) => isDuration(value) || value === 'infinity' || value === 'brutalKill',
    idleMs: orNull(isDuration),
    classId: orNull(isString),
    isPinned: isBoolean,
    role: (value) => value === 'onDemand' || value === 'successor',
  },
});

export function classKey({ module, exported }: Pick<SentStart, 'module' | 'exported'>): string {
  return `${module} ${exported}`;
}

/** @throws `invalid_value` */
export function singletonKey(operation: string, key: unknown): RegisterKey {
  return lockKey(operation, 'singleton', key);
}

/** Resolves to null if the server has exited, is unreachable or does not answer in time. */
export async function askOrNull(self: Self, server: ServerRef, request: unknown, timeoutMs: number): Promise<unknown> {
  try {
    return await callServer(self, server, request, timeoutMs);
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}
