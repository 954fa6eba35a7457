/** Draws the requests for locks and roles in a run: their kinds, options, durations and cancellations. */
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { Parameters } from './parameters.ts';

export interface LockSpec {
  readonly requests: readonly [least: number, most: number];
  /** Each machine gets one of these. Default: `LEASES_MS`. */
  readonly leasesMs?: readonly number[];
  /** All callers want one lock, some in bursts. They hold it briefly, and most of them time out. */
  readonly isCrowd?: true;
  /** Nodes ask for one lock many times in a row, so that it stays with them. */
  readonly isHot?: true;
  /** Leaders, singletons, `{ global }` names, cron and once are used too. */
  readonly hasRoles?: true;
  /** The registers fail in every way that their interface allows (unreliable-registers.ts). Requires `isSmall`. */
  readonly isBackendUnreliable?: true;
  /** With small limits, a new voter indexes one key per timer. If its timers are late, listings wait for minutes. */
  readonly hasPunctualTimers?: true;
}

export interface LockParameters {
  readonly requests: number;
  readonly isCrowd: boolean;
  readonly isHot: boolean;
  readonly hasRoles: boolean;
  readonly keys: number;
  /** The lease duration of each machine. */
  readonly leasesMs: readonly number[];
  /** Every node always holds a lock of its own. Otherwise an idle lease would end and hide a stranded request. */
  readonly keepsLeases: boolean;
  /** The machine with the slowest clock, and whether its timers are late too. */
  readonly slowest: number;
  readonly hasLateTimers: boolean;
  /** The shares of the requests that steal, and that allow a fenced takeover. */
  readonly steals: number;
  readonly fenced: number;
  /** The shares of backend operations that fail or are delayed, and of hints that are lost. */
  readonly backendFaults: number;
  readonly backendDelays: number;
  readonly lostHints: number;
}

/** `process` is `Paxtor.lock`. */
export const LOCK_KINDS = ['process', 'withLock', 'withLocks'] as const;
export const ROLE_KINDS = ['leader', 'singleton', 'global', 'once'] as const;
export type RequestKind = (typeof LOCK_KINDS | typeof ROLE_KINDS)[number];

export interface PlannedRequest {
  readonly id: number;
  readonly atMs: number;
  readonly place: number;
  readonly kind: RequestKind;
  /** `withLocks` also takes the next key. */
  readonly key: number;
  /** Infinity for a shared lock. */
  readonly permits: number;
  readonly mode: 'wait' | 'ifAvailable' | 'steal';
  readonly isFenced: boolean;
  readonly holdMs: number;
  readonly timeoutMs: number;
  readonly cancel: Cancellation | null;
}

/** `abort` ends only the wait. The others end the calling process, whether it waits or holds. */
export interface Cancellation {
  readonly how: 'abort' | 'exit' | 'kill';
  /** At a release or grant of the same key, the cancellation races with the request's own grant. */
  readonly from: 'request' | 'handoff';
  readonly afterMs: number;
}

const BURST_MS = 100;
/** The requests of one node in a row. */
const STREAK = 30;
const LEASES_MS: readonly number[] = [250, 500, 1000, 2000];

/**
 * Draws the parameters of a lock workload. A reset waits for the lease duration of the node that makes it, so a run
 * with resets has one duration.
 */
export function drawLockParameters(
  random: Random,
  spec: LockSpec,
  machines: number,
  mayReset: boolean,
): LockParameters {
  const [least, most] = spec.requests;
  const drawLease = (): number => random.pick(spec.leasesMs ?? LEASES_MS);
  const commonMs = mayReset || random.chance(0.5) ? drawLease() : null;
  return {
    requests: least + random.below(most - least + 1),
    isCrowd: spec.isCrowd ?? false,
    isHot: spec.isHot ?? false,
    hasRoles: spec.hasRoles ?? false,
    // With many keys, no later change of a queue cleans up after an abandoned request.
    keys: random.pick(spec.isBackendUnreliable && !spec.hasRoles ? [1, 2, 10] : [1, 1, 2, 3]),
    leasesMs: Array.from({ length: machines }, () => commonMs ?? drawLease()),
    keepsLeases: random.chance(spec.isBackendUnreliable ? 0.8 : 0.3),
    slowest: random.below(machines),
    hasLateTimers: random.chance(0.4) && spec.hasPunctualTimers !== true,
    steals: random.pick([0, 0, 0, 0.1]),
    fenced: random.pick([0, 0, 0.3]),
    backendFaults: spec.isBackendUnreliable ? random.pick([0.03, 0.1, 0.3, ...(spec.hasRoles ? [0] : [])]) : 0,
    backendDelays: spec.isBackendUnreliable ? random.pick([0, 0.05, 0.2]) : 0,
    lostHints: spec.isBackendUnreliable ? random.pick([0, 0.3, 1]) : 0,
  };
}

/** An exclusive request that waits indefinitely. */
export function plainRequest(id: number, kind: RequestKind, place: number, key: number): PlannedRequest {
  const options = { permits: 1, mode: 'wait', isFenced: false, timeoutMs: Infinity } as const;
  return { id, atMs: 0, place, kind, key, holdMs: 0, cancel: null, ...options };
}

export function drawRequest(random: Random, parameters: Parameters, locks: LockParameters, id: number): PlannedRequest {
  const place = random.below(parameters.machines);
  const leaseMs = locks.leasesMs[place] as number;
  const kind = random.pick<RequestKind>(locks.hasRoles && random.chance(0.7) ? ROLE_KINDS : LOCK_KINDS);
  const hasModes = kind === 'withLock' || kind === 'withLocks';
  const mode = random.chance(locks.steals) ? 'steal' : random.chance(0.1) ? 'ifAvailable' : 'wait';
  const request: PlannedRequest = {
    id,
    atMs: random.between(0, parameters.busyMs * 0.95),
    place,
    kind,
    key: random.below(locks.keys),
    permits: hasModes ? random.pick([1, 1, 2, 3, Infinity]) : 1,
    mode: hasModes ? mode : 'wait',
    isFenced: random.chance(locks.fenced),
    holdMs: random.between(0, random.pick([1, 40, leaseMs / 2, Math.min(2 * leaseMs, 2000)])),
    timeoutMs: random.chance(0.25) ? random.between(1, random.pick([40, 2 * leaseMs])) : Infinity,
    cancel: random.chance(0.35) ? drawCancellation(random, leaseMs, parameters.latencyMs[1]) : null,
  };
  if (locks.isHot) return inStreak(request, random, parameters);
  if (!locks.isCrowd) return request;
  const atMs = random.chance(0.2) ? request.atMs - (request.atMs % BURST_MS) : request.atMs;
  const timeoutMs = random.chance(0.9) ? BURST_MS : Infinity;
  return { ...request, atMs, key: 0, holdMs: request.holdMs % 40, timeoutMs };
}

/** Two of three streaks overlap with the one before. Other nodes make a few requests during and directly after each. */
function inStreak(request: PlannedRequest, random: Random, { machines, busyMs }: Parameters): PlannedRequest {
  const [streak, position] = [Math.floor(request.id / STREAK), request.id % STREAK];
  const startMs = (busyMs / 2 + Math.floor(streak / 3) * 700 + ([0, 400, 460][streak % 3] as number)) % busyMs;
  const plain = { ...plainRequest(request.id, 'withLock', streak % machines, 0), holdMs: request.holdMs % 2 };
  if (position === 0)
    return { ...plain, place: request.place, mode: 'ifAvailable', atMs: startMs + random.between(120, 200) };
  const atMs = startMs + 4 * position;
  return random.chance(0.04) ? { ...request, atMs, key: 0, holdMs: request.holdMs % 80 } : { ...plain, atMs };
}

function drawCancellation(random: Random, leaseMs: number, latencyMs: number): Cancellation {
  const how = random.pick(['abort', 'abort', 'exit', 'kill'] as const);
  if (random.chance(0.5)) return { how, from: 'request', afterMs: random.between(0, random.pick([20, leaseMs])) };
  return { how, from: 'handoff', afterMs: random.between(0, random.pick([0, 6 * latencyMs])) };
}

export function describeLocks(locks: LockParameters): string {
  return (
    `${locks.requests} requests for ${locks.keys} locks (steals ${locks.steals}, fenced ${locks.fenced}), ` +
    `leases of ${locks.leasesMs.join(', ')} ms, slowest clock on n${locks.slowest + 1}, ` +
    `backend faults ${locks.backendFaults}, delays ${locks.backendDelays}, lost hints ${locks.lostHints}`
  );
}
