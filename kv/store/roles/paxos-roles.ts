/** `PaxosRoles`: the functions of roles.ts and servers.ts in one object. */
import { accept, ballotOf, commit, phase1, phase2, prepare, runPaxos, startAcceptors, statusOf } from './roles.ts';
import { runPaxosOn, serveAcceptors } from './servers.ts';

/**
 * Runs single-decree Paxos step by step, for teaching and experiments. It needs no running node. The algorithm is
 * described in Lamport's "Paxos Made Simple" (2001).
 *
 * ```ts
 * const acceptors = PaxosRoles.startAcceptors(3);
 * const ballot = PaxosRoles.ballotOf(1, 1);
 * if (PaxosRoles.phase1(acceptors, 'x', ballot).ok && PaxosRoles.phase2(acceptors, 'x', ballot, 'apple').ok)
 *   PaxosRoles.commit(acceptors, 'x', ballot);
 * PaxosRoles.runPaxos(acceptors, 'x', PaxosRoles.ballotOf(2, 2), 'banana'); // The chosen value is still 'apple'.
 * ```
 *
 * Pass a subset of the acceptors to simulate failures. A phase needs a majority of all acceptors that were started
 * together.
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
