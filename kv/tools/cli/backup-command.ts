/** `quorate backup` and `quorate restore`. */
import { realEnv } from '../../../runtime/internal.ts';
import { counted } from '../../membership/list-names.ts';
import { nodeError } from '../../node/error-messages.ts';
import { externalStores } from '../../node/instances/store.ts';
import { backendStore } from '../backup/backend-store.ts';
import { openBackup, writeBackup, type BackupEntry } from '../backup/file.ts';
import { restoreBackup } from '../backup/restore.ts';
import { entriesOf, hasRestoreMarker, type ArchivedStore, type Snapshot } from '../backup/snapshot.ts';
import { VoterStore } from '../backup/voter-store.ts';
import type { BackupCommand } from './commands.ts';
import { EXIT_CODES } from './exit-codes.ts';
import { withGuest, type Guest } from './guest.ts';
import { printJson, printLines, printNotice } from './print.ts';
import { exitCodeOf } from './process-group.ts';
import { Progress } from './progress.ts';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
/** It covers a restart of a member or a change of membership. */
const QUORUM_MS = 30_000;

interface Job {
  readonly guest: Guest;
  readonly store: ArchivedStore;
  readonly signal: AbortSignal;
  readonly progress: Progress;
}

interface Report {
  readonly json: object;
  readonly lines: readonly string[];
  readonly hasFailed?: boolean;
}

export async function runBackupCommand(command: BackupCommand): Promise<number> {
  try {
    if (command.command === 'restore') return await restore(command);
    return await runJob(command, (job) => job.store.withSnapshot((snapshot) => save(command, job, snapshot)));
  } catch (error) {
    const { syscall, message } = error as NodeJS.ErrnoException;
    throw syscall === undefined
      ? error
      : nodeError('backup_file_unusable', { path: command.file, why: message }, error);
  }
}

async function save({ file, skipsStopped }: BackupCommand, job: Job, snapshot: Snapshot): Promise<Report> {
  if (await hasRestoreMarker(snapshot)) throw nodeError('restore_incomplete', {});
  const running = await job.guest.buckets();
  const stoppedBuckets = snapshot.buckets.filter((bucket) => skipsStopped && !running.includes(bucket));
  const buckets = snapshot.buckets.filter((bucket) => !stoppedBuckets.includes(bucket));
  const createdAt = new Date(realEnv.systemTime()).toISOString();
  let [saved, read] = [0, 0];
  async function* batches(): AsyncGenerator<BackupEntry[]> {
    for (const bucket of buckets)
      for await (const [entries, keyCount] of entriesOf(snapshot, bucket)) {
        job.signal.throwIfAborted();
        yield entries;
        saved += entries.length;
        job.progress.show((read += keyCount), snapshot.size);
      }
  }
  await writeBackup(realEnv, file, { createdAt, buckets, highestVersion: snapshot.highestVersion }, batches());
  const lines = [
    `Saved ${counted(saved, 'key', 'keys')} to ${file} (buckets: ${buckets.join(', ') || 'none'}).`,
    ...stoppedBuckets.map((bucket) => `Bucket ${bucket} was not saved, because no connected node runs it.`),
  ];
  return { json: { file, createdAt, buckets, stoppedBuckets, saved }, lines };
}

async function restore(command: BackupCommand): Promise<number> {
  const { file } = command;
  const backup = await openBackup(file);
  const { createdAt, keyCount } = backup;
  const work = async ({ guest, store, signal, progress }: Job): Promise<Report> => {
    const buckets = [...new Set([...(await guest.buckets()), ...(guest.ownsBuckets ? backup.buckets : [])])];
    await guest.open(buckets);
    const onProgress = (done: number): void => progress.show(done, keyCount);
    const counts = await restoreBackup(backup, { store, buckets, signal, onProgress });
    const { restored, expired, conflicting } = counts;
    const lines = [`Restored ${restored} of ${counted(keyCount, 'key', 'keys')} from the backup of ${createdAt}.`];
    if (expired > 0) lines.push(`Skipped because their lifetime has ended: ${expired}.`);
    if (conflicting > 0)
      lines.push(
        `Not restored because the application has written them meanwhile: ${conflicting}. Restore into a new store.`,
      );
    return { json: { file, createdAt, buckets: backup.buckets, ...counts }, lines, hasFailed: conflicting > 0 };
  };
  return runJob(command, work).finally(() => backup.close());
}

/** Enters the store, runs `work` until it ends or a signal arrives, and prints its report. */
function runJob(command: BackupCommand, work: (job: Job) => Promise<Report>): Promise<number> {
  const options = {
    ...command,
    quorumMs: QUORUM_MS,
    mayLackLocks: true,
    mustBeNamed: true,
    mayCreate: command.command === 'restore',
  };
  return withGuest(options, async (guest) => {
    const interrupt = new AbortController();
    const { signal } = interrupt;
    for (const name of SIGNALS) process.once(name, () => interrupt.abort(name));
    const progress = new Progress();
    try {
      const report = await work({ guest, store: await storeOf(guest), signal, progress }).finally(() => progress.end());
      if (command.json) printJson(report.json);
      else printLines(report.lines);
      return EXIT_CODES[report.hasFailed === true ? 'refused' : 'ok'].code;
    } catch (error) {
      if (!signal.aborted) throw error;
      printNotice(`The ${command.command} was interrupted and is incomplete. Run the same command again.`);
      return exitCodeOf(signal.reason as NodeJS.Signals);
    }
  });
}

async function storeOf(guest: Guest): Promise<ArchivedStore> {
  const at = guest.node.scheduler;
  const external = externalStores.get(at);
  if (external === undefined) return new VoterStore(at, () => guest.status());
  // The version of this lease tells a snapshot how high the versions of the store are.
  await external.ownLease(QUORUM_MS);
  return backendStore(external.archive, external.backend);
}
