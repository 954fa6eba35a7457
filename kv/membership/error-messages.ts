/** The errors of requests to the cluster, in the format of runtime/error-messages.ts. */
import { renderError, type ErrorFields, type PlainError } from '../../runtime/internal.ts';

export const MEMBERSHIP_ERRORS = {
  no_cluster: [
    'no_cluster',
    'No cluster service is running on this node. Start it with startQuorate, or with Cluster.childSpec in a supervisor. If it was started, it is restarting.',
  ],
  stopped_during_request: ['stopped', 'This node was stopped during the request. Completed steps remain in effect.'],
  service_exited_during_request: [
    'stopped',
    'The cluster service on this node exited during the request. Completed steps remain in effect.',
  ],
  request_timeout: [
    'timeout',
    'The request did not finish within <timeoutMs> ms. Completed steps remain in effect. <why>',
  ],
  no_voters: [
    'badarg',
    'This cluster keeps its data in <backend>, so it has no voters to change. Start and stop instances as you need them.',
  ],
  too_many_requests: ['overloaded', 'This node has <limit> open requests to the cluster. Try again later.'],
  local_cannot_grow: [
    'resize_refused',
    'Local mode has one voter. To use several machines, move the data to another mode with quorate backup and quorate restore.',
  ],
  shrink_needs_both: [
    'resize_refused',
    'A cluster of two needs both members to shrink. Start <nodes>, resize, and stop it afterwards.',
  ],
  already_a_member: ['member_already', '<joining> cannot replace <leaving>, because it is a member already.'],
  not_a_member: ['no_member', '<leaving> is not a member, and no vote is vacant.'],
  bucket_running: ['bucket_runs', 'Bucket <bucket> is running on <nodes>. Stop it on all nodes before you destroy it.'],
  force_without_cluster: ['no_cluster', 'This node does not know a cluster to reset.'],
  force_wrong_cluster: ['wrong_cluster', 'The id of this cluster is <expected>, not <received>.'],
  force_invalid_members: ['badarg', 'A reset needs from 1 to <limit> different nodes. Resize afterwards to add more.'],
  force_not_connected: ['not_connected', 'These nodes are not connected, or cannot be members: <nodes>.'],
  force_disk_unusable: [
    'state_unusable',
    'These nodes cannot use their data directories: <nodes>. Repair or reset the directories first.',
  ],
  force_discards_all: [
    'badarg',
    'None of those nodes has any data, but <nodes> may. Include them, or stop them to discard their keys.',
  ],
} as const;

export function refusal<K extends keyof typeof MEMBERSHIP_ERRORS>(
  condition: K,
  fields: ErrorFields<typeof MEMBERSHIP_ERRORS, K>,
): PlainError {
  return renderError(MEMBERSHIP_ERRORS, condition, fields);
}
