/**
 * Merges the event logs of all nodes into one list. An event that repeats, or that several nodes report, becomes one
 * entry.
 */
import type { Happening, ObservedNode } from '../answers.ts';

export interface Told extends Happening {
  /** The node that reported the displayed occurrence. */
  readonly node: string;
  /** The number of occurrences. */
  readonly times: number;
}

/** Reports that different nodes make within this time are considered to be about the same event. */
const SAME_MS = 10_000;

/** The newest entry comes first. With `kind`, only events of that kind are returned. */
export function tellAll(nodes: readonly ObservedNode[], most: number, kind?: Happening['kind']): readonly Told[] {
  const all = nodes
    .flatMap(({ node, figures }) => (figures?.happened ?? []).map((one): Told => ({ ...one, node, times: 1 })))
    .sort((a, b) => b.atMs - a.atMs)
    .filter((one, _i, every) => (kind === undefined ? !isToldByCrash(one, every) : one.kind === kind));
  const told: Told[] = [];
  for (const one of all) {
    const place = told.findIndex((other) => isSame(one, other));
    const known = told[place];
    if (known === undefined) told.push(one);
    else if (isOfAll(one)) told[place] = { ...known, times: known.times + (known.node === one.node ? 1 : 0) };
    else told[place] = { ...known, times: known.times + 1 };
  }
  return told.slice(0, most);
}

const AFTER_MS = 1000;

/** A supervisor's report of an exit is redundant if the same node also has the crash report of that child. */
function isToldByCrash({ kind, node, atMs, text }: Told, all: readonly Told[]): boolean {
  return (
    kind === 'child' &&
    all.some(
      (one) =>
        one.kind === 'crash' && one.node === node && text.endsWith(one.text) && Math.abs(one.atMs - atMs) < AFTER_MS,
    )
  );
}

/** Several nodes report the same occurrence of these events, so only the reports of one node are counted. */
const isOfAll = ({ kind }: Told): boolean => kind === 'up' || kind === 'down' || kind === 'said';

function isSame(one: Told, other: Told): boolean {
  if (one.kind !== other.kind || one.subject !== other.subject || one.child !== other.child) return false;
  if (one.kind === 'slow') return one.node === other.node || Math.abs(one.atMs - other.atMs) < SAME_MS;
  if (one.kind !== 'up' && one.kind !== 'down' && one.text !== other.text) return false;
  return !isOfAll(one) || Math.abs(one.atMs - other.atMs) < SAME_MS;
}
