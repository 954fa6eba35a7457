/**
 * What happened on all nodes, as one story: what several say of one thing, or one says again and again, is one line.
 */
import type { Happening, ObservedNode } from '../answers.ts';

export interface Told extends Happening {
  /** Who said it last. */
  readonly node: string;
  /** How often it was. */
  readonly times: number;
}

/** Within that time nodes speak of the same loss, or the same log line. */
const SAME_MS = 10_000;

/** The newest first. */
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

/** That a child ended is no news when it is said of the child that it crashed. */
function isToldByCrash({ kind, node, atMs, text }: Told, all: readonly Told[]): boolean {
  return (
    kind === 'child' &&
    all.some(
      (one) =>
        one.kind === 'crash' && one.node === node && text.endsWith(one.text) && Math.abs(one.atMs - atMs) < AFTER_MS,
    )
  );
}

/** Each node tells it of the same event. */
const isOfAll = ({ kind }: Told): boolean => kind === 'up' || kind === 'down' || kind === 'said';

function isSame(one: Told, other: Told): boolean {
  if (one.kind !== other.kind || one.subject !== other.subject || one.child !== other.child) return false;
  if (one.kind === 'slow') return one.node === other.node || Math.abs(one.atMs - other.atMs) < SAME_MS;
  if (one.kind !== 'up' && one.kind !== 'down' && one.text !== other.text) return false;
  return !isOfAll(one) || Math.abs(one.atMs - other.atMs) < SAME_MS;
}
