/** The requests to the runner of a singleton, and to the process `Paxtor.Names` of another node. */
import type { Atom, Self } from '../../../runtime/index.ts';
import { nameAtom } from '../../../runtime/internal.ts';
import { CallError, type ServerRef, type Shutdown } from '../../../supervisors/index.ts';
import { callServer } from '../../../supervisors/server/call.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import { isText, isWait, listOf, orNull, union, type Shape } from '../../server/shape.ts';
import { lockKey } from '../service/queue.ts';

export const NAMES_SERVER: Atom = nameAtom('Paxtor.Names');

/** Asks a runner for its process. It answers `{ok, Pid, Token, ClassId}`, `{error, Reason}` or `again`. */
export const WHERE: Atom = nameAtom('where');
/** Asks a runner to leave its node. It answers when it has left, or if no other node can run the singleton. */
export const MOVE: Atom = nameAtom('move');
/** This runner does not run the singleton, so the caller must look it up again. */
export const AGAIN: Atom = nameAtom('again');
export const OK: Atom = nameAtom('ok');
export const ERROR: Atom = nameAtom('error');

/** A start in the form that other nodes understand. */
export interface SentStart {
  readonly module: string;
  readonly exported: string;
  readonly args: readonly unknown[];
  readonly thread: unknown;
}

/** The reply is the number of singletons on the node, or null if it cannot run this one. */
export interface OfferRequest {
  readonly kind: 'offer';
  readonly module: string;
  readonly exported: string;
}

/** The reply is the pid of the new runner, or null. */
export interface StartRequest extends SentStart {
  readonly kind: 'start';
  readonly key: unknown;
  readonly shutdown: Shutdown;
  readonly idleMs: number | null;
  readonly classId: string | null;
  readonly role: RunnerRole;
}

/** `onDemand` runs only if the name is free. `successor` waits briefly for it, and `standby` indefinitely. */
export type RunnerRole = 'onDemand' | 'successor' | 'standby';

const isAnything: Shape = () => true;

export const isNamesRequest: Shape = union({
  offer: { module: isText, exported: isText },
  start: {
    key: isAnything,
    module: isText,
    exported: isText,
    args: listOf(isAnything),
    shutdown: (value) => isWait(value) || value === 'infinity' || value === 'brutalKill',
    idleMs: orNull(isWait),
    classId: orNull(isText),
    role: (value) => value === 'onDemand' || value === 'successor',
  },
});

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
