/** In local mode, a node without the lock on the data directory waits here for its turn to be the voter. */
import { hasCode, type Self } from '../../runtime/index.ts';
import { innerOf, messageOf } from '../../runtime/internal.ts';
import type { NodeName } from '../paxos/messages.ts';
import { tellTrouble } from '../server/cast.ts';
import { pause } from '../server/waiting.ts';
import { followHolder } from '../storage/directory-lock.ts';

/** All waiting nodes learn at once that the lock is free. A random delay avoids most collisions. */
const SPREAD_MS = 30;
const RETRY_MS = 1000;

export interface Standby {
  readonly dataDir: string;
  readonly onVoter: (name: NodeName) => void;
  /** Rejects with `state_in_use` if another node was faster. */
  readonly takeOver: () => Promise<void>;
}

/** Resolves when `takeOver` has succeeded or the process has exited. */
export async function standBy(self: Self, { dataDir, onVoter, takeOver }: Standby): Promise<void> {
  const { scheduler } = innerOf(self);
  const { env } = scheduler;
  const { signal } = self;
  while (!signal.aborted) {
    try {
      await followHolder(dataDir, onVoter, signal);
      await pause(env, SPREAD_MS * env.random(), signal);
      if (!signal.aborted) return await takeOver();
    } catch (error) {
      if (signal.aborted || hasCode(error, 'state_in_use')) continue;
      tellTrouble(scheduler, 'cluster_error', `Cannot take over the data directory: ${messageOf(error)}`);
      await pause(env, RETRY_MS, signal);
    }
  }
}
