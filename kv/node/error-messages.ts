/** The errors of starting and managing a node, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../runtime/internal.ts';
import { storeErrorFactory, type StoreErrorFactory } from '../errors.ts';

export const NODE_ERRORS = {
  // Options and environment variables
  own_name_unknown: [
    'badarg',
    'startQuorate: the node cannot determine its name, because <why>. Set name or QUORATE_NAME to the address at which the other nodes reach it, such as 10.0.0.1:4370.',
  ],
  missing_cookie: [
    'badarg',
    'startQuorate: peers needs a cookie, the secret that all nodes share. Pass cookie, or set QUORATE_COOKIE or QUORATE_COOKIE_FILE.',
  ],
  several_modes: [
    'badarg',
    'startQuorate: several deployment modes are selected (<modes>). Keep only one, in the options and in the QUORATE_ variables.',
  ],
  missing_mode: [
    'badarg',
    'startQuorate: local is false, and no other mode is selected. Set postgres, redis or peers.',
  ],
  local_on_platform: [
    'badarg',
    'startQuorate: this instance runs on <platform> (<variable> is set), where local mode would run every job once per machine. Set postgres, redis or peers (QUORATE_POSTGRES, QUORATE_REDIS, QUORATE_PEERS). If there is only ever one machine, set local: true (QUORATE_LOCAL=true).',
  ],
  not_in_local_mode: [
    'badarg',
    'startQuorate: <argument> does not apply in local mode. Remove it, or set peers to run a cluster of several machines.',
  ],
  memory_in_local_mode: [
    'badarg',
    "startQuorate: storage: 'memory' does not apply in local mode, whose processes share their data on disk. For a temporary store of this process alone, pass dataDir: null.",
  ],
  reserved_bucket: [
    'badarg',
    "startQuorate: <bucket> is the bucket for locks and schedules and cannot be listed in buckets. It uses the node's storage option.",
  ],
  duplicate_bucket: ['badarg', 'startQuorate: buckets lists <bucket> twice.'],
  incomplete_tls_variables: ['badarg', 'QUORATE_TLS_CERT, QUORATE_TLS_KEY and QUORATE_TLS_CA must be set together.'],
  variable_and_file: ['badarg', '<variable> and <variable>_FILE are both set. Set only one of them.'],
  variable_file_unusable: ['badarg', '<variable>_FILE: <why>'],
  too_many_members: ['badarg', '<argument> lists <count> nodes, but a cluster has at most <limit> voters.'],

  // Starting and stopping
  store_start_timeout: [
    'timeout',
    'The store on <node> did not start: it waited <timeoutMs> ms for <waitingFor>. Check whether the disk is responding.',
  ],
  cluster_service_exited: ['start_failed', 'The cluster service on <node> exited during startup.'],
  quorum_timeout: ['timeout', 'Timed out waiting for a quorum: <why>'],
  ready_timeout: ['timeout', '<node> was not ready in time: <why>'],
  invalid_ready_option: ['invalid_value', 'ready: <path>: <why>'],
  node_stopped: ['stopped', '<operation>: <node> was stopped.'],

  // Backup and restore
  backup_file_unusable: ['backup_unusable', 'Cannot use the backup file <path>: <why>'],
  backup_not_regular_file: ['backup_unusable', '<path> exists and is not a regular file. Choose another path.'],
  not_a_backup: ['backup_unusable', '<path> is not a file from quorate backup.'],
  backup_version: [
    'backup_unusable',
    '<path> has format version <received>, but this release reads version <limit>. Use the release that wrote the file.',
  ],
  backup_damaged: ['backup_unusable', '<path> is truncated or corrupt. Nothing was restored. Use another copy.'],
  backup_bucket_stopped: [
    'backup_refused',
    'No connected node runs these buckets: <bucket>. Nothing was saved. Start them, or pass --skip-stopped.',
  ],
  restore_bucket_missing: [
    'restore_refused',
    'The backup contains buckets that the cluster does not run: <bucket>. Add them to the buckets option of every node.',
  ],
  restore_not_empty: [
    'restore_refused',
    'The cluster already has data in bucket <bucket>. Restore into a new cluster, before the application writes to it.',
  ],
  restore_of_other_file: [
    'restore_refused',
    'The cluster contains an incomplete restore of another backup. Finish that restore, or use a new cluster.',
  ],
} as const;

export const nodeError: ErrorFactory<typeof NODE_ERRORS> = errorFactory(NODE_ERRORS);
export const nodeStoreError: StoreErrorFactory<typeof NODE_ERRORS> = storeErrorFactory(NODE_ERRORS);
