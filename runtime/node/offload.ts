/**
 * Offloaded calls: CPU-bound work on a thread where it holds up no process. The function is no process and gets only
 * its arguments.
 */
import { encodeTerm } from '../codec/terms.ts';
import { describeType, invalidArgument, invalidType } from '../invalid-argument.ts';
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
    throw invalidArgument(
      'offload',
      'arguments',
      'a module, an export name and an array',
      [module, exported, args].map(describeType),
    );
  }
  assertKnown(options, { signal: true }, 'offload');
  const { signal } = options;
  if (signal !== undefined && !(signal instanceof AbortSignal)) {
    throw invalidType('offload', 'signal', 'an AbortSignal', signal);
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
