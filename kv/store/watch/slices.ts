/**
 * Watches run on the application's thread, and a thousand changes for a thousand of them are a million events. So all
 * of a thread together have a slice of each turn; who comes after its end waits in line for one of the next.
 */
import type { Env } from '../../../runtime/index.ts';
import { afterTurn, Fifo, type Scheduler } from '../../../runtime/internal.ts';

const SLICE_MS = 10;
/** On a busy thread it is as long as the rest of the turn was, up to this. */
const SLICE_MS_MAX = 50;

interface Slice {
  endsAtMs: number;
  readonly waiting: Fifo<() => void>;
}

const slices: WeakMap<object, Slice> = new WeakMap();

/** Undefined: go on at once. Only what the caller does before its next `await` is sure to count. */
export function awaitSlice(at: Pick<Scheduler, 'env'>): Promise<void> | undefined {
  const slice = slices.get(at);
  if (slice === undefined) return void serve(at, at.env);
  if (slice.waiting.first === undefined && at.env.now() < slice.endsAtMs) return undefined;
  return new Promise((resolve) => slice.waiting.push(resolve));
}

async function serve(thread: object, env: Env): Promise<void> {
  const slice: Slice = { endsAtMs: env.now() + SLICE_MS, waiting: new Fifo() };
  slices.set(thread, slice);
  for (await afterTurn(env); slice.waiting.first !== undefined; await afterTurn(env)) {
    const restMs = env.now() - slice.endsAtMs;
    slice.endsAtMs = env.now() + Math.min(SLICE_MS_MAX, Math.max(SLICE_MS, restMs));
    do {
      slice.waiting.shift()?.();
      await Promise.resolve(); // it does its work
    } while (slice.waiting.first !== undefined && env.now() < slice.endsAtMs);
  }
  slices.delete(thread);
}
