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
    'startQuorate: no mode is selected, and <why>. With a store of its own, each machine would run every job. Set one of these variables, or the option of the same name:\n  QUORATE_POSTGRES=postgres://user:password@host/database\n  QUORATE_REDIS=redis://host1,redis://host2,redis://host3\n  QUORATE_PEERS=host1,host2,host3 QUORATE_COOKIE=secret\n  QUORATE_LOCAL=true QUORATE_DATA_DIR=/var/lib/app (only ever one machine or container)\nIf local mode already has data in .quorate, name that directory or move it. For development, set NODE_ENV=development or QUORATE_LOCAL=true.',
  ],
  empty_mode: [
    'badarg',
    'startQuorate: <argument> is empty or undefined, and no other mode is selected. Give it a value. To use local mode instead, remove it or set QUORATE_LOCAL=true.',
  ],
  empty_setting: [
    'badarg',
    'startQuorate: <argument> is empty or undefined. Give it a value, or remove it if you want the default.',
  ],
  misspelled_variable: [
    'badarg',
    'startQuorate: <variable> is not a variable of quorate. Rename it to <expected>, or remove it.',
  ],
  misspelled_option: ['badarg', 'startQuorate: there is no option <argument>. Write <expected>.'],
  data_dir_not_lasting: [
    'badarg',
    'startQuorate: the data directory <path> does not exist and was not created, because <why>. A deploy could leave the data behind. Set dataDir or QUORATE_DATA_DIR to an absolute path that outlives a deploy, and move the data of the previous release there. To start empty in this place, create the directory.',
  ],
  data_dir_in_release: [
    'badarg',
    'startQuorate: the data directory <path> is inside the release <found>, so the next deploy would start empty. Set dataDir or QUORATE_DATA_DIR to an absolute path outside of the releases, and move the data of the previous release there.',
  ],
  data_dir_nested: [
    'badarg',
    'startQuorate: the data directory <path> has no data, but <found> does. Set dataDir or QUORATE_DATA_DIR to that path.',
  ],
  data_dir_moved: [
    'badarg',
    'The data directory is <path>, but an earlier version of quorate has used <found>. Stop all instances, and move that directory to the new path. If you do not need its data, delete it.',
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
  previous_node_in_use: [
    'timeout',
    'startQuorate waited <timeoutMs> ms for <node>, which was stopped but still has locks in use. End their functions, and call resign() in a leader.',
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
  voters_unavailable: [
    'no_quorum',
    'The voters are not available. <why> See quorate status, and run the command again.',
  ],
  restore_incomplete: [
    'restore_incomplete',
    'This store has only a part of a backup. If quorate restore is no longer running, run it again with the same file.',
  ],
  restore_bucket_missing: [
    'restore_refused',
    'The backup contains buckets that the cluster does not run: <bucket>. Add them to the buckets option of every node.',
  ],
  restore_locks_missing: [
    'restore_refused',
    'The backup contains locks, schedules or actors. Start every node without locks: false.',
  ],
  restore_not_empty: [
    'restore_refused',
    'There is already data in <store>. Restore into a new store, before the application writes to it.',
  ],
  restore_of_other_file: [
    'restore_refused',
    'The store contains an incomplete restore of another backup. Finish that restore, or use a new store.',
  ],
} as const;

export const nodeError: ErrorFactory<typeof NODE_ERRORS> = errorFactory(NODE_ERRORS);
export const nodeStoreError: StoreErrorFactory<typeof NODE_ERRORS> = storeErrorFactory(NODE_ERRORS);
