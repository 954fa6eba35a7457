/** `PaxosRoles`: the functions of roles.ts and servers.ts in one object. */
import { accept, ballotOf, commit, phase1, phase2, prepare, runPaxos, startAcceptors, statusOf } from './roles.ts';
import { runPaxosOn, serveAcceptors } from './servers.ts';

/**
 * Paxos to play with, step by step. It needs no node.
 *
 * ```ts
 * const acceptors = PaxosRoles.startAcceptors(3);
 * const ballot = PaxosRoles.ballotOf(1, 1);
 * if (PaxosRoles.phase1(acceptors, 'x', ballot).ok && PaxosRoles.phase2(acceptors, 'x', ballot, 'apple').ok)
 *   PaxosRoles.commit(acceptors, 'x', ballot);
 * PaxosRoles.runPaxos(acceptors, 'x', PaxosRoles.ballotOf(2, 2), 'banana'); // it finds the apple
 * ```
 */
export const PaxosRoles: {
  readonly startAcceptors: typeof startAcceptors;
  readonly ballotOf: typeof ballotOf;
  readonly prepare: typeof prepare;
  readonly accept: typeof accept;
  readonly phase1: typeof phase1;
  readonly phase2: typeof phase2;
  readonly runPaxos: typeof runPaxos;
  readonly commit: typeof commit;
  readonly statusOf: typeof statusOf;
  readonly serveAcceptors: typeof serveAcceptors;
  readonly runPaxosOn: typeof runPaxosOn;
} = {
  startAcceptors,
  ballotOf,
  prepare,
  accept,
  phase1,
  phase2,
  runPaxos,
  commit,
  statusOf,
  serveAcceptors,
  runPaxosOn,
};
