/**
 * What a faulty member may answer: lists of keys, feeds of watches, pages of snapshots. Each is refused as `bad_frame`,
 * or all keys in it that have a value are found again under the term that is listed for them.
 */
import assert from 'node:assert/strict';
import { pageTerm, readSnapshot } from '../../kv/bucket/acceptor/snapshots.ts';
import { learnedTerm, readLearned } from '../../kv/bucket/learner/feed-terms.ts';
import type { Fed } from '../../kv/bucket/learner/learner.ts';
import { readPart, writePart } from '../../kv/bucket/listing.ts';
import { assertEntry } from '../../kv/storage/storable.ts';
import { unlessUnreadable } from '../../kv/errors.ts';
import { decodeKey } from '../../kv/key.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import type { Cell, Key, KeyedEntry } from '../../kv/paxos/messages.ts';
import { canonicalKey } from '../../runtime/codec/canonical.ts';
import { tuple } from '../../runtime/index.ts';
import { CHOSEN } from '../kv/kit/chosen.ts';
import { mutate } from './mutate.ts';
import type { Target } from './targets.ts';

type Held = readonly [Key, { readonly cell: Cell | null }];

function assertNamable(key: Key): void {
  const term = decodeKey(key);
  // members compile no patterns, and so take one that is none (SECURITY.md)
  if (!key.includes('\x06regexp')) assert.equal(canonicalKey(term, true), key);
}

/** `read` gives what it has taken; null or `bad_frame` when it refuses. */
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
      // after more changes hardly any is still a term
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
    (entries) => writePart({ next: 1, entries }, null),
    (bytes) => readPart(bytes).entries,
  );
}

export function createFeeds(): Target {
  const fedOf = ([key, { cell }]: KeyedEntry): Fed => ({ kind: 'cell', key, cell });
  return answers(
    'feeds',
    (entries) => (learnedTerm(1, entries.map(fedOf)) as unknown[])[2],
    (bytes) => {
      const { list, fault } = readLearned(bytes, () => true);
      return fault === null ? list.flatMap((fed): Held[] => (fed.kind === 'cell' ? [[fed.key, fed]] : [])) : null;
    },
  );
}

/** `judge`: the acceptor's, or another for a control. */
export function createPages(judge: (one: KeyedEntry) => void = assertEntry): Target {
  const me = { name: 'n1@h', id: 'r1', boot: 1 };
  const pageOf = (entries: readonly KeyedEntry[]): unknown[] =>
    pageTerm(
      { me },
      { id: 1, state: { epoch: 1, floor: ZERO, clock: 2, entries }, starts: [0, 0] },
      { page: 1, ticket: 't' },
    ) as unknown[];
  const head = pageOf([['', CHOSEN]]).slice(0, 3);
  return answers(
    'pages of snapshots',
    (entries) => pageOf(entries)[3],
    (bytes) => {
      const taken: KeyedEntry[] = [];
      readSnapshot(tuple(...head, bytes), 0, (one) => {
        judge(one);
        taken.push(one);
      });
      return taken;
    },
  );
}
