/**
 * What was said to a member that merged, and that it could not take: Accepts, and that they are chosen. It takes them
 * when it votes, as if they had been on their way for so long; whatever came since is newer, and stays. What must not
 * be taken late, or had no room here, is fetched.
 */
import { KeyMap } from '../../key-map.ts';
import { valueBytes } from '../../key.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import type { Accept, Ballot, Chosen, Key, RegisterRequest } from '../../paxos/messages.ts';

const KEYS_MAX = 200_000;
/** Of values. Those above it are asked for later, one by one. */
const BYTES_MAX = 64 * 2 ** 20;

interface Said {
  readonly key: Key;
  /** Null when it cannot be taken late: it has to be asked for. */
  readonly accept: Accept | null;
  readonly acceptedAt: Ballot;
  chosen: Chosen | null;
}

export class Missed {
  #said: Map<Key, Said> = new KeyMap();
  #bytes = 0;

  add(message: RegisterRequest): void {
    const { kind, key, ballot } = message;
    const before = this.#said.get(key);
    if (kind === 'chosen' && before !== undefined && sameBallot(before.acceptedAt, ballot)) before.chosen = message;
    if (kind !== 'accept' || (before === undefined && this.#said.size >= KEYS_MAX)) return;
    this.#bytes += valueBytes(message.cell) - valueBytes(before?.accept?.cell);
    const accept = this.#bytes <= BYTES_MAX ? message : null;
    if (accept === null) this.#bytes -= valueBytes(message.cell);
    this.#said.set(key, { key, accept, acceptedAt: ballot, chosen: null });
  }

  /** The newest of each key, and it is forgotten here. */
  *take(epoch: number): Generator<Said> {
    const said = this.#said;
    this.#said = new KeyMap();
    this.#bytes = 0;
    for (const one of said.values()) yield mayBeTaken(one, epoch) ? one : { ...one, accept: null, chosen: null };
  }
}

/**
 * Not what was meant for another epoch. Nor a change, which is what has a `next`, unless it is chosen: this member has
 * said that it does not vote, so if the others have refused it its proposer takes it for not made, and makes it again
 * (PROTOCOL.md, 3.12).
 */
function mayBeTaken({ accept, chosen }: Said, epoch: number): boolean {
  return accept?.epoch === epoch && (accept.next === null || chosen !== null);
}
