/** What those who watch lifetimes have of the acceptor that they do it for. */
import type { Acceptor, AcceptorEffect } from '../../paxos/acceptor.ts';
import type { Turns } from '../../common/turns.ts';

export interface Witness {
  readonly core: Acceptor;
  /** What is put here is carried out when the acceptor's call returns, or one of the turns ends. */
  readonly effects: AcceptorEffect[];
  readonly turns: Turns;
  /** For what follows from a timer. */
  carryOut(): void;
}
