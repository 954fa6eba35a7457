/** `startQuorate`, which joins a node and its dashboard. */
import type { QuorateOptions } from '../node/quorate-options.ts';
import type { Quorate } from '../node/quorate.ts';
import { startObserved } from '../node/start.ts';
import { DashboardService } from './dashboard/service.ts';

/**
 * Starts a node, which makes `kv`, `withLock`, `cron`, `actors` and the rest of the API available in this OS process.
 * It resolves when the node is running, which may be before there is a quorum. Await `ready()` for that.
 *
 * ```ts
 * const quorate = await startQuorate();
 * await quorate.ready();
 * await kv.set('apples', 3);
 * await quorate.stop();
 * ```
 *
 * In development, the instances of the application on this machine coordinate through the directory `.quorate`. A
 * deployed application must select `postgres`, `redis`, `peers` or `local`, here or in the environment
 * (docs/operations/choosing-a-mode.md). A second call with the same options returns the running node, so modules that
 * are evaluated again (Next.js in development) keep their node.
 *
 * Rejects with:
 *
 * - `badarg` for an invalid option or environment variable, or if a mode must be selected.
 * - `name_taken`, `port_in_use` and the other errors of `LocalNode.start`.
 * - `state_in_use`, `state_damaged`, `state_foreign` or `state_unusable` if the data directory cannot be used.
 * - `backend_unavailable` if Postgres or Redis cannot be used within 10 s.
 * - `restore_incomplete` if `quorate restore` has not finished.
 * - `timeout` if the start makes no progress for 60 s.
 */
export function startQuorate(options: QuorateOptions = {}): Promise<Quorate> {
  return startObserved(options, (observed) => new DashboardService(observed));
}
