/** `waitForBucket`: waits until a bucket is available on this node. */
import type { Atom } from '../../../runtime/index.ts';
import { hasStopped, runningScheduler } from '../../../runtime/internal.ts';
import { isBucketRunning } from '../client.ts';
import { queryReadiness } from '../proposer/proposer-server.ts';
import type { OperationRequest } from '../requests.ts';
import { aborted, describeBucket, stopped, StoreError } from '../../errors.ts';
import { CLUSTER } from '../../servers/casts.ts';
import { PROBE_KEY } from '../../storage/storable.ts';
import { DEFAULT_BUCKET, readWaitOptions, type WaitOptions } from './kv-options.ts';
import type { ResultStyle } from './results.ts';
import { traceOperation, RETRY_MS, runRequest } from './run-request.ts';
import { refuseNoNode } from '../../calls/scheduler.ts';
import { pause, within } from '../../waiting.ts';

/** The timeout of the first probe read. It doubles after each failure, so that a probe can succeed over a slow link. */
const PROBE_MS = 500;
const PROBE_MS_MAX = 4000;
/** The minimum wait for the bucket's thread to report its readiness, even if `timeoutMs` is shorter. */
const READINESS_WAIT_MS_MIN = 1000;
const FIRST_PAUSE_MS = 2;
const IS_ANSWERED: ResultStyle<boolean> = { onSuccess: () => true, onError: () => false };

/**
 * Waits until a bucket is available: a quorum of its members has answered a read, and this node votes if it is a voter
 * or is about to become one. Without `timeoutMs` it waits indefinitely. With 0 it checks once, and gives the members
 * 500 ms to answer.
 *
 * Rejects with `timeout` (the message says what the bucket is waiting for), `aborted`, `stopped`, `no_node` or
 * `invalid_value`.
 *
 * If no cluster service has started on this node yet, it resolves as soon as the bucket's processes run. So a
 * supervisor can start a bucket, wait for it, and then start `Cluster`.
 *
 * In a rolling restart, wait for `quorate.ready()` instead, because another node may still be in a state transfer.
 *
 * ```ts
 * await waitForBucket('Sessions', { timeoutMs: 10_000 });
 * ```
 */
export async function waitForBucket(bucket: string | Atom = DEFAULT_BUCKET, options: WaitOptions = {}): Promise<void> {
  const read = readWaitOptions(bucket, options);
  if (!read.ok) throw new StoreError('invalid_value', 'not-applied', `waitForBucket: ${read.path}: ${read.message}`);
  const { bucket: name, timeoutMs } = read.value;
  const { signal } = options;
  const at = runningScheduler() ?? (await refuseNoNode());
  const { env } = at;
  const deadline = env.now() + timeoutMs;
  let probeTimeoutMs = PROBE_MS;
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(RETRY_MS, 1.5 * pauseMs)) {
    if (signal?.aborted === true) throw aborted('not-applied');
    const state = await within(
      queryReadiness(at, name),
      env,
      Math.max(READINESS_WAIT_MS_MIN, deadline - env.now()),
      signal,
    );
    const probeMs = timeoutMs === 0 ? PROBE_MS : Math.min(probeTimeoutMs, deadline - env.now());
    if (state?.hasCluster === false && at.whereis(CLUSTER) === undefined) return;
    if (state?.isReady === true) {
      if (await isAnswered(name, probeMs, signal)) return;
      probeTimeoutMs = Math.min(PROBE_MS_MAX, 2 * probeTimeoutMs);
    }
    if (env.now() >= deadline) {
      const noReplyReason = isBucketRunning(at, name)
        ? 'it is restarting on this node, or its thread is unresponsive'
        : 'this node does not run it';
      const why = state === null ? noReplyReason : (state.waits ?? 'it does not answer');
      throw new StoreError('timeout', 'not-applied', `Timed out waiting for ${describeBucket(name)}: ${why}`);
    }
    await pause(env, pauseMs, signal);
    if (hasStopped(at)) throw stopped(name, 'not-applied');
  }
}

function isAnswered(bucket: string, timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
  const options = signal === undefined ? {} : { signal };
  const probe: OperationRequest = { kind: 'get', key: PROBE_KEY, timeoutMs };
  // The probe key is not a term, so the trace span gets no key.
  return traceOperation(bucket, 'probe', null, () =>
    runRequest(bucket, probe, options, IS_ANSWERED).catch(() => false),
  );
}
