/** `quorate backup` and `quorate restore`. Both join the cluster as a non-voting node that runs all of its buckets. */
import { realEnv } from '../../../runtime/internal.ts';
import { openBackup, writeBackup, type BackupEntry } from '../backup/file.ts';
import { readBucket, TIMEOUT_MS } from '../backup/read-store.ts';
import { restoreBackup } from '../backup/restore.ts';
import { StoreError } from '../../errors.ts';
import { nodeError } from '../../node/error-messages.ts';
import { waitForBucket } from '../../bucket/operations/wait-for-bucket.ts';
import { counted } from '../../membership/list-names.ts';
import { statusAt } from './connection.ts';
import type { BackupCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { startGuest } from './guest.ts';
import { printJson, printLines, printNotice } from './print.ts';
import { exitCodeOf } from './process-group.ts';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
const PROGRESS_MS = 200;

interface Job {
  readonly buckets: readonly string[];
  /** Buckets that the cluster knows but that no connected node runs. */
  readonly stoppedBuckets: readonly string[];
  readonly signal: AbortSignal;
  readonly onProgress: (keyCount: number) => void;
}

interface Report {
  readonly json: object;
  readonly lines: readonly string[];
}

export async function runBackupCommand(command: BackupCommand): Promise<number> {
  try {
    return await (command.command === 'backup' ? runJob(command, (job) => save(command, job)) : restore(command));
  } catch (error) {
    if (error instanceof StoreError) throw new CommandError('unreachable', error.message, error);
    const { syscall, message } = error as NodeJS.ErrnoException;
    throw syscall === undefined
      ? error
      : nodeError('backup_file_unusable', { path: command.file, why: message }, error);
  }
}

async function save({ file, skipsStopped }: BackupCommand, job: Job): Promise<Report> {
  const { buckets, stoppedBuckets, signal, onProgress } = job;
  // An unattended run must not replace a complete backup with one that lacks a bucket.
  if (stoppedBuckets.length > 0 && !skipsStopped) throw nodeError('backup_bucket_stopped', { bucket: stoppedBuckets });
  const createdAt = new Date(realEnv.systemTime()).toISOString();
  let saved = 0;
  async function* batches(): AsyncGenerator<BackupEntry[]> {
    for (const bucket of buckets)
      for await (const batch of readBucket(bucket, signal)) {
        yield batch;
        onProgress((saved += batch.length));
      }
  }
  await writeBackup(realEnv, file, { createdAt, buckets }, batches());
  const lines = [
    `Saved ${counted(saved, 'key', 'keys')} to ${file} (buckets: ${buckets.join(', ')}).`,
    ...stoppedBuckets.map((bucket) => `Bucket ${bucket} was not saved, because no connected node runs it.`),
  ];
  return { json: { file, createdAt, buckets, stoppedBuckets, saved }, lines };
}

async function restore(command: BackupCommand): Promise<number> {
  const { file } = command;
  const backup = await openBackup(file);
  const { createdAt, buckets, keyCount } = backup;
  const work = async (job: Job): Promise<Report> => {
    const counts = await restoreBackup(backup, job.buckets, job.signal, job.onProgress);
    const { restored, expired, conflicting } = counts;
    const lines = [`Restored ${restored} of ${counted(keyCount, 'key', 'keys')} from the backup of ${createdAt}.`];
    if (expired > 0) lines.push(`Skipped because their lifetime has ended: ${expired}.`);
    if (conflicting > 0) lines.push(`Skipped because the cluster already has a different value: ${conflicting}.`);
    return { json: { file, createdAt, buckets, ...counts }, lines };
  };
  return runJob(command, work, keyCount).finally(() => backup.close());
}

/** Connects to the cluster, runs `work` until it ends or a signal arrives, and prints its report. */
async function runJob(command: BackupCommand, work: (job: Job) => Promise<Report>, total?: number): Promise<number> {
  const buckets: string[] = [];
  const stoppedBuckets: string[] = [];
  const guest = await startGuest(command, async (connection) => {
    const status = await statusAt(connection);
    for (const { bucket, nodes } of status.buckets) (nodes.length === 0 ? stoppedBuckets : buckets).push(bucket);
    return buckets.map((bucket) => ({ bucket }));
  });
  const interrupt = new AbortController();
  const { signal } = interrupt;
  for (const name of SIGNALS) process.once(name, () => interrupt.abort(name));
  const progress = createProgress(total);
  try {
    for (const bucket of buckets) await waitForBucket(bucket, { timeoutMs: TIMEOUT_MS, signal });
    const report = await work({ buckets, stoppedBuckets, signal, onProgress: progress.show }).finally(progress.end);
    if (command.json) printJson(report.json);
    else printLines(report.lines);
    return EXIT_CODES.ok.code;
  } catch (error) {
    if (!signal.aborted) throw error;
    printNotice(`The ${command.command} was interrupted and is incomplete. Run the same command again.`);
    return exitCodeOf(signal.reason as NodeJS.Signals);
  } finally {
    await guest.stop();
  }
}

/** A counter of keys on one line of the terminal. It prints nothing if stderr is not a terminal. */
function createProgress(total: number | undefined): { show: Job['onProgress']; end: () => void } {
  const replaceLine = (text: string): void => void (process.stderr.isTTY && process.stderr.write(`\r\x1b[K${text}`));
  let nextMs = 0;
  return {
    show(keyCount) {
      if (realEnv.now() < nextMs) return;
      nextMs = realEnv.now() + PROGRESS_MS;
      replaceLine(total === undefined ? `${keyCount} keys` : `${keyCount} of ${total} keys`);
    },
    end() {
      nextMs = Infinity;
      replaceLine('');
    },
  };
}
