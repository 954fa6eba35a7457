/**
 * Keys bound to keys of another partition: each acceptor judges by the table of its own node, so it asks the acceptor
 * of that partition on the same node to say when the incarnation is gone. Both belong to one member; what the one sees
 * is the member's own observation.
 *
 *   { $keyAsk, Pid, Key, Ballot }       to the acceptor that has the key; once for any number of keys bound to that
 *                                       incarnation, and again when another process has taken that acceptor's place
 *   { $keyGone, Key, Ballot }           back, once
 *   { $keySpread, Key }                 to the acceptor that has the key: the other members are to hear of it
 */
import { isPid, isTagged, tuple, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { nameAtom, tuple2, tuple3 } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { partitionOf } from '../../cluster/partitions.ts';
import { acceptorName } from '../../cluster/messages/view.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { describeBallot } from '../../paxos/ballot.ts';
import { isIncarnationGone } from '../../paxos/lifetimes.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import type { Turns } from '../../server/turns.ts';
import type { Needs } from '../partition.ts';
import { fieldsOf, readAll, readBallot, writeBallot } from '../fields.ts';

const KEY_ASK: Atom = nameAtom('$keyAsk');
const KEY_GONE: Atom = nameAtom('$keyGone');
const KEY_SPREAD: Atom = nameAtom('$keySpread');

export interface Spreader {
  /** Has all members that are there accept what is chosen. */
  spread(key: Key): void;
}

interface Asker {
  readonly pid: Pid;
  readonly created: Ballot;
}

/** What was asked about a key, and of which process. */
interface Asked {
  readonly pid: Pid;
  readonly versions: Set<string>;
}

type Shared = Needs<'bucket' | 'partition' | 'partitions'>;

export class FarKeys {
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #acceptor: Acceptor;
  readonly #upkeep: Spreader;
  /** Who wants to know of the keys of this partition. */
  readonly #askers: Map<Key, Map<string, Asker>> = new KeyMap();
  readonly #asked: Map<Key, Asked> = new KeyMap();

  constructor(shared: Shared, self: Self, acceptor: Acceptor, upkeep: Spreader) {
    this.#upkeep = upkeep;
    this.#shared = shared;
    this.#self = self;
    this.#acceptor = acceptor;
  }

  /** Is the key another partition's? */
  isFar(key: Key): boolean {
    const { partition, partitions } = this.#shared;
    return partitionOf(key, partitions) !== partition;
  }

  /** Of any partition. */
  spread(key: Key): void {
    const pid = this.#acceptorOf(key);
    if (pid !== undefined) this.#self.send(pid, tuple2(KEY_SPREAD, key));
  }

  #acceptorOf(key: Key): Pid | undefined {
    const { bucket, partitions } = this.#shared;
    return this.#self.whereis(nameAtom(acceptorName(bucket, partitionOf(key, partitions))));
  }

  ask(key: Key, created: Ballot): void {
    const pid = this.#acceptorOf(key);
    if (pid === undefined) return; // the sweep asks again
    let asked = this.#asked.get(key);
    if (asked?.pid.equals(pid) !== true) this.#asked.set(key, (asked = { pid, versions: new Set() }));
    const version = describeBallot(created);
    if (asked.versions.has(version)) return;
    asked.versions.add(version);
    this.#self.send(pid, tuple(KEY_ASK, this.#self.pid, key, bytesOf(created)));
  }

  /** It was answered: whoever is bound to it from now on asks anew. */
  answered(key: Key, created: Ballot): void {
    this.#asked.get(key)?.versions.delete(describeBallot(created));
  }

  /** Nothing is bound to the key any more. */
  drop(key: Key): void {
    this.#asked.delete(key);
  }

  /** An acceptor of another partition asks: true when the message was that. */
  onMessage(message: unknown): boolean {
    if (isTagged(message, KEY_SPREAD, 2)) {
      if (typeof message[1] === 'string') this.#upkeep.spread(message[1]);
      return true;
    }
    if (!isTagged(message, KEY_ASK, 4)) return false;
    const [, pid, key] = message;
    if (!isPid(pid) || typeof key !== 'string') return true;
    const created = readAll(message[3], readBallot);
    const known = this.#askers.get(key) ?? new Map<string, Asker>();
    this.#askers.set(key, known.set(`${pid.key} ${describeBallot(created)}`, { pid, created }));
    this.onKeyChanged(key);
    return true;
  }

  /** The key's entry changed, or somebody asks: those whose incarnation is gone are told. */
  onKeyChanged(key: Key): void {
    const known = this.#askers.get(key);
    if (known === undefined) return;
    for (const [at, { pid, created }] of known) {
      if (!isIncarnationGone(this.#acceptor, key, created)) continue;
      this.#self.send(pid, tuple3(KEY_GONE, key, bytesOf(created)));
      known.delete(at);
    }
    if (known.size === 0) this.#askers.delete(key);
  }

  sweep(turns: Turns): void {
    const { bucket, partitions } = this.#shared;
    const acceptors = Array.from({ length: partitions }, (_, i) =>
      this.#self.whereis(nameAtom(acceptorName(bucket, i))),
    );
    const alive = new Set(acceptors.map((pid) => pid?.key));
    turns.sweep(this.#askers, this.#askers, ([key, known]) => {
      this.onKeyChanged(key);
      for (const [at, { pid }] of known) if (!alive.has(pid.key)) known.delete(at);
      if (known.size === 0) this.#askers.delete(key);
    });
  }
}

/** The incarnation of a key in another partition that is gone; null for another message. */
export function readKeyGone(message: unknown): { readonly key: Key; readonly created: Ballot } | null {
  if (!isTagged(message, KEY_GONE, 3) || typeof message[1] !== 'string') return null;
  return { key: message[1], created: readAll(message[2], readBallot) };
}

function bytesOf(ballot: Ballot): Uint8Array {
  return fieldsOf((writer) => writeBallot(writer, ballot));
}
