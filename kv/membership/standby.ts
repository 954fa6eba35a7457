/** In local mode, a node without the lock on the data directory waits here for its turn to be the voter. */
import { join } from 'node:path';
import { hasCode, type Self } from '../../runtime/index.ts';
import { innerOf, io, isFileAt, messageOf, type IoFile } from '../../runtime/internal.ts';
import type { NodeName } from '../paxos/messages.ts';
import { logStoreError } from '../servers/casts.ts';
import { pause } from '../waiting.ts';
import { COOKIE_FILE } from '../storage/cookie-file.ts';
import { followHolder } from '../storage/directory-lock.ts';
import { storageError } from '../storage/error-messages.ts';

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
  const directory = pinDirectory(dataDir);
  while (!signal.aborted) {
    try {
      await directory.assertSame();
      await followHolder(dataDir, onVoter, signal);
      await pause(env, SPREAD_MS * env.random(), signal);
      await directory.assertSame();
      if (!signal.aborted) await takeOver();
      break;
    } catch (error) {
      if (signal.aborted || hasCode(error, 'state_in_use')) continue;
      logStoreError(scheduler, 'cluster_error', `Cannot take over the data directory: ${messageOf(error)}`);
      await pause(env, RETRY_MS, signal);
    }
  }
  await directory.close();
}

/**
 * A node stays with the directory that it first saw, which it recognizes by the cookie file. In a new directory it
 * would start an empty store with a cookie that no later process has. In a restored copy it would bring in a
 * configuration that is newer than the data.
 */
function pinDirectory(path: string): { assertSame(): Promise<void>; close(): Promise<void> } {
  const cookiePath = join(path, COOKIE_FILE);
  let cookie: IoFile | undefined;
  return {
    async assertSame() {
      cookie ??= await io.open(cookiePath, 'r');
      if (!(await isFileAt(cookiePath, (await cookie.stat()).ino))) throw storageError('directory_gone', { path });
    },
    close: async () => cookie?.close().catch(() => undefined),
  };
}
