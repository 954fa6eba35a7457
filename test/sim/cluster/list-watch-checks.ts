/** Checks the results of listings and watches against the writes. */
import type { WatchEvent } from '../../../kv/index.ts';
import { findUnexplained } from '../../kit/linearize.ts';
import { Violation } from '../invariants.ts';

export interface Step {
  readonly key: string;
  readonly kind: 'set' | 'delete' | 'get' | 'list';
  /** The logical time of the call. A `set` also writes this number as its value. */
  readonly calledAt: number;
  /** Infinity if the outcome is unknown. The call may then take effect at any time, or never. */
  answeredAt: number;
  /** The logical time at which the call ended, whether or not it succeeded. */
  endedAt: number;
  isRefused?: boolean;
  existed?: boolean;
  read?: number | null;
}

export interface Watch {
  readonly name: string;
  readonly keys: readonly string[];
  readonly events: WatchEvent<number[]>[];
  hasEnded: boolean;
}

const isWrite = ({ kind }: Step): boolean => kind === 'set' || kind === 'delete';
const isAnswered = ({ answeredAt }: Step): boolean => answeredAt !== Infinity;

/** Checks that the keys of a listing, which are ASCII strings, ascend strictly. */
export function assertOrdered(listed: readonly string[]): void {
  if (listed.some((key, i) => i > 0 && key <= (listed[i - 1] as string)))
    throw new Violation(`a listing is not in key order: ${listed.join(', ')}`);
}

/** Checks that a listing is as consistent as a read if no write of the key overlaps it, even after abandoned writes. */
export function assertListed(key: string, steps: readonly Step[]): void {
  const writes = steps.filter(isWrite);
  const overlapsNoWrite = (list: Step): boolean =>
    writes.every((w) => w.endedAt < list.calledAt || list.endedAt < w.calledAt);
  const history = steps.filter(
    (step) => isWrite(step) || (step.kind === 'list' ? overlapsNoWrite(step) : isAnswered(step)),
  );
  // An acknowledged `set` supersedes all earlier abandoned writes, so the search can start over there.
  const spans: Step[][] = [[]];
  for (const step of history) {
    if (step.kind === 'set' && isAnswered(step)) spans.push([]);
    spans.at(-1)?.push(step);
  }
  for (const span of spans) {
    const wrong = findUnexplained<number | null, Step>(span, { initial: null, apply, keyOf: String });
    if (wrong !== null)
      throw new Violation(`the history of ${key} is not linearizable at ${JSON.stringify(wrong.operation)}`);
  }
}

function apply({ kind, calledAt, existed, read }: Step, state: number | null): number | null | undefined {
  if (existed === (state === null) || (read !== undefined && read !== state)) return undefined;
  return kind === 'set' ? calledAt : kind === 'delete' ? null : state;
}

function eventsOf({ events }: Watch, key: string): Watch['events'] {
  return events.filter((event) => (event.key ?? key) === key);
}

export function isUpToDate(watch: Watch, steps: readonly Step[]): boolean {
  return watch.keys.every((key) => {
    const last = eventsOf(watch, key).findLast(({ kind }) => kind !== 'gap');
    return (last?.kind === 'value' ? last.value[0] : null) === steps.findLast((step) => step.key === key)?.read;
  });
}

/**
 * Checks that a watch reports only values that were written, in order. Between two acknowledged values, it must report
 * every acknowledged change or a gap.
 */
export function assertWatched(watch: Watch, key: string, steps: readonly Step[]): void {
  const wrong = (what: string): Violation => new Violation(`${watch.name}: ${key} ${what}`);
  const changes = steps.filter((step) => isWrite(step) && isAnswered(step) && step.existed !== false);
  let [token, before] = [0, Infinity];
  const since = new Set<string>();
  for (const event of eventsOf(watch, key)) {
    since.add(event.kind);
    if (event.kind !== 'value') continue;
    const set = steps.find(({ kind, calledAt }) => kind === 'set' && calledAt === event.value[0]);
    if (set === undefined) throw wrong(`was reported with the value ${event.value[0]}, which was never written`);
    if (event.token <= token) throw wrong(`was reported out of order at the value ${set.calledAt}`);
    token = event.token;
    if (!isAnswered(set)) continue;
    const between = changes.filter(({ calledAt }) => before < calledAt && calledAt < set.calledAt);
    const hidden = between.find(({ kind }) => kind === 'set' || !since.has('erased'));
    if (hidden !== undefined && !since.has('gap'))
      throw wrong(`had a ${hidden.kind} (call ${hidden.calledAt}) that was reported neither as a change nor as a gap`);
    before = set.calledAt;
    since.clear();
  }
}
