/** The supervision tree of a bucket. */
import type { ChildSpec, SupervisorInit } from '../../supervisors/index.ts';
import { acceptorName, learnerName, proposerName } from '../common/bucket-names.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import type { BucketContext } from './context.ts';
import { startExternalProposer } from './external.ts';
import { LearnerServer } from './learner/learner-server.ts';
import { ProposerServer } from './proposer/proposer-server.ts';

const RESTARTS = { strategy: 'oneForOne', intensity: 5, periodMs: 5000 } as const;

/** In Postgres and Redis mode the backend keeps the keys, so the tree has no acceptor. */
export function bucketTree(shared: BucketContext, isExternal: boolean): SupervisorInit {
  const { bucket } = shared;
  const learner: ChildSpec = {
    id: 'learner',
    start: (self) => LearnerServer.startLink(shared, { self, name: learnerName(bucket) }),
  };
  const acceptor: ChildSpec = {
    id: 'acceptor',
    start: (self) => AcceptorServer.startLink(shared, { self, name: acceptorName(bucket) }),
  };
  const proposer: ChildSpec = {
    id: 'proposer',
    start: (self) =>
      isExternal
        ? startExternalProposer(shared, self)
        : ProposerServer.startLink(shared, { self, name: proposerName(bucket) }),
  };
  const children = isExternal ? [learner, proposer] : [learner, acceptor, proposer];
  return { ...RESTARTS, children };
}
