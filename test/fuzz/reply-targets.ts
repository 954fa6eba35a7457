/**
 * Fuzz targets for the replies of a faulty member: key lists, watch feeds and pages of a state transfer. A reply must
 * either be rejected as `bad_frame`, or each of its live keys must decode to a term that encodes to the same key.
 */
import assert from 'node:assert/strict';
import { learnedTerm, readLearned } from '../../kv/bucket/learner/feed-messages.ts';
import type { FeedEntry } from '../../kv/bucket/learner/learner.ts';
import { readKeysPage, writeKeysPage } from '../../kv/bucket/listing-pages.ts';
import { unlessUnreadable } from '../../kv/errors.ts';
import { decodeKey } from '../../kv/key.ts';
import { readPage } from '../../kv/membership/transfer-client.ts';
import { ALL_KEYS } from '../../kv/order.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import type { Cell, Key, KeyedEntry } from '../../kv/paxos/messages.ts';
import { writeEntry } from '../../kv/storage/entry-fields.ts';
import { fieldsOf, writeBallot, writeCount } from '../../kv/storage/fields.ts';
import { canonicalKey } from '../../runtime/codec/canonical.ts';
import { CHOSEN } from '../kv/kit/chosen-entry.ts';
import { mutate } from './mutate.ts';
import type { Target } from './targets.ts';

type Held = readonly [Key, { readonly cell: Cell | null }];

function assertNamable(key: Key): void {
  const term = decodeKey(key);
  // Members do not compile regular expressions, so they accept invalid patterns (see SECURITY.md).
  if (!key.includes('\x06regexp')) assert.equal(canonicalKey(term, true), key);
}

/**
 * Creates a fuzz target for replies that carry entries. `read` returns the entries that it accepted. To reject the
 * input, it returns null or throws `bad_frame`.
 */
function answers(
  name: string,
  write: (entries: readonly KeyedEntry[]) => unknown,
  read: (bytes: Uint8Array) => readonly Held[] | null,
): Target {
  return {
    name,
    weight: 1,
    make(random, { terms }) {
      const key = Buffer.from(random.pick(terms));
      // Only one byte is changed, because a key with more changes is rarely still a valid term.
      key[random.below(key.length)] = random.below(256);
      const bytes = write([[key.toString('latin1'), CHOSEN]]) as Uint8Array;
      return random.chance(0.6) ? bytes : mutate(random, bytes, terms);
    },
    run(input) {
      let taken: readonly Held[] | null;
      try {
        taken = read(input);
      } catch (error) {
        taken = unlessUnreadable(error);
      }
      for (const [key, held] of taken ?? []) if (held.cell?.live === true) assertNamable(key);
      return taken !== null;
    },
  };
}

export function createLists(): Target {
  return answers(
    'lists of keys',
    (entries) => writeKeysPage({ next: ALL_KEYS.to, entries }),
    (bytes) => readKeysPage(bytes, ALL_KEYS).entries,
  );
}

export function createFeeds(): Target {
  const fedOf = ([key, { cell }]: KeyedEntry): FeedEntry => ({ kind: 'cell', key, cell });
  return answers(
    'feeds',
    (entries) => (learnedTerm(1, entries.map(fedOf)) as unknown[])[2],
    (bytes) => {
      const { list, fault } = readLearned(bytes, () => true);
      return fault === null ? list.flatMap((fed): Held[] => (fed.kind === 'cell' ? [[fed.key, fed]] : [])) : null;
    },
  );
}

type ReadPage = (bytes: Uint8Array) => readonly KeyedEntry[];

/** A negative control passes another `read`. */
export function createPages(read: ReadPage = (bytes) => readPage(bytes, Infinity).entries): Target {
  const write = (entries: readonly KeyedEntry[]): Uint8Array =>
    fieldsOf((writer) => {
      writeBallot(writer, ZERO);
      for (const [position, [key, entry]] of entries.entries()) {
        writeCount(writer, position);
        writeEntry(writer, key, entry);
      }
    });
  return answers('pages of a state transfer', write, read);
}
