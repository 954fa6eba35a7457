/**
 * A node makes one change of a lock's queue at a time, which takes along all who have come or gone by then. With a
 * change for each caller, a few more of them than the round trips allow would leave nobody the time to get the lock.
 */
import type { Env } from '../../runtime/index.ts';
import type { Settled } from '../bucket/requests.ts';
import { KeyMap } from '../key-map.ts';
import type { Key, Ticket } from '../paxos/messages.ts';
import { queueChange, releaseStep, STEPS_MAX, type Step, type Stepped } from '../paxos/tickets.ts';
import type { Entries } from './entries.ts';
import type { Entry } from './entry.ts';
import { OPERATION_MS, type Queues } from './queues.ts';

/** Of a change. `isOvertaken`: the queue was changed again since. */
export interface Part {
  readonly step: Step;
  readonly onDecided: (stepped: Stepped, isOvertaken: boolean) => void;
}

export interface Parts {
  /** The `late` go too, unless they have the lock by then, and are queued again. */
  takeOut(key: Key, gone: readonly Entry[], late: readonly Entry[]): Part;
  ask(entry: Entry): Part;
  renew(entry: Entry): Part;
  onUndecided(entry: Entry, kind: Settled['kind']): void;
}

/** Steps times tickets of this node: each step goes through the queue, on the thread that has to beat. */
const WORK_MAX = 2 ** 16;
/** A waiter keeps its place but for so much of its time, at most. */
const LATE_SHARE = 0.25;
/** What a change took says something of the next ones for so many times as long. */
const RECENT = 10;

const isGoing = ({ phase, isStopping }: Entry): boolean => phase === 'ending' && !isStopping;
const needsStep = ({ phase, doubters }: Entry): boolean =>
  phase === 'asking' || (phase === 'held' && doubters !== null);

export class Changes {
  readonly #env: Env;
  readonly #entries: Entries;
  readonly #queues: Queues;
  readonly #parts: Parts;
  readonly #due: Map<Key, true> = new KeyMap();
  readonly #underWay: Map<Key, true> = new KeyMap();

  constructor(env: Env, entries: Entries, queues: Queues, parts: Parts) {
    this.#env = env;
    this.#entries = entries;
    this.#queues = queues;
    this.#parts = parts;
  }

  /** It needs a change. Unless that is urgent, all that need one in this turn go together. */
  want(entry: Entry, isUrgent = true): void {
    const { key } = entry.wish;
    const mayBeUnderWay = entry.isSent && this.#underWay.has(key);
    if (this.#queues.running === null && !mayBeUnderWay) return this.#parts.onUndecided(entry, 'no_quorum');
    if (!isUrgent && !this.#due.has(key)) this.#env.yieldTurn(() => this.#begin(key));
    this.#due.set(key, true);
    if (isUrgent) this.#begin(key);
  }

  #begin(key: Key): void {
    if (this.#underWay.has(key) || !this.#due.delete(key)) return;
    // in the order in which they came, also after an outage
    const all = [...this.#entries.ofKey(key)];
    const gone = all.filter(isGoing);
    const staying = all.filter(needsStep);
    const room = Math.min(STEPS_MAX - 1, Math.ceil(WORK_MAX / all.filter(({ ticket }) => ticket !== null).length));
    const hasMore = staying.splice(room).length > 0;
    const parts = staying.map((entry) => (entry.phase === 'held' ? this.#parts.renew(entry) : this.#parts.ask(entry)));
    if (gone.length > 0) parts.unshift(this.#parts.takeOut(key, gone, lateOf(all, gone, this.#env)));
    if (parts.length === 0) return;
    this.#underWay.set(key, true);
    const beganMs = this.#env.now();
    this.#queues.change(key, queueChange(parts.map(({ step }) => step)), (settled) => {
      if (settled.kind === 'ok' || settled.kind === 'applied') {
        const lastChange = { beganMs, tookMs: this.#env.now() - beganMs };
        for (const entry of staying) entry.lastChange = lastChange;
        (settled.result as Stepped[]).forEach((one, i) => parts[i]?.onDecided(one, settled.kind === 'applied'));
        if (hasMore) this.#due.set(key, true);
      } else {
        const failed = settled.kind === 'no_quorum' ? this.#hopeless(key) : [];
        for (const entry of new Set([...gone, ...staying, ...failed])) this.#parts.onUndecided(entry, settled.kind);
      }
      this.#underWay.delete(key);
      this.#begin(key);
    });
  }

  /** Who had no room in a change that failed, or came since, and would have failed with one of his own by now. */
  #hopeless(key: Key): readonly Entry[] {
    const latestMs = this.#queues.running === null ? Infinity : this.#env.systemTime() - OPERATION_MS;
    return [...this.#entries.ofKey(key)].filter((entry) => needsStep(entry) && entry.queuedMs <= latestMs);
  }
}

/**
 * Where waiters run out of time, the first in the queue is always about to: the lock would go from one who has just
 * left to the next. So those make way, once, whose time is up before this change and another are made.
 */
function lateOf(all: readonly Entry[], gone: readonly Entry[], env: Env): readonly Entry[] {
  const gaveUp = gone.filter(({ ticket }) => ticket?.token === null);
  if (gaveUp.length === 0) return [];
  const [nowMs, systemMs] = [env.now(), env.systemTime()];
  let neededMs = 0;
  for (const { lastChange: last } of all)
    if (last !== null && nowMs - last.beganMs < RECENT * last.tookMs) neededMs = Math.max(neededMs, 2 * last.tookMs);
  const isLate = ({ wish: { askedMs, timeoutMs } }: Entry): boolean =>
    askedMs + timeoutMs - systemMs < Math.min(neededMs, LATE_SHARE * timeoutMs);
  if (!gaveUp.some(isLate)) return [];
  return all.filter((entry) => entry.phase === 'waiting' && !entry.hasMadeWay && isLate(entry));
}

type Is = (ticket: Ticket) => boolean;

/** Takes out those who have gone, and the late ones that have no token and somebody to make way for (10.12). */
export function leaveStep(isGone: Is, isLate: Is, systemMs: number): Step {
  const mayMakeWay: Is = (ticket) => ticket.token === null && isLate(ticket);
  return (tickets, b) => {
    const last = tickets.findLastIndex((one) => !isGone(one) && !mayMakeWay(one));
    const makingWay = new Set(tickets.filter((one, i) => i < last && mayMakeWay(one)));
    return releaseStep((one) => isGone(one) || makingWay.has(one), systemMs)(tickets, b);
  };
}
