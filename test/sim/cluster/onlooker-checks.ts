/** What lists and watches promise, held against what was written. */
import type { WatchEvent } from '../../../kv/index.ts';
import { findUnexplained } from '../../kit/linearize.ts';
import { Violation } from '../invariants.ts';

export interface Step {
  readonly key: string;
  readonly kind: 'set' | 'delete' | 'get' | 'list';
  /** Also the value of a set. */
  readonly calledAt: number;
  /** Infinity: it may take effect at any time, or never. */
  answeredAt: number;
  /** When the call was over, also in vain. */
  endedAt: number;
  isRefused?: boolean;
  wasThere?: boolean;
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

/** While nobody writes a key a list is as good as a read, whatever was left half done. */
export function assertListed(key: string, steps: readonly Step[]): void {
  const writes = steps.filter(isWrite);
  const isCalm = (list: Step): boolean => writes.every((w) => w.endedAt < list.calledAt || list.endedAt < w.calledAt);
  const history = steps.filter((step) => isWrite(step) || (step.kind === 'list' ? isCalm(step) : isAnswered(step)));
  // an acknowledged set outbids all that were given up before it: the search need not keep them open
  const spans: Step[][] = [[]];
  for (const step of history) {
    if (step.kind === 'set' && isAnswered(step)) spans.push([]);
    spans.at(-1)?.push(step);
  }
  for (const span of spans) {
    const wrong = findUnexplained<number | null, Step>(span, { initial: null, apply, keyOf: String });
    if (wrong !== null)
      throw new Violation(`nothing that was done to ${key} explains ${JSON.stringify(wrong.operation)}`);
  }
}

function apply({ kind, calledAt, wasThere, read }: Step, state: number | null): number | null | undefined {
  if (wasThere === (state === null) || (read !== undefined && read !== state)) return undefined;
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

/** Only what was written, in its order; and between two acknowledged values all others, or a gap. */
export function assertTold(watch: Watch, key: string, steps: readonly Step[]): void {
  const wrong = (what: string): Violation => new Violation(`${watch.name}: ${key} ${what}`);
  const changes = steps.filter((step) => isWrite(step) && isAnswered(step) && step.wasThere !== false);
  let [token, before] = [0, Infinity];
  const since = new Set<string>();
  for (const event of eventsOf(watch, key)) {
    since.add(event.kind);
    if (event.kind !== 'value') continue;
    const set = steps.find(({ kind, calledAt }) => kind === 'set' && calledAt === event.value[0]);
    if (set === undefined) throw wrong(`never was ${event.value[0]}`);
    if (event.token <= token) throw wrong(`went back to ${set.calledAt}`);
    token = event.token;
    if (!isAnswered(set)) continue;
    const between = changes.filter(({ calledAt }) => before < calledAt && calledAt < set.calledAt);
    const hidden = between.find(({ kind }) => kind === 'set' || !since.has('erased'));
    if (hidden !== undefined && !since.has('gap'))
      throw wrong(`had a ${hidden.kind} ${hidden.calledAt}, which is hidden`);
    before = set.calledAt;
    since.clear();
  }
}
