/** Checks the disk of a data directory with a temporary file. */
import { open, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, realEnv } from '../../../runtime/internal.ts';
import { existingPartOf } from '../../node/modes/releases.ts';
import { randomId } from '../../random-id.ts';
import { error, ok, warning, type Finding } from './finding.ts';

const SYNCS = 9;
const SYNC_MS_MAX = 50;
const FREE_BYTES_MIN = 2 ** 30;

export async function checkDisk(dataDir: string): Promise<Finding> {
  const directory = existingPartOf(dataDir);
  try {
    const syncMs = await timeSyncs(join(directory, `doctor-${randomId(realEnv, 4)}.tmp`));
    const { bavail, bsize } = await statfs(directory);
    const facts = `A sync in ${directory} takes ${syncMs.toFixed(1)} ms, and ${Math.floor((bavail * bsize) / 2 ** 20)} MiB are free.`;
    if (syncMs > SYNC_MS_MAX) return warning('disk', `${facts} Every write waits for a sync, so use a local SSD.`);
    return bavail * bsize < FREE_BYTES_MIN
      ? warning('disk', `${facts} A voter stops when its disk is full, so free space.`)
      : ok('disk', facts);
  } catch (cause) {
    return error(
      'disk',
      `Cannot write in ${directory}: ${messageOf(cause)}. Run the command as the application's user, or choose another dataDir.`,
    );
  }
}

/** Resolves to the median time. */
async function timeSyncs(path: string): Promise<number> {
  const file = await open(path, 'wx');
  try {
    const times: number[] = [];
    while (times.length < SYNCS) {
      const startedMs = realEnv.now();
      await file.write(Buffer.alloc(4096));
      await file.datasync();
      times.push(realEnv.now() - startedMs);
    }
    return times.sort((a, b) => a - b)[SYNCS >> 1] as number;
  } finally {
    await file.close();
    await rm(path);
  }
}
