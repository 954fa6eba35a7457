/** An acceptor's entry for a chosen value, for tests in which only the key matters. */
import { ZERO } from '../../../kv/paxos/ballot.ts';
import type { Ballot, Cell, Entry } from '../../../kv/paxos/messages.ts';

const ballot: Ballot = { epoch: 1, round: 2, proposer: 3 };
const cell: Cell = { live: true, once: true, value: 'j', created: ballot, bind: null, history: [], historyCut: ZERO };

export const CHOSEN: Entry = {
  promised: ballot,
  acceptedAt: ballot,
  fast: false,
  cell,
  chosen: true,
  acceptedEpoch: 1,
  lowWaterBefore: ZERO,
  seen: null,
};
