/** A result that can be awaited as an array, or iterated with one page in memory. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { ownPromise } from '../../calls/output-gate.ts';
import { currentScheduler } from '../../calls/scheduler.ts';

/** Await it for an array of all items, or iterate over it to hold only one page at a time. */
export interface Listing<T> extends Promise<T[]>, AsyncIterable<T> {}

/** `check` runs at once. It returns the function that reads, which runs when the result is awaited or iterated. */
export function listing<T>(check: () => (at: Scheduler) => AsyncIterable<T>): Listing<T> {
  // The listing uses the node of this call, wherever it is consumed.
  const start = (async () => [check(), currentScheduler()] as const)();
  start.catch(() => undefined);
  const iterate = async function* (): AsyncGenerator<T, void> {
    const [read, at] = await start;
    yield* read(at);
  };
  const collect = async (): Promise<T[]> => {
    const items = [];
    for await (const item of iterate()) items.push(item);
    return items;
  };
  let all: Promise<T[]> | undefined;
  return ownPromise<Listing<T>>({
    [Symbol.toStringTag]: 'Listing',
    [Symbol.asyncIterator]: iterate,
    // oxlint-disable-next-line unicorn/no-thenable -- It stands for the promise of all items.
    then: (onItems, onError) => (all ??= collect()).then(onItems, onError),
    catch: (onError) => (all ??= collect()).catch(onError),
    finally: (onEnd) => (all ??= collect()).finally(onEnd),
  });
}
