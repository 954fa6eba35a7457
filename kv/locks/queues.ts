/** Queues of locks in the registers of their bucket, through the proposer of this node. */
import type { Self } from '../../runtime/index.ts';
import type { Settled } from '../bucket/requests.ts';
import type { Needs } from '../bucket/context.ts';
import type { Change } from '../paxos/change.ts';
import type { Key } from '../paxos/messages.ts';
import { createChange, createRead, type Operation, type OperationSettings } from '../paxos/operation.ts';

export const OPERATION_MS = 5000;

/** Gets what was decided, or why nothing was; never when the process has ended. */
type OnSettled = (settled: Settled) => void;

type Shared = Needs<'env' | 'proposer'>;

export class Queues {
  readonly #shared: Shared;
  readonly #self: Self;

  constructor(shared: Shared, self: Self) {
    this.#shared = shared;
    this.#self = self;
  }

  /** How many operations are under way; null: there is no quorum for any. */
  get running(): number | null {
    const { proposer } = this.#shared;
    return proposer?.hasQuorum() === true ? proposer.runningCount : null;
  }

  change(key: Key, change: Change, onSettled: OnSettled): void {
    this.#run((settings) => createChange(key, change, settings), onSettled);
  }

  read(key: Key, onSettled: OnSettled): void {
    this.#run((settings) => createRead(key, settings), onSettled);
  }

  #run(create: (settings: OperationSettings) => Operation, onSettled: OnSettled): void {
    const { proposer, env } = this.#shared;
    if (proposer === null) return onSettled({ kind: 'no_quorum' });
    const tag = (settled: Settled): void => void (this.#self.signal.aborted || onSettled(settled));
    proposer.run(create({ deadlineMs: env.now() + OPERATION_MS, tag }));
  }
}
