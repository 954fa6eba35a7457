/** The supervision tree of a bucket. */
import { hasCode, type Env, type Pid, type Self } from '../../runtime/index.ts';
import { sleep } from '../../runtime/internal.ts';
import { StartError, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { acceptorName, learnerName, proposerName } from '../membership/view.ts';
import { markInternal } from '../server/processes.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import { createBucketContext, type BucketContext, type ForeignMembers } from './context.ts';
import { LearnerServer } from './learner/learner-server.ts';
import { ProposerServer } from './proposer/proposer-server.ts';
import { seatSpec } from './seat-server.ts';

type Start = (self: Self) => Promise<Pid>;

const RESTARTS = { strategy: 'oneForOne', intensity: 5, periodMs: 5000 } as const;

/** Restarts that are this far apart never exceed the restart intensity. */
const BACKOFF_MS = 1500;
/** The cluster service is restarting with its thread, or the disk or file descriptors are unavailable. */
const TRANSIENT_CODES = ['no_cluster', 'state_unusable'];

/** Delays a restart that failed for a transient reason. Rapid failures would stop the bucket, and then the store. */
function withBackoff(env: Env, start: Start): Start {
  let hasRun = false;
  return async (self) => {
    try {
      const pid = await start(self);
      hasRun = true;
      return pid;
    } catch (error) {
      const why = error instanceof StartError ? error.cause : error;
      if (hasRun && TRANSIENT_CODES.some((code) => hasCode(why, code))) await sleep(env, BACKOFF_MS);
      throw error;
    }
  };
}

/** The tree of a bucket whose members are nodes. The supervisor holds the table, so that it outlives the children. */
export function memberTree(shared: BucketContext, more: readonly ChildSpec[]): SupervisorInit {
  const { bucket } = shared;
  const child = (id: string, start: Start): ChildSpec => ({
    id,
    start: withBackoff(shared.env, (self) => {
      markInternal(self);
      shared.table.holder = self.pid;
      return start(self);
    }),
  });
  const children = [
    child('learner', (self) => LearnerServer.startLink(shared, { self, name: learnerName(bucket) })),
    child('acceptor', (self) => AcceptorServer.startLink(shared, { self, name: acceptorName(bucket) })),
    child('proposer', (self) => ProposerServer.startLink(shared, { self, name: proposerName(bucket) })),
    seatSpec(bucket),
    ...more,
  ];
  return { ...RESTARTS, children };
}

/** A bucket in Redis has only a proposer. The members close with the proposer, so each start creates new ones. */
export function foreignTree(bucket: string, createMembers: () => ForeignMembers, env: Env): SupervisorInit {
  const start: Start = (self) => {
    markInternal(self);
    const shared = createBucketContext({ bucket, storage: 'memory' }, env, createMembers());
    return ProposerServer.startLink(shared, { self, name: proposerName(bucket) });
  };
  return { ...RESTARTS, children: [{ id: 'proposer', start }] };
}
