/**
 * Reserves a key for a proposer that keeps losing it (PROTOCOL.md, 3.17). A reservation only makes the acceptor refuse
 * Prepares, so safety does not depend on it. Without reservations:
 *
 * 1. B's Prepare is promised, and the promise waits for the disk and the network.
 * 2. A, which is nearer to the acceptors or runs one itself, sends a higher Prepare for its next change.
 * 3. B's Accept is refused, and this repeats for as long as A has changes.
 */
import type { Env } from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { newestChange } from '../../paxos/change.ts';
import type { Ballot, Key, Prepare, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';

interface Reserved {
  readonly ballot: Ballot;
  /** When the proposer began to wait. The proposer that has waited longer takes a reservation over. */
  readonly sinceMs: number;
  readonly untilMs: number;
}

const KEYS_MAX = 1024;

export class Reservations {
  readonly #env: Env;
  readonly #core: Acceptor;
  readonly #keys = new KeyMap<Reserved>();

  constructor(env: Env, core: Acceptor) {
    this.#env = env;
    this.#core = core;
  }

  /** Returns the refusal of a Prepare whose key is reserved for another proposer, and otherwise null. */
  refusalOf(message: RegisterRequest): RegisterReply | null {
    const reserved = this.#keys.get(message.key);
    if (reserved === undefined || message.kind !== 'prepare') return null;
    const { memberIndex: from, epoch, clock, lowWater, active } = this.#core;
    if (!active || message.epoch !== epoch || !this.#blocks(reserved, message)) return null;
    return { kind: 'nack', from, epoch, ballot: message.ballot, clock, promised: reserved.ballot, lowWater };
  }

  /** Called after the acceptor has handled a request. */
  onHandled(message: RegisterRequest): void {
    const { key, ballot } = message;
    if (message.kind === 'prepare' && message.reservation !== undefined) {
      const promised = this.#core.keys.get(key)?.promised;
      if (promised === undefined || !sameBallot(promised, ballot)) return;
      if (this.#keys.size >= KEYS_MAX) this.#keys.clear();
      const [nowMs, { waitedMs, forMs }] = [this.#env.now(), message.reservation];
      this.#keys.set(key, { ballot, sinceMs: nowMs - waitedMs, untilMs: nowMs + forMs });
    } else if (message.kind === 'accept' && this.#isReservedFor(key, ballot)) {
      // An Accept that only completes another proposer's write leaves the key reserved for the change that follows.
      if (sameBallot(newestChange(message.cell), ballot)) this.#keys.delete(key);
    }
  }

  /** Forgets the reservations that have expired. */
  sweep(): void {
    for (const [key, { untilMs }] of this.#keys) if (this.#env.now() >= untilMs) this.#keys.delete(key);
  }

  #isReservedFor(key: Key, { proposer }: Ballot): boolean {
    return this.#keys.get(key)?.ballot.proposer === proposer;
  }

  #blocks({ ballot, sinceMs, untilMs }: Reserved, prepare: Prepare): boolean {
    const nowMs = this.#env.now();
    if (nowMs >= untilMs || prepare.ballot.proposer === ballot.proposer) return false;
    return prepare.reservation === undefined || nowMs - prepare.reservation.waitedMs >= sinceMs;
  }
}
