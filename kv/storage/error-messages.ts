/** The errors of a data directory, in the format of runtime/error-messages.ts. */
import { isOverQuota, messageOf, renderError, type ErrorFields } from '../../runtime/internal.ts';
import { StateError } from '../errors.ts';

export const STORAGE_ERRORS = {
  directory_in_use: [
    'state_in_use',
    '<path> is in use by OS process <pid>. Stop that process, or give each node its own dataDir.',
  ],
  directory_unusable: ['state_unusable', 'Cannot use <path> (<why>). <remedy>'],
  directory_gone: [
    'state_unusable',
    '<path> has been removed, replaced or unmounted while the node was running. Put it back, or restart the process.',
  ],
  no_home_directory: [
    'state_unusable',
    'This user has no home directory. Set dataDir, QUORATE_DATA_DIR, --data-dir or XDG_STATE_HOME.',
  ],
  cookie_not_private: ['state_unusable', '<path> is accessible to other users. Run chmod 600 on it.'],
  cookie_of_other_user: [
    'state_unusable',
    '<path> belongs to another user. Run as that user, or choose another data directory.',
  ],
  cookie_behind_link: [
    'state_unusable',
    '<path> is a link that may lead to the cookie of another user. Remove the link, or choose another data directory.',
  ],
  cookie_empty: ['state_unusable', '<path> is empty. Stop the nodes that use it, and remove the file.'],
  cookie_file_not_utf8: ['state_unusable', '<path> is not UTF-8 text. Save it as UTF-8.'],
  file_missing: ['state_damaged', '<path> is missing. Mount or restore the directory.'],
  file_corrupt: ['state_damaged', '<path> is corrupt or truncated.'],
  hard_state_missing: [
    'state_damaged',
    '<path> is missing, but the directory has stored keys. Restore the file, or discard the keys with <command>.',
  ],
  unsupported_format: [
    'state_foreign',
    '<path> was not written by this release of quorate. Use the release that wrote it, or another dataDir.',
  ],
  directory_copied: [
    'state_foreign',
    '<path> is a copy of the data directory of <peer>. Run <command>, and start this node again.',
  ],
  directory_of_cluster: [
    'state_foreign',
    '<path> belongs to a cluster of several voters, but the node was started in local mode. Set peers, or choose another dataDir.',
  ],
  stored_on_disk: [
    'state_foreign',
    "<path> has keys on disk, but the node was started with storage: 'memory'. Remove that option, or discard the keys with <command>.",
  ],
} as const;

export function storageError<K extends keyof typeof STORAGE_ERRORS>(
  condition: K,
  fields: ErrorFields<typeof STORAGE_ERRORS, K>,
  cause?: unknown,
): StateError {
  const { code, message, details } = renderError(STORAGE_ERRORS, condition, fields);
  return new StateError(code, message, { details, cause });
}

const REMEDIES: Readonly<Record<string, string>> = {
  ENOSPC: 'Free some disk space or inodes.',
  EMFILE: 'Raise the limit of open files (ulimit -n).',
  ENFILE: "Raise the system's limit of open files.",
  EEXIST: 'Choose a path that is not a file.',
  ENOTDIR: 'Choose a path that is not below a file.',
  EROFS: 'Mount the file system for writing.',
  EACCES: 'Give this user read and write access.',
  EPERM: 'Give this user read and write access.',
};

/** Wraps an error of the file system. An error that is already explained stays as it is. */
export function unusable(path: string, error: unknown): StateError {
  if (error instanceof StateError) return error;
  const code = isOverQuota(error) ? 'ENOSPC' : ((error as NodeJS.ErrnoException).code ?? '');
  const remedy = REMEDIES[code] ?? 'Check the disk.';
  return storageError('directory_unusable', { path, why: messageOf(error), remedy }, error);
}
