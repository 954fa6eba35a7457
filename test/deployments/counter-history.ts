/** Checks the journal of counter-program.ts. All instances append to one file, so its order is that of real time. */

/** The number of actors. With this many, nearly every fault hits the owner of an actor. */
export const KEYS = 6;
export const LEASE_MS = 1500;

/** `own` counts the increments of one caller. Without it, unknown calls could hide a call that was applied twice. */
export interface Counts {
  readonly total: number;
  readonly own: number;
}

export type CounterEvent =
  | { readonly kind: 'read' | 'increment' }
  | ({ readonly kind: 'reply' } & Counts)
  | { readonly kind: 'error'; readonly code: string; readonly outcome: string };

/** A caller calls one actor, and makes one call at a time. */
export type CounterEntry = CounterEvent & { readonly key: string; readonly caller: string; readonly osPid: number };

interface Caller {
  acknowledged: number;
  /** This also counts the increments that are in flight or have an unknown outcome. */
  possible: number;
  /** The amount that the caller's latest call adds, and the lowest total that the call may return. */
  step: number;
  least: number;
}

export function findViolations(entries: readonly CounterEntry[]): string[] {
  return [...new Set(entries.map(({ key }) => key))].flatMap((key) =>
    checkCounter(entries.filter((entry) => entry.key === key)).map((violation) => `counter ${key}: ${violation}`),
  );
}

function checkCounter(entries: readonly CounterEntry[]): string[] {
  const violations: string[] = [];
  const callers = new Map<string, Caller>();
  const incrementedTo = new Set<number>();
  let [highest, possible] = [0, 0];
  for (const entry of entries) {
    const caller = callers.get(entry.caller) ?? { acknowledged: 0, possible: 0, step: 0, least: 0 };
    callers.set(entry.caller, caller);
    if (entry.kind === 'reply') {
      const { total, own } = entry;
      caller.acknowledged += caller.step;
      if (total < caller.least || total > possible) violations.push(`${total} is not in ${caller.least}..${possible}`);
      if (own < caller.acknowledged || own > caller.possible)
        violations.push(`${own} calls of ${entry.caller} is not in ${caller.acknowledged}..${caller.possible}`);
      if (caller.step === 1 && incrementedTo.has(total)) violations.push(`${total} was acknowledged twice`);
      if (caller.step === 1) incrementedTo.add(total);
      highest = Math.max(highest, total);
    } else if (entry.kind !== 'error') {
      caller.step = entry.kind === 'increment' ? 1 : 0;
      caller.least = highest + caller.step;
      caller.possible += caller.step;
      possible += caller.step;
    } else if (entry.outcome === 'not-applied') {
      caller.possible -= caller.step;
      possible -= caller.step;
    }
  }
  return violations;
}
