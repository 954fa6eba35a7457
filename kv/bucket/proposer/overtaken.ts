/**
 * Puts that came at the same time as another one's, and wait for what that one gets chosen. They ask again as soon as
 * it surely is, and not when their time is up.
 */
import { KeyMap } from '../../key-map.ts';
import { hasQuorum } from '../../paxos/attempt.ts';
import { isLower } from '../../paxos/ballot.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Proposer } from '../../paxos/proposer-state.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { Needs } from '../context.ts';

export class Overtaken {
  readonly #shared: Needs<'acceptor'>;
  readonly #core: Proposer;
  readonly #operations: Map<Key, Operation> = new KeyMap();
  /** Each only once: the core may put it off again without an attempt, and the two would go round in one turn. */
  readonly #woken: WeakSet<Operation> = new WeakSet();

  constructor(shared: Needs<'acceptor'>, core: Proposer) {
    this.#shared = shared;
    this.#core = core;
  }

  add(operation: Operation): void {
    if (operation.fastCell !== null && !this.#woken.has(operation)) this.#operations.set(operation.key, operation);
  }

  delete(key: Key): void {
    this.#operations.delete(key);
  }

  /** The one that can ask again now; it is no longer here then. */
  take(key: Key): Operation | null {
    const operation = this.#operations.get(key);
    if (operation === undefined || !hasQuorum(this.#core) || !this.#isDecided(operation)) return null;
    this.#operations.delete(key);
    this.#woken.add(operation);
    return operation.phase === 'waiting' ? operation : null;
  }

  /**
   * With three votes another one's value is chosen when it is here, since who sent it has it too; with more a Prepare
   * might overtake it on its way to the others.
   */
  #isDecided({ key, ballot }: Operation): boolean {
    const own = this.#shared.acceptor?.core.keys.get(key);
    if (own === undefined || own.fast || !isLower(ballot, own.acceptedAt)) return false;
    return own.chosen || quorumSize(this.#core.config?.size ?? 0) <= 2;
  }
}
