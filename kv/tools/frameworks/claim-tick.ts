/**
 * Elects one instance for each tick of a job that another library schedules. `once` would keep a result for every tick
 * permanently, so each job has one register that lists its most recent claims instead.
 */
import { runningScheduler, type Scheduler } from '../../../runtime/internal.ts';
import {
  KEEP,
  registerKey,
  bytesOf,
  termIn,
  type RegisterChange,
  type RegisterState,
} from '../../backends/registers.ts';
import { cronError } from '../../coordination/cron/error-messages.ts';
import { retryUntilAvailable } from '../../coordination/retry.ts';
import { registersAt } from '../../coordination/registers.ts';
import { randomId } from '../../random-id.ts';
import { refuseNoNode } from '../../calls/scheduler.ts';

type Claim = readonly [tickMs: number, claimant: string];

/** Claims arrive out of order when they have waited for a quorum, so the latest tick alone would not be enough. */
const CLAIMS_MAX = 32;

/** The tick that each job of a thread has asked for last. */
const askedAt: WeakMap<Scheduler, Map<string, number>> = new WeakMap();

/**
 * Resolves to true for at most one caller in the cluster. Rejects with `timeout` if the backend is unavailable for
 * `timeoutMs`, and with `no_node` or `stopped` if no node is running. Rejects with `invalid_value` if this thread
 * has just asked for the same tick, because answering false would silently skip a run that no other instance makes.
 */
export async function claimTick(job: string, tickMs: number, timeoutMs: number): Promise<boolean> {
  const key = registerKey('claimTick', '$cron', 'claims', job);
  const at = runningScheduler() ?? (await refuseNoNode());
  const asked = askedAt.get(at) ?? new Map<string, number>();
  if (asked.get(job) === tickMs) throw cronError('tick_repeated', 'not-applied', { name: job });
  askedAt.set(at, asked.set(job, tickMs));
  // If the reply to a change is lost, the next attempt recognizes its own claim by this id.
  const id = randomId(at.env, 8);
  const deadline = new AbortController();
  const timer = at.env.setTimer(timeoutMs, () => deadline.abort());
  try {
    const { current } = await retryUntilAvailable(at, deadline.signal, () =>
      registersAt(at).change(key, (stored) => addClaim(claimsIn(stored), [tickMs, id])),
    );
    return claimsIn(current).some(([, claimant]) => claimant === id);
  } catch (error) {
    if (!deadline.signal.aborted) throw error;
    throw cronError('tick_claim_timed_out', 'unknown', { name: job, timeoutMs });
  } finally {
    timer.cancel();
  }
}

function claimsIn(stored: RegisterState): readonly Claim[] {
  return (termIn(stored) ?? []) as readonly Claim[];
}

/** A tick that is older than all claims of a full list may have run already, and drops out again immediately. */
function addClaim(claims: readonly Claim[], claim: Claim): ReturnType<RegisterChange> {
  if (claims.some(([tickMs]) => tickMs === claim[0])) return KEEP;
  return bytesOf([...claims, claim].sort(([a], [b]) => a - b).slice(-CLAIMS_MAX));
}
