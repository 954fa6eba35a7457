/**
 * Merges the event logs of all nodes into one list. An event that repeats, or that several nodes report, becomes one
 * entry.
 */
import type { NodeEvent, ObservedNode } from '../api-types.ts';

export interface MergedEvent extends NodeEvent {
  /** The node that reported the displayed occurrence. */
  readonly node: string;
}

/** Reports that different nodes make within this time are considered to be about the same event. */
const SAME_MS = 10_000;

/** The newest entry comes first. With `kind`, only events of that kind are returned. */
export function mergeEvents(
  nodes: readonly ObservedNode[],
  most: number,
  kind?: NodeEvent['kind'],
): readonly MergedEvent[] {
  const all = nodes
    .flatMap(({ node, report }) => (report?.events ?? []).map((one): MergedEvent => ({ ...one, node })))
    .sort((a, b) => b.atMs - a.atMs)
    .filter((one, _i, every) => (kind === undefined ? !isRedundant(one, every) : one.kind === kind));
  const groups: [MergedEvent, ...MergedEvent[]][] = [];
  for (const one of all) {
    const group = groups.find(([newest]) => isSame(one, newest));
    if (group === undefined) groups.push([one]);
    else group.push(one);
  }
  return groups.slice(0, most).map(summarize);
}

/** It stays the same when the event occurs again, so that its element stays open. */
export function identityOf({ kind, subject, child, text, stack, node, number }: MergedEvent): string {
  return kind === 'crash' || kind === 'child'
    ? JSON.stringify([kind, subject, child, text, stack])
    : `${node} ${number}`;
}

/** A group is shown as its newest event. A group of stalls keeps that time, but describes the longest stall. */
function summarize(group: readonly [MergedEvent, ...MergedEvent[]]): MergedEvent {
  const [newest] = group;
  const worst = group.reduce((a, b) => ((b.durationMs ?? 0) > (a.durationMs ?? 0) ? b : a));
  const counted: readonly MergedEvent[] = isClusterWide(newest)
    ? group.filter(({ node }) => node === newest.node)
    : group;
  return { ...worst, atMs: newest.atMs, times: counted.reduce((sum, { times }) => sum + times, 0) };
}

const AFTER_MS = 1000;

/** The start of a stall is redundant after its end, and a supervisor's report of an exit beside the crash report. */
function isRedundant(
  { kind, node, subject, atMs, text, durationMs }: MergedEvent,
  all: readonly MergedEvent[],
): boolean {
  if (kind === 'stall' && durationMs === null)
    return all.some(
      (one) => one.node === node && one.subject === subject && one.durationMs !== null && one.atMs >= atMs,
    );
  return (
    kind === 'child' &&
    all.some(
      (one) =>
        one.kind === 'crash' && one.node === node && text.endsWith(one.text) && Math.abs(one.atMs - atMs) < AFTER_MS,
    )
  );
}

/** Several nodes report the same occurrence of these events, so only the reports of one node are counted. */
const isClusterWide = ({ kind }: MergedEvent): boolean => kind === 'up' || kind === 'down' || kind === 'log';

function isSame(one: MergedEvent, other: MergedEvent): boolean {
  if (one.kind !== other.kind || one.subject !== other.subject || one.child !== other.child) return false;
  if (String(one.stack) !== String(other.stack)) return false;
  if ((one.durationMs === null) !== (other.durationMs === null)) return false;
  if (one.kind === 'stall') return one.node === other.node || Math.abs(one.atMs - other.atMs) < SAME_MS;
  if (one.kind !== 'up' && one.kind !== 'down' && one.text !== other.text) return false;
  return !isClusterWide(one) || Math.abs(one.atMs - other.atMs) < SAME_MS;
}
