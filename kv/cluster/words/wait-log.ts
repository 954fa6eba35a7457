/**
 * What the log says of waits that last: what is waited for and what would help, again when that changes, and that it is
 * over. Whoever starts the first of three nodes reads here which ones are missing.
 */
import { quorumSize } from '../../paxos/quorum.ts';
import { explainUnreachable } from '../absent.ts';
import { reachableMembers, votingMembers } from '../evidence.ts';
import { explainBucket, explainCluster, explainOtherSeats } from './explain.ts';
import { list } from '../list-names.ts';
import { chainOf, newestOf } from '../record/record.ts';
import { remembered } from '../remembered.ts';
import type { ClusterState } from '../state.ts';

/** A healthy start reaches its quorum within this time, so the steps on the way there are not logged. */
export const STARTUP_MS = 5000;
/** Below this nobody could read it. */
const WORTH_TELLING_MS = 1000;
const AGAIN_MS = 10_000;
const CLUSTER = '';

interface Wait {
  readonly dueAtMs: number;
  /** What was told last; null: nothing yet. */
  readonly told: string | null;
}

export class WaitLog {
  /** By bucket, and of the cluster. */
  readonly #waits: Map<string, Wait> = new Map();
  #startupEndsMs: number | null = null;

  lines(state: ClusterState, nowMs: number): readonly string[] {
    const reportFromMs = Math.max(nowMs + WORTH_TELLING_MS, (this.#startupEndsMs ??= nowMs + STARTUP_MS));
    const lines: string[] = [];
    for (const { what, text } of waitsOf(state)) {
      const wasTold = (this.#waits.get(what)?.told ?? null) !== null;
      const line =
        this.#told(what, text, nowMs, reportFromMs) ?? (text === null && wasTold ? overText(state, what) : null);
      if (line !== null) lines.push(line);
    }
    return lines;
  }

  #told(what: string, text: string | null, nowMs: number, reportFromMs: number): string | null {
    const known = this.#waits.get(what);
    if (text === null) this.#waits.delete(what);
    else if (known === undefined) this.#waits.set(what, { dueAtMs: reportFromMs, told: null });
    else if (nowMs >= known.dueAtMs && text !== known.told) {
      this.#waits.set(what, { dueAtMs: nowMs + AGAIN_MS, told: text });
      return text;
    }
    return null;
  }
}

/** What the cluster waits for; with a quorum, what its buckets do. Null: nothing. */
const waitsOf: (state: ClusterState) => readonly { readonly what: string; readonly text: string | null }[] = remembered(
  (state) => {
    const own = newestOf(state.record.system);
    const hasQuorum = own !== null && reachableMembers(state, own).length >= quorumSize(own.seats);
    if (!hasQuorum) return [{ what: CLUSTER, text: withUnreachable(state, explainCluster(state)) }];
    const buckets = [...state.running.keys()].map((bucket) => ({ what: bucket, text: explainBucket(state, bucket) }));
    return [{ what: CLUSTER, text: withUnreachable(state, explainOtherSeats(state, own)) }, ...buckets];
  },
);

/** Other words leave out those that run and cannot be connected. */
function withUnreachable(state: ClusterState, text: string | null): string | null {
  const untold = explainUnreachable(state).filter((why) => text?.includes(why) !== true);
  return [text ?? [], untold].flat().join('; ') || null;
}

function overText(state: ClusterState, bucket: string): string | null {
  const newest = newestOf(chainOf(state.record, bucket));
  if (newest === null) return null;
  const voting = votingMembers(state, bucket, newest).map((m) => m.name);
  if (voting.length < quorumSize(newest.seats)) return null;
  // a member that cannot save its record waits for its disk, and the bucket goes on without it
  const { name, system } = state.record;
  const isLeftOut = !voting.includes(name) && newestOf(system)?.members.some((m) => m.name === name) === true;
  const how = isLeftOut ? `it answers without ${name}` : 'nothing is waited for any more';
  return `bucket ${bucket}: ${how}; ${list(voting)} ${voting.length > 1 ? 'vote' : 'votes'}`;
}
