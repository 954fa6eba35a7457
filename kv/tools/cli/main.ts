#!/usr/bin/env node
/**
 * The `quorate` command: reads its arguments, does what they ask for, and ends with an exit code of its table. Results
 * go to stdout, everything else to stderr; a foreseeable failure is one line that names the remedy.
 */
import { createRequire } from 'node:module';
import { hasCode } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';
import { endWith, EXIT_CODES } from './exit-codes.ts';
import { runNodeCommand } from './node-command.ts';
import { parseCommand } from './options.ts';
import { tell } from './print.ts';
import type { Command } from './commands.ts';
import { runAskCommand } from './ask-command.ts';
import { runBackupCommand } from './backup-command.ts';
import { runObserveCommand } from './observe-command.ts';
import { runLockCommand } from './lock-command.ts';
import { runListCommand } from './list-command.ts';
import { runSchedulesCommand } from './schedules-command.ts';
import { runResetCommand } from './reset-command.ts';
import { startLocalSession } from './local-session.ts';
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
      return runAskCommand(command);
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
    case 'observe':
      return runObserveCommand(command);
    case 'node':
      return runNodeCommand(command, startLocalSession);
    case 'tour':
      return runTourCommand(command, realEnv);
  }
}

/** From the manifest of this package, wherever the built file lies in it. */
function readVersion(): string {
  return (createRequire(import.meta.url)('quorate/package.json') as { version: string }).version;
}

let isUnwritten = false;
// A full disk ends neither a node nor a command under a lock. A reader that has had enough, as `head`, is no failure.
process.stderr.on('error', () => undefined);
process.stdout.on('error', (error: Error) => {
  if (isUnwritten || hasCode(error, 'EPIPE')) return;
  isUnwritten = true;
  tell(`output is lost: ${error.message}`);
  process.once('exit', (code) => (process.exitCode = code || EXIT_CODES.failed.code));
});
// Not process.exit: what was written to a pipe would be lost.
process.exitCode = await endWith(() => run(parseCommand(process.argv.slice(2))));
// Whoever typed may keep the other end open, and something may have come after the last thing that was read.
process.stdin.destroy();
