/** Draws the calls of durable actors for a run: their methods, actors, calling nodes and times. */
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { Parameters } from './parameters.ts';

export interface ActorParameters {
  readonly calls: number;
  readonly keys: number;
  readonly idleMs: number;
  readonly queueMax: number;
  /** See `MailFaults`. */
  readonly kills: number;
}

const METHODS = ['read', 'read', 'read', 'add', 'add', 'addSlowly', 'addOrThrow', 'addTimer', 'forward'] as const;

export interface PlannedCall {
  readonly id: number;
  readonly atMs: number;
  readonly place: number;
  readonly key: number;
  readonly method: (typeof METHODS)[number];
  /** How long `addSlowly` takes, or when the timer of `addTimer` is due. */
  readonly delayMs: number;
  readonly timeoutMs: number;
  /** If set, the call has an idempotency key, and the next machine repeats it after this time. */
  readonly repeatMs: number | null;
}

/** A call with this deadline outlasts all faults, so it must not time out. */
export const LONG_TIMEOUT_MS = 300_000;
const BURST_MS = 200;

export function drawActorParameters(random: Random, [least, most]: readonly [number, number]): ActorParameters {
  return {
    calls: least + random.below(most - least + 1),
    keys: random.pick([1, 2, 4, 16]),
    idleMs: random.pick([10, 100, 60_000, 60_000]),
    queueMax: random.pick([3, 1000, 1000]),
    kills: 0,
  };
}

export function drawCalls(random: Random, { actors, machines, busyMs }: Parameters): PlannedCall[] {
  if (actors === null) return [];
  return Array.from({ length: actors.calls }, (_, i) => {
    const atMs = random.between(0, busyMs);
    const method = random.pick(METHODS);
    return {
      id: i + 1,
      // Calls in a burst share writes.
      atMs: random.chance(0.3) ? atMs - (atMs % BURST_MS) : atMs,
      place: random.below(machines),
      key: random.below(actors.keys),
      method,
      delayMs: random.between(0, method === 'addTimer' ? busyMs : random.pick([5, 100])),
      timeoutMs: random.chance(0.15) ? random.between(1, 500) : LONG_TIMEOUT_MS,
      repeatMs: method.startsWith('add') && random.chance(0.25) ? random.between(0, random.pick([10, 2000])) : null,
    };
  });
}

export function describeActors({ calls, keys, idleMs, queueMax }: ActorParameters): string {
  return `${calls} calls of ${keys} actors (idleMs ${idleMs}, queueMax ${queueMax})`;
}
