/** The status of the store, as the dashboard shows it. */
import { logTextOf, runProcess, type Scheduler } from '../../../runtime/internal.ts';
import { ClusterServer } from '../../membership/cluster-server.ts';
import { CONDITIONS } from '../../membership/log-messages.ts';
import { isAnswered, type ClusterStatus } from '../../membership/status.ts';
import { healthReason } from '../../node/log-messages.ts';
import { CLUSTER } from '../../servers/casts.ts';
import type { StoreStatus } from './api-types.ts';

export interface Reason {
  readonly code: string;
  readonly message: string;
}

export function storeStatus(status: ClusterStatus, reasons: readonly Reason[]): StoreStatus {
  const { cluster, connected, clusterSize, configuration, nonVoters, buckets } = status;
  const mode = status.backend ?? (status.isLocal === true ? 'local' : 'paxos');
  const warnings = status.warnings.map((warning) => ({ code: warning.code, message: logTextOf(CONDITIONS, warning) }));
  const conditions = [...reasons, ...warnings].map(({ code, message }) => ({ code, text: message }));
  const hasQuorum = isAnswered(status);
  return { cluster, mode, hasQuorum, connected, clusterSize, conditions, configuration, nonVoters, buckets };
}

/** The view of the dashboard's own node. That of `quorate observe` has no reporter, and outlives the application. */
export async function ownStatus(at: Scheduler): Promise<StoreStatus> {
  const status = await runProcess(at, (self) => ClusterServer.call(CLUSTER, { kind: 'status' }, { self }));
  return storeStatus(status, status.conditions.map(healthReason));
}
