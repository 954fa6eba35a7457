/**
 * What ends by itself in a bucket whose members watch nobody. They know the time: a key whose `until` has come is
 * erased by whoever meets it next, when a quorum of the servers says by their own clocks that it is over
 * (PROTOCOL.md, 5). What hangs on a process, a node or another key would never end, so it is refused.
 */
import type { Env } from '../../../runtime/index.ts';
import { isForgettable, type Change } from '../../paxos/change.ts';
import type { Ballot, Bind, Cell, Lifetime } from '../../paxos/messages.ts';
import { createErase, renewOperation, type Operation } from '../../paxos/operation.ts';
import type { Proposer } from '../../paxos/proposer-state.ts';
import { type Settle, type Settled } from '../../bucket/requests.ts';
import type { LocalProposer } from '../../bucket/context.ts';

/** Instead of a result: this life was over. */
class Over {
  readonly life: Ballot;

  constructor(life: Ballot) {
    this.life = life;
  }
}

const REFUSED: unique symbol = Symbol('refused');

/**
 * The first erase may only have brought the key to a server that had missed it. After the second their clocks say that
 * it is not over.
 */
const REFUSALS_MAX = 2;

type Hooked = { change: Change; tag: unknown };

export class Lives implements LocalProposer {
  readonly #proposer: LocalProposer;
  readonly #env: Env;
  readonly #onGone: (key: string) => void;
  /** While one waits for an erase the proposer knows nothing of it. */
  readonly #cancelled: WeakSet<Operation> = new WeakSet();

  /** `onGone` hears of keys at which nothing is left that anybody needs. */
  constructor(proposer: LocalProposer, env: Env, onGone: (key: string) => void) {
    this.#proposer = proposer;
    this.#env = env;
    this.#onGone = onGone;
  }

  get core(): Proposer {
    return this.#proposer.core;
  }

  get runningCount(): number {
    return this.#proposer.runningCount;
  }

  run(operation: Operation): void {
    const { change, tag } = operation;
    let refusals = 0;
    const hooked = operation as Hooked;
    hooked.change = (cell, b) => {
      if (refusals < REFUSALS_MAX && this.#isOver(cell)) return { draft: null, result: new Over(cell.bind.life) };
      const changed = change(cell, b);
      return isKept(changed.draft?.bind) ? changed : { draft: null, result: REFUSED };
    };
    hooked.tag = (settled: Settled) => {
      const result = settled.kind === 'ok' ? settled.result : undefined;
      if (result instanceof Over) {
        const again = (erased: Settled): void => {
          if (erased.kind === 'gave_up') refusals += 1;
          if (this.#cancelled.has(operation) || this.#env.now() >= operation.deadlineMs)
            return (tag as Settle | undefined)?.({ kind: 'no_quorum' });
          renewOperation(operation);
          this.#proposer.run(operation);
        };
        return this.#env.defer(() => this.#erase(operation, result.life, again));
      }
      if (settled.kind === 'ok' && settled.cell !== null && isForgettable(settled.cell)) this.#onGone(operation.key);
      (tag as Settle | undefined)?.(result === REFUSED ? { kind: 'refused', message: '' } : settled);
    };
    this.#proposer.run(operation);
  }

  cancel(operation: Operation): void {
    this.#cancelled.add(operation);
    this.#proposer.cancel(operation);
  }

  heard(...args: Parameters<LocalProposer['heard']>): void {
    this.#proposer.heard(...args);
  }

  hasQuorum(): boolean {
    return this.#proposer.hasQuorum();
  }

  isWhole(): boolean {
    return this.#proposer.isWhole();
  }

  overheard(...args: Parameters<LocalProposer['overheard']>): void {
    this.#proposer.overheard(...args);
  }

  #isOver(cell: Cell | null): cell is Cell & { readonly bind: Bind } {
    const until = cell?.live === true ? (cell.bind?.until ?? null) : null;
    return until !== null && until <= this.#env.systemTime();
  }

  #erase({ key, deadlineMs }: Operation, life: Ballot, then: Settle): void {
    const settings = { deadlineMs, systemMs: this.#env.systemTime(), tag: then };
    this.#proposer.run(createErase(key, life, settings));
  }
}

/** A life that the cell has already was looked at when it got it. */
function isKept(bind: Bind | Lifetime | null | undefined): boolean {
  if (bind === null || bind === undefined || 'life' in bind) return true;
  return bind.pid === null && bind.node === null && bind.key === null;
}
