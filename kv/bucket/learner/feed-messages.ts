/**
 * The messages between a learner and a watcher, which may be on different nodes:
 *
 * ```
 * { learned, Id, Bytes }      to the watcher: a sequence of chosen cells, purged keys and gaps
 * { taken, Pid, Id, Count }   to the learner: Count entries were consumed, so that many more may be sent
 * ```
 *
 * The watcher chooses `Id`. A watcher on the learner's thread receives the entries as objects instead of `Bytes`.
 */
import { messageOf, nameAtom, NodeLocal, tuple3 } from '../../../runtime/internal.ts';
import { isPid, isTagged, tuple, type Atom, type Pid } from '../../../runtime/index.ts';
import { unlessUnreadable } from '../../errors.ts';
import type { FeedEntry, GapReason } from './learner.ts';
import {
  type FieldReader,
  fieldsOf,
  malformed,
  readAll,
  readCell,
  readRest,
  readText,
  writeCell,
  writeText,
} from '../../storage/fields.ts';
import type { Selects } from '../../selector.ts';
import { assertHeld } from '../../storage/storable.ts';

const LEARNED: Atom = nameAtom('$learned');
const TAKEN: Atom = nameAtom('$taken');
const REASONS: readonly GapReason[] = ['restarted', 'overflow', 'missed', 'forgotten'];
const CELL = 0;
const PURGED = 1;
const GAP = 2;

export function learnedTerm(id: number, list: readonly FeedEntry[]): unknown {
  const bytes = fieldsOf((writer) => {
    for (const one of list) {
      if (one.kind === 'gap') writer.u16(GAP * 256 + REASONS.indexOf(one.reason));
      else {
        writer.u8(one.cell === null ? PURGED : CELL);
        writeText(writer, one.key);
        if (one.cell !== null) writeCell(writer, one.cell);
      }
    }
  });
  return tuple3(LEARNED, id, bytes);
}

/** Cells never change, so a watcher on the same thread can share them. That saves encoding and checking each one. */
export function sharedLearnedTerm(id: number, list: readonly FeedEntry[]): unknown {
  return tuple3(LEARNED, id, new NodeLocal(list));
}

export function isLearnedTerm(term: unknown): term is readonly [Atom, number, unknown] {
  return isTagged(term, LEARNED, 3);
}

export interface FeedMessage {
  /** The entries before the first invalid one. */
  readonly list: readonly FeedEntry[];
  /** The number of entries in the message, which the watcher acknowledges to restore the feed's credit. */
  readonly count: number;
  /** The reason why `list` is incomplete, or null if it is complete. */
  readonly fault: string | null;
}

export function readLearned(bytes: unknown, selects: Selects): FeedMessage {
  if (bytes instanceof NodeLocal) {
    const shared = bytes.value as readonly FeedEntry[];
    return { list: shared, count: shared.length, fault: null };
  }
  const list: FeedEntry[] = [];
  let count = 1;
  try {
    const all = readAll(bytes, (reader) => readRest(reader, readFeedEntry));
    count = all.length;
    for (const entry of all) {
      if (entry.kind === 'cell') {
        if (!selects(entry.key)) throw malformed('a watch feed contains a key that is not watched');
        assertHeld(entry.key, entry.cell);
      }
      list.push(entry);
    }
    return { list, count, fault: null };
  } catch (error) {
    return { list, count, fault: unlessUnreadable(error) ?? messageOf(error) };
  }
}

function readFeedEntry(reader: FieldReader): FeedEntry {
  const code = reader.u8();
  if (code === GAP) {
    const reason = REASONS[reader.u8()];
    if (reason !== undefined) return { kind: 'gap', reason };
  }
  if (code !== CELL && code !== PURGED) throw malformed('invalid entry in a watch feed');
  const key = readText(reader);
  return { kind: 'cell', key, cell: code === CELL ? readCell(reader) : null };
}

export function ackTerm(pid: Pid, id: number, count: number): unknown {
  return tuple(TAKEN, pid, id, count);
}

export function isAckTerm(term: unknown): term is readonly [Atom, Pid, number, number] {
  return isTagged(term, TAKEN, 4) && isPid(term[1]) && typeof term[2] === 'number' && typeof term[3] === 'number';
}
