/**
 * The end of a node's locks, in two steps. In the first, code that works under one may finish and singletons leave;
 * they may need other locks for that, so these are still given. In the final one who got one meanwhile may finish
 * too, and nobody else gets any.
 */
import { samePid } from '../../runtime/internal.ts';
import type { Needs } from '../bucket/context.ts';
import { pause } from '../server/waiting.ts';
import type { Entries } from './entries.ts';
import type { Entry } from './entry.ts';
import type { AcquireCast } from './messages.ts';

/** So long tickets may take to be out of their queues, and so often that is looked at. */
const LEAVE_MS = 500;
const LOOK_MS = 5;

export class Drain {
  /** Processes are not among them: they have their own end, which frees their locks. */
  readonly #working: Entry[];
  readonly #isFinal: boolean;
  #onDrained: (() => void) | null;

  /** `onDrained` comes once, when none works any more who does now; those of the `former` have had their time. */
  constructor(entries: Entries, isFinal: boolean, former: Drain | null, onDrained: () => void) {
    const late = new Set(former === null ? [] : former.#working);
    const works = ({ wish, phase }: Entry): boolean => phase === 'held' && samePid(wish.pid, wish.client);
    this.#working = [...entries].filter((entry) => works(entry) && !late.has(entry));
    this.#isFinal = isFinal;
    this.#onDrained = onDrained;
  }

  refuses({ isRole, isNested }: AcquireCast): boolean {
    return isRole || (this.#isFinal && !isNested);
  }

  look(): void {
    // what is being given back may take a quorum
    for (; this.#working.length > 0; this.#working.pop()) if (this.#working.at(-1)?.phase === 'held') return;
    this.#onDrained?.();
    this.#onDrained = null;
  }
}

/** Resolves when this node has no tickets any more, or that cannot be soon. */
export async function untilOut(entries: Entries, shared: Needs<'env' | 'proposer'>, stopMs: number): Promise<void> {
  const { env } = shared;
  const deadline = env.now() + stopMs + LEAVE_MS;
  // without a proposer the bucket was killed, and its next lock server needs the name of this one
  const isWorth = (): boolean => entries.size > 0 && shared.proposer !== null && env.now() < deadline;
  while (isWorth()) await pause(env, LOOK_MS);
}
