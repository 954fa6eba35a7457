/**
 * Offloaded calls: CPU-bound work on a thread where it holds up no process. The function is no process and gets only
 * its arguments.
 */
import { encodeTerm } from '../codec/terms.ts';
import { BadArgumentError } from '../errors.ts';
import { onAbort } from '../on-abort.ts';
import { assertKnown } from '../process/assert-options.ts';
import type { Scheduler } from '../process/scheduler.ts';

export interface OffloadOptions {
  /** Ends the work, also when it is in an endless loop; the call rejects with `aborted`. */
  readonly signal?: AbortSignal;
}

/** @param ended fires when the process that called has ended: nobody waits for the work any more */
export async function offloadFrom(
  scheduler: Scheduler,
  ended: AbortSignal | undefined,
  module: string,
  exported: string,
  args: readonly unknown[],
  options: OffloadOptions,
): Promise<unknown> {
  if (typeof module !== 'string' || typeof exported !== 'string' || !Array.isArray(args)) {
    throw new BadArgumentError('offload: takes a module, the name of an exported function, and an array of arguments');
  }
  assertKnown(options, { signal: true }, 'offload');
  const { signal } = options;
  if (signal !== undefined && !(signal instanceof AbortSignal)) {
    throw new BadArgumentError('offload: signal must be an AbortSignal');
  }
  const work = { module, exported, args: encodeTerm(args) };
  const own = new AbortController();
  const stops = [signal, ended].map((given) => {
    const abort = (): void => own.abort(given?.reason);
    if (given?.aborted === true) abort();
    return onAbort(given, abort);
  });
  try {
    return await scheduler.outside.offload(work, own.signal);
  } finally {
    for (const stop of stops) stop();
  }
}
