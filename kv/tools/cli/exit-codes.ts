/**
 * The exit codes of the CLI. An expected failure prints one line with the problem and the remedy, and has a specific
 * exit code. Any other error is a bug, and prints its stack trace.
 */
import { QuorateError } from '../../../runtime/index.ts';
import { printNotice } from './print.ts';

export const EXIT_CODES = {
  ok: { code: 0, meaning: 'success' },
  failed: {
    code: 1,
    meaning: 'a check of the tour or of doctor failed, evaluated code threw, or writing the output failed',
  },
  usage: { code: 2, meaning: 'invalid arguments' },
  portInUse: { code: 3, meaning: 'a port is in use' },
  nameTaken: { code: 4, meaning: 'the node is already running' },
  wrongCookie: { code: 5, meaning: 'the other nodes have a different cookie' },
  state: { code: 6, meaning: 'the data directory, the cookie file or the backup file cannot be used' },
  unreachable: { code: 7, meaning: 'no running node or database answers, or no quorum' },
  refused: { code: 8, meaning: 'the request was refused or timed out, or what it names does not exist' },
  bug: { code: 70, meaning: 'internal error; please report the stack trace' },
  systemLimit: { code: 71, meaning: 'a system limit was reached: file descriptors, threads or EPMD names' },
  notFree: { code: 75, meaning: 'the lock was not available, or the wait for it timed out' },
  interrupted: {
    code: 130,
    meaning: 'the tour, evaluated code, a backup or a restore was interrupted (143 for SIGTERM)',
  },
} as const;

export type ExitName = keyof typeof EXIT_CODES;

/** Maps the codes of library and system errors to exit codes, for all commands. */
const EXITS: Readonly<Record<string, ExitName>> = {
  badarg: 'usage',
  bad_address: 'usage',
  listen_failed: 'usage',
  bad_certificate: 'usage',
  name_taken: 'nameTaken',
  state_in_use: 'nameTaken',
  port_in_use: 'portInUse',
  port_forbidden: 'portInUse',
  epmd_unreachable: 'portInUse',
  state_damaged: 'state',
  state_foreign: 'state',
  state_unusable: 'state',
  backup_unusable: 'state',
  restore_incomplete: 'refused',
  backend_unavailable: 'unreachable',
  no_quorum: 'unreachable',
  redis_settings: 'unreachable',
  module_not_found: 'usage',
  restore_refused: 'refused',
  system_limit: 'systemLimit',
  EMFILE: 'systemLimit',
  ENFILE: 'systemLimit',
};

export function exitOf(thrown: unknown): ExitName | undefined {
  return EXITS[String((thrown as NodeJS.ErrnoException | null)?.code)];
}

/** An expected failure of a command. Its `code` is the name of the exit code. */
export class CommandError extends QuorateError {
  readonly exit: ExitName;

  constructor(exit: ExitName, message: string, cause?: unknown) {
    super(exit, message, cause === undefined ? {} : { cause });
    this.name = 'CommandError';
    this.exit = exit;
  }
}

/** Runs a command and resolves to its exit code. If the command throws, the error is printed to stderr. */
export async function runToExitCode(work: () => number | Promise<number>): Promise<number> {
  try {
    return await work();
  } catch (thrown) {
    const error = asCommandError(thrown);
    const isExpected = error instanceof CommandError && error.exit !== 'bug';
    printNotice(isExpected ? error.message : describeBug(error));
    return isExpected ? EXIT_CODES[error.exit].code : EXIT_CODES.bug.code;
  }
}

function asCommandError(thrown: unknown): unknown {
  // Node.js cannot start a worker thread if the working directory has been removed.
  if (thrown instanceof Error && thrown.message.includes('uv_cwd'))
    return new CommandError('usage', 'The working directory has been removed. Change to another one.');
  const exit = exitOf(thrown);
  return exit === undefined ? thrown : new CommandError(exit, (thrown as Error).message);
}

const describeBug = (error: unknown): string =>
  error instanceof Error ? (error.stack ?? error.message) : String(error);
