#!/usr/bin/env node
/**
 * The entry point of the `quorate` CLI. It parses the arguments and runs the command.
 *
 * Invariants:
 * - Arguments are validated before anything is started.
 * - Results go to stdout, and progress and errors go to stderr.
 * - An expected failure prints one line and exits with a code from exit-codes.ts. Only a bug prints a stack trace.
 */
import { createRequire } from 'node:module';
import { hasCode } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';
import { runToExitCode, EXIT_CODES } from './exit-codes.ts';
import { runNodeCommand } from './node-command.ts';
import { parseCommand } from './options.ts';
import { printNotice } from './print.ts';
import type { Command } from './commands.ts';
import { runClusterCommand } from './cluster-command.ts';
import { runBackupCommand } from './backup-command.ts';
import { runActorsCommand } from './actors-command.ts';
import { runDoctorCommand } from './doctor-command.ts';
import { runKeysCommand } from './keys-command.ts';
import { runObserveCommand } from './observe-command.ts';
import { runLockCommand } from './lock-command.ts';
import { runListCommand } from './locks-command.ts';
import { runSchedulesCommand } from './schedules-command.ts';
import { runResetCommand } from './reset-command.ts';
import { startLocalSession } from './session.ts';
import { runTourCommand } from './tour-command.ts';
import { usage } from './usage.ts';

function run(command: Command): number | Promise<number> {
  switch (command.command) {
    case 'help':
      process.stdout.write(usage());
      return EXIT_CODES.ok.code;
    case 'version':
      process.stdout.write(`${readVersion()}\n`);
      return EXIT_CODES.ok.code;
    case 'reset':
      return runResetCommand(command);
    case 'status':
    case 'resize':
    case 'replace':
    case 'force-reset':
      return runClusterCommand(command);
    case 'lock':
      return runLockCommand(command);
    case 'locks':
    case 'singletons':
      return runListCommand(command);
    case 'schedules':
      return runSchedulesCommand(command);
    case 'backup':
    case 'restore':
      return runBackupCommand(command);
    case 'keys':
      return runKeysCommand(command);
    case 'actors':
    case 'parked':
      return runActorsCommand(command);
    case 'doctor':
      return runDoctorCommand(command);
    case 'observe':
      return runObserveCommand(command);
    case 'node':
      return runNodeCommand(command, startLocalSession);
    case 'tour':
      return runTourCommand(command, realEnv);
  }
}

/** Resolves the manifest by package name, because the depth of this file differs between the build and the bundle. */
function readVersion(): string {
  return (createRequire(import.meta.url)('quorate/package.json') as { version: string }).version;
}

let hasOutputFailed = false;
// A write error, such as a full disk, must not stop a node or a command that holds a lock. EPIPE is not a failure,
// because readers such as `head` close the pipe early.
process.stderr.on('error', () => undefined);
process.stdout.on('error', (error: Error) => {
  if (hasOutputFailed || hasCode(error, 'EPIPE')) return;
  hasOutputFailed = true;
  printNotice(`Cannot write to stdout: ${error.message}`);
  process.once('exit', (code) => (process.exitCode = code || EXIT_CODES.failed.code));
});
// `process.exit` would discard output that is still buffered for a pipe.
process.exitCode = await runToExitCode(() => run(parseCommand(process.argv.slice(2))));
// An open stdin would keep the OS process alive.
process.stdin.destroy();
