/** The supervision tree of a bucket. */
import type { ChildSpec, SupervisorInit } from '../../supervisors/index.ts';
import { acceptorName, learnerName, proposerName } from '../server/bucket-names.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import type { BucketContext } from './context.ts';
import { LearnerServer } from './learner/learner-server.ts';
import { ProposerServer } from './proposer/proposer-server.ts';

const RESTARTS = { strategy: 'oneForOne', intensity: 5, periodMs: 5000 } as const;

/** The tree of a bucket whose members are nodes. */
export function memberTree(shared: BucketContext): SupervisorInit {
  const { bucket } = shared;
  const children: ChildSpec[] = [
    { id: 'learner', start: (self) => LearnerServer.startLink(shared, { self, name: learnerName(bucket) }) },
    { id: 'acceptor', start: (self) => AcceptorServer.startLink(shared, { self, name: acceptorName(bucket) }) },
    { id: 'proposer', start: (self) => ProposerServer.startLink(shared, { self, name: proposerName(bucket) }) },
  ];
  return { ...RESTARTS, children };
}
