/** The callers of `Paxtor.lock`, `withLock` and `withLocks`, and what they do while they hold a lock. */
import type { LockHold } from '../../../kv/coordination/locks/hold.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import { FencedWrites } from './fenced-writes.ts';
import { isHolding, type Holder, type LockChecks } from './lock-checks.ts';
import type { LockParameters, PlannedRequest } from './lock-plan.ts';
import type { Hold, Quorate, Self } from './system.ts';
import type { World } from './world.ts';

/** A request that runs in a process of its own. */
export interface Call {
  readonly name: string;
  readonly request: PlannedRequest;
  readonly self: Self;
  readonly life: Incarnation;
  readonly quorate: Quorate;
  readonly sinceMs: number;
  readonly wait: {
    readonly signal: AbortSignal;
    readonly timeoutMs: number;
    readonly takeover: 'fenced' | 'exclusive';
  };
  /** Whether the request was made after the faults had healed. Such a request is repeated until it succeeds. */
  readonly isProbe: boolean;
}

export interface CallerContext {
  readonly world: World;
  readonly locks: LockParameters;
  readonly checks: LockChecks;
  /** Whether the run has no faults. */
  readonly isCalm: boolean;
  /** Whether no other request has been open since this one was made. */
  hasBeenAlone(id: number): boolean;
  /** Called when a lock or role with this key has been granted. */
  onGranted(key: number): void;
}

/**
 * The time within which a run without faults queues a request and grants a free lock. It is below the polling interval.
 */
export function promptMs({ parameters }: World): number {
  return 500 + 80 * parameters.latencyMs[1];
}

export function sleepOn(life: Incarnation, ms: number): Promise<void> {
  return new Promise((resolve) => life.after(ms, '', resolve));
}

/**
 * A shutdown must not take the lock from a function that still runs. The overlap itself cannot be observed here,
 * because a simulated OS process ends together with `stop()`.
 */
function failOnHandover(hold: LockHold, { name }: Call, world: World, isRunning: () => boolean): void {
  const onEvent = hold.onEvent.bind(hold);
  hold.onEvent = (event) => {
    if (event.kind === 'lost' && event.reason === 'lock_stopped' && isRunning())
      world.fail(new Violation(`a shutdown has taken the lock of ${name}, whose function is running`));
    onEvent(event);
  };
}

/** Some holders that are told of a shutdown continue for longer than both of its rounds. */
async function outlastShutdown({ request, life }: Call, { signal }: Hold): Promise<void> {
  const isToldToStop = (signal.reason as { code?: string } | undefined)?.code === 'stopped';
  if (isToldToStop && request.id % 8 !== 0) await sleepOn(life, 12_000);
}

export class LockCallers {
  readonly writes: FencedWrites;
  /** The ids of the requests whose function is running. A function keeps running after it has lost its lock. */
  readonly working: Set<number> = new Set();
  readonly #context: CallerContext;
  /** The grants so far, for the FIFO check. They are recorded only in runs without faults and steals. */
  readonly #grants: { readonly call: Call; readonly token: number }[] = [];

  constructor(context: CallerContext) {
    this.#context = context;
    this.writes = new FencedWrites(context.world);
  }

  async process(call: Call): Promise<void> {
    const { Paxtor } = this.#context.world.system;
    const { request, self, wait } = call;
    let hold = await Paxtor.lock(request.key, { ...wait, self });
    if (request.id % 4 === 0) {
      // The lock is reentrant, so the second hold keeps it.
      const first = hold;
      hold = await Paxtor.lock(request.key, { ...wait, self });
      await first.release();
    }
    this.#onHeld(call, hold, { isActive: () => !self.signal.aborted && hold.state !== 'released' });
    await sleepOn(call.life, request.holdMs);
    await hold.release();
  }

  async withLocks(call: Call): Promise<void> {
    const { world, locks, checks } = this.#context;
    const { request, self, life } = call;
    const { key, permits, mode, kind } = request;
    const keys = kind === 'withLock' ? [key] : [...new Set([key, (key + 1) % locks.keys])];
    const options = {
      ...(permits === Infinity ? { mode: 'shared' as const } : { permits }),
      ifAvailable: mode === 'ifAvailable',
      steal: mode === 'steal',
      ...call.wait,
    };
    const steals =
      mode === 'steal' ? keys.map((one) => ({ resource: `lock ${one}`, token: null as number | null })) : [];
    checks.steals.push(...steals);
    // A function loses all of its locks when one of them is stolen, or when its caller is killed.
    const isPromiseVoid = (): boolean =>
      (keys.length > 1 && locks.steals > 0) || (self.signal.aborted && request.cancel !== null);
    const work = async (holds: readonly Hold[] | null): Promise<void> => {
      if (holds === null) {
        if (this.#context.isCalm && locks.isHot && this.#context.hasBeenAlone(request.id))
          world.fail(new Violation(`${call.name} was told that a free lock is held`));
        return;
      }
      for (const [i, steal] of steals.entries()) steal.token = (holds[i] as Hold).token;
      this.working.add(request.id);
      for (const hold of holds) {
        failOnHandover(hold as LockHold, call, world, () => this.working.has(request.id));
        this.#onHeld(call, hold, { isActive: () => isHolding(hold), isPromiseVoid });
      }
      await sleepOn(life, request.holdMs);
      await outlastShutdown(call, holds[0] as Hold);
      this.working.delete(request.id);
      if (holds.some(({ state, signal }) => state === 'lost' && !signal.aborted))
        world.fail(new Violation(`${call.name} has lost a lock, but its signal has not aborted`));
    };
    if (kind === 'withLocks') await world.system.withLocks(keys, options, work);
    else await world.system.withLock(key, options, (hold: Hold | null) => work(hold && [hold]));
  }

  #onHeld(call: Call, hold: Hold, state: Pick<Holder, 'isActive' | 'isPromiseVoid'>): void {
    const { world, locks, checks, isCalm } = this.#context;
    const { name, life, quorate, request } = call;
    const { permits, isFenced } = request;
    if (life.isOver || !state.isActive()) return;
    if (hold.remainingMs() === 0) world.fail(new Violation(`${name} was started after its deadline`));
    checks.onHeld({ name, resource: `lock ${String(hold.key)}`, life, hold, permits, isFenced, ...state });
    this.#context.onGranted(request.key);
    const isUndisturbed = isCalm && locks.steals === 0;
    if (isUndisturbed && request.kind !== 'withLocks') this.#checkOrder(call, hold.token);
    if (!hold.isExclusive) return;
    const writer = { name, life, quorate, hold };
    this.writes.writeAfter(0, { ...writer, isLast: () => isUndisturbed && state.isActive() });
    this.writes.writeAfter(2 * request.holdMs, { ...writer, isLast: () => false });
  }

  #checkOrder(call: Call, token: number): void {
    const { world } = this.#context;
    const overtaker = this.#grants.find(
      (other) =>
        other.call.request.key === call.request.key &&
        other.token < token &&
        other.call.sinceMs > call.sinceMs + promptMs(world),
    );
    if (overtaker !== undefined)
      world.fail(new Violation(`${overtaker.call.name} got the lock before the earlier ${call.name}`));
    this.#grants.push({ call, token });
  }
}
