/**
 * Keys whose end this member has observed, and that are still there. Their erase is repeated, ever more seldom: a
 * member that alone has lost its connection to a process is wrong for as long as that lives, and each attempt costs all
 * of them a write. Whoever completes the majority tries by himself (PROTOCOL.md, 5.2).
 */
import { KeyMap } from '../../key-map.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';

/** Sweeps between two attempts, at most. */
const APART_MAX = 1024;

interface Ended {
  readonly life: Ballot;
  /** The sweep before it was observed. */
  readonly since: number;
}

export class Overdue {
  readonly #keys: Map<Key, Ended> = new KeyMap();
  #sweeps = 0;
  #members = '';
  #changedAt = 0;

  add(key: Key, life: Ballot): void {
    this.#keys.set(key, { life, since: this.#sweeps });
  }

  delete(key: Key): void {
    this.#keys.delete(key);
  }

  clear(): void {
    this.#keys.clear();
  }

  /** Each key, with its lifetime if it is due in this sweep. With other `members` in reach all begin anew. */
  *sweep(members: string): Generator<readonly [Key, Ballot | null]> {
    if (members !== this.#members) [this.#members, this.#changedAt] = [members, this.#sweeps];
    const sweep = (this.#sweeps += 1);
    for (const [key, { life, since }] of this.#keys) {
      const age = sweep - Math.max(since, this.#changedAt);
      const isDue = age > 0 && ((age & (age - 1)) === 0 || age % APART_MAX === 0);
      yield [key, isDue ? life : null];
    }
  }
}
