/**
 * Operations on one key refuse each other's ballots, reads too when they meet a write under way. While callers go on
 * asking, more of them come than get through, and then none does. So once an operation has lost an attempt it contends
 * alone for its proposer: the others on that key wait for its answer. This only decides when attempts are made.
 */
import { Line } from '../../../runtime/fifo.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';

/** An attempt that has waited through an outage says nothing of the round trip. */
const LOST_MS_EACH = 500;
const LOST_MS_MAX = 2000;

interface Contest {
  leader: Operation;
  /** What the leader's lost attempts have taken. */
  lostMs: number;
  readonly line: Line<Operation>;
}

const NONE: readonly Operation[] = [];

/** What finds a chosen value writes nothing, and needs nobody's turn. */
const goesTogether = ({ kind }: Operation): boolean => kind === 'read' || kind === 'put';

export class Contenders {
  readonly #contests: Map<Key, Contest> = new KeyMap();
  /** Those in a line that have not begun; the others wait in the core, between two attempts. */
  readonly waiting: Set<Operation> = new Set();

  /** True: it may begin. False: `leave` or `dissolve` gives it when it may. */
  enter(operation: Operation): boolean {
    const contest = this.#contestOf(operation);
    if (contest === undefined) return true;
    contest.line.add(operation);
    this.waiting.add(operation);
    return false;
  }

  leads(operation: Operation): boolean {
    return this.#contestOf(operation)?.leader === operation;
  }

  /**
   * It was refused for a higher ballot. How long it should back off at most: what it has lost before, which grows with
   * the round trip and with the number of proposers that contend. Null: until it is given its turn.
   */
  onLost(operation: Operation, nowMs: number): number | null {
    let contest = this.#contestOf(operation);
    if (contest === undefined)
      this.#contests.set(operation.key, (contest = { leader: operation, lostMs: 0, line: new Line() }));
    if (contest.leader !== operation) {
      contest.line.add(operation);
      return null;
    }
    const { lostMs } = contest;
    contest.lostMs = Math.min(LOST_MS_MAX, lostMs + Math.min(LOST_MS_EACH, nowMs - operation.sentAtMs));
    return lostMs;
  }

  /** It has its answer: which may go on now? */
  leave(operation: Operation): readonly Operation[] {
    const contest = this.#contestOf(operation);
    if (contest === undefined) return NONE;
    if (contest.leader !== operation) {
      this.#take(contest, [operation]);
      return NONE;
    }
    const { first } = contest.line;
    if (first === undefined) return this.dissolve(operation);
    const next = goesTogether(first) ? [...contest.line].filter(goesTogether) : [first];
    if (goesTogether(first) && next.length === contest.line.size) return this.dissolve(operation);
    contest.leader = first;
    contest.lostMs = 0;
    return this.#take(contest, next);
  }

  /** If it leads, nobody waits for it any longer. */
  dissolve(operation: Operation): readonly Operation[] {
    const contest = this.#contestOf(operation);
    if (contest?.leader !== operation) return NONE;
    this.#contests.delete(operation.key);
    return this.#take(contest, [...contest.line]);
  }

  #contestOf({ key }: Operation): Contest | undefined {
    return this.#contests.size === 0 ? undefined : this.#contests.get(key);
  }

  #take({ line }: Contest, operations: readonly Operation[]): readonly Operation[] {
    for (const operation of operations) {
      line.delete(operation);
      this.waiting.delete(operation);
    }
    return operations;
  }
}
