/** Helpers that wait in real time, with a deadline. */
import { setTimeout as delay } from 'node:timers/promises';

export function deadlineExceeded(deadlineMs: number, whatFor: string): Error {
  return new Error(`Timed out after ${deadlineMs} ms waiting for ${whatFor}`);
}

/** Polls until the condition holds. At the deadline it rejects with `whatFor`, which may describe the current state. */
export async function until(
  condition: () => boolean | Promise<boolean>,
  whatFor: string | (() => string | Promise<string>) = String(condition),
  deadlineMs = 120_000,
): Promise<void> {
  const deadlineAt = performance.now() + deadlineMs;
  while (!(await condition())) {
    if (performance.now() > deadlineAt) {
      throw deadlineExceeded(deadlineMs, typeof whatFor === 'string' ? whatFor : await whatFor());
    }
    await delay(5);
  }
}

/**
 * Settles like the promise, but rejects if a timer of `timerMs`, started now, fires first. This is more robust than
 * measuring the elapsed time, because a busy machine delays the timer too.
 */
export function beforeTimer<T>(timerMs: number, promise: Promise<T>): Promise<T> {
  const controller = new AbortController();
  const late = delay(timerMs, undefined, { signal: controller.signal }).then(() => {
    throw new Error(`The promise did not settle before a timer of ${timerMs} ms fired`);
  });
  return Promise.race([promise, late]).finally(() => controller.abort());
}
