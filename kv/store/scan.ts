/** Iterates over the keys of a bucket for `PaxosKV.keys`, `PaxosKV.scan` and `kv.list`. */
import { abortWith, type Scheduler } from '../../runtime/internal.ts';
import { streamCells, type ListingCaller } from '../bucket/list-keys.ts';
import type { CheckedListingOptions } from '../bucket/operations/kv-options.ts';
import { refuseUnanswered } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../calls/scheduler.ts';
import { decodeKey } from '../key.ts';
import { within } from '../waiting.ts';
import { admit, READER_BYTES, type Call } from '../calls/capacity.ts';
import { isVersionsKey } from './versions.ts';

/** A live key. `stored` is its encoded value, or null if the page does not carry the value. */
export interface Listed {
  readonly key: unknown;
  readonly stored: unknown;
}

/** `limit` only sizes the pages. The consumer ends the iteration, because it may skip keys. */
export type Listing = CheckedListingOptions & { readonly valueBytes?: number };

/** Yields the keys that users can see, in order. Without a quorum it yields null and ends. */
export async function* listedPages(
  at: Scheduler,
  listing: Listing,
  caller: ListingCaller,
): AsyncGenerator<Listed[] | null> {
  for await (const cells of streamCells(at, listing.bucket, listing.selector, caller, listing)) {
    if (cells === null) return yield null;
    yield cells
      .filter(([, cell]) => cell.live)
      .map(([key, cell]) => ({ key: decodeKey(key), stored: cell.value }))
      .filter(({ key }) => !isVersionsKey(key));
  }
}

/** `listedPages` for an iterator of the public API. Each page is a call, which `signal` and `ended` abort. */
export async function* scanPages(
  at: Scheduler | null,
  listing: Listing,
  signal: AbortSignal | undefined,
  ended: AbortController,
): AsyncGenerator<Listed[], void> {
  if (at === null) return refuseNoNode();
  const pages = listedPages(at, listing, { signal: ended.signal });
  // The caller's signal has a listener only during a wait, because an iterator may be dropped without being ended.
  const nextPage = (call: Call): Promise<IteratorResult<Listed[] | null> | null> => {
    call.holds(READER_BYTES);
    const unlisten = abortWith(signal, ended);
    return within(pages.next(), at.env, Infinity, ended.signal).finally(unlisten);
  };
  for (;;) {
    const next = await admit(nextPage, at);
    if (next?.done === true) return;
    yield next?.value ?? (await refuseUnanswered(at, listing.bucket));
  }
}
