/** Sends a request to the cluster service of this node, and waits for its outcome. */
import { Exit, QuorateError, type Self } from '../../runtime/index.ts';
import {
  assertKnown,
  errorFactory,
  invalidArgument,
  onAbort,
  realEnv,
  runProcess,
  withScheduler,
} from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { aborted, StoreError } from '../errors.ts';
import { castTo, CLUSTER } from '../servers/casts.ts';
import { randomId } from '../random-id.ts';
import { ClusterServer } from './cluster-server.ts';
import { MEMBERSHIP_ERRORS, refusal } from './error-messages.ts';
import type { ClusterRequest } from './state.ts';

const REQUEST_MS = 60_000;
/** The extra time that the reply may take after the request has timed out in the service. */
const ANSWER_MS = 5000;

/** The options of a request that changes the cluster. */
export interface RequestOptions {
  /** How long to wait, in milliseconds. Default: 60,000. Rejects with `timeout`; completed steps remain in effect. */
  readonly timeoutMs?: number;
  /** Cancels the request, which then rejects with `aborted`. Completed steps remain in effect. */
  readonly signal?: AbortSignal;
}

export async function request(operation: string, wanted: ClusterRequest, options: RequestOptions = {}): Promise<void> {
  assertKnown(options, { timeoutMs: true, signal: true }, operation);
  const { timeoutMs = REQUEST_MS, signal } = options;
  if (signal?.aborted === true) throw aborted('not-applied');
  if (!Number.isFinite(timeoutMs) || timeoutMs < 0)
    throw invalidArgument(operation, 'timeoutMs', 'a number >= 0', timeoutMs);
  const token = randomId(realEnv);
  const call = { kind: 'request', request: wanted, timeoutMs, token } as const;
  const asked = askService((self) => ClusterServer.call(CLUSTER, call, { self, timeoutMs: timeoutMs + ANSWER_MS }));
  let unlisten: () => void = () => undefined;
  const isAborted = new Promise<'aborted'>((resolve) => (unlisten = onAbort(signal, () => resolve('aborted'))));
  const answer = await Promise.race([asked, isAborted]).finally(unlisten);
  if (answer === null) return;
  if (answer !== 'aborted') throw new QuorateError(answer.code, answer.message, { details: answer.details });
  await askService(async (self) => castTo(self, CLUSTER, { kind: 'withdraw', token })).catch(() => undefined);
  throw aborted('unknown');
}

/** Asks from a helper process, because the caller may be waiting for another reply, or may have exited. */
export async function askService<T>(ask: (self: Self) => Promise<T>): Promise<T> {
  try {
    return await withScheduler((at) => runProcess(at, ask));
  } catch (error) {
    if (!(error instanceof CallError) || error.code === 'timeout') throw error;
    if (error.code === 'noproc') throw errorFactory(MEMBERSHIP_ERRORS)('no_cluster', {});
    const { message, details } = refusal(
      error.why === Exit.shutdown ? 'stopped_during_request' : 'service_exited_during_request',
      {},
    );
    throw new StoreError('stopped', 'unknown', message, { details, cause: error });
  }
}
