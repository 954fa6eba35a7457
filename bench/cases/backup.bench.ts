/** The time and the memory of `quorate restore` and `quorate backup`, for a small and a large store. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { startQuorate } from '../../kv/index.ts';
import { writeBackup, type BackupEntry } from '../../kv/tools/backup/file.ts';
import { canonicalKey, realEnv, termToText } from '../../runtime/internal.ts';
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { createDirectory } from '../load/directory.ts';
import { missingPostgres, startPostgres } from '../load/postgres.ts';

const COMMAND = fileURLToPath(new URL('../../kv/tools/cli/main.js', import.meta.url));
const REPORT_MEMORY = "data:text/javascript,process.on('exit',()=>console.error(process.resourceUsage().maxRSS))";
const FIGURES = { restore: 'per_s', backup: 'per_s', 'restore memory': 'bytes', 'backup memory': 'bytes' } as const;
const BATCH = 100;

/** Resolves to the options that lead the command to an empty store. */
const STORES = {
  async local(): Promise<string[]> {
    const dataDir = join(createDirectory(), 'data');
    await (await startQuorate({ local: true, dataDir, logger: false })).ready();
    return ['--data-dir', dataDir];
  },
  postgres: async (): Promise<string[]> => ['--postgres', await startPostgres()],
};

async function* entries(count: number): AsyncGenerator<BackupEntry[]> {
  const common = { bucket: 'PaxosKV', value: termToText('x'.repeat(100)), writeOnce: false, until: null, parent: null };
  for (let from = 0; from < count; from += BATCH)
    yield Array.from({ length: BATCH }, (_, i) => ({ ...common, key: canonicalKey(`key ${from + i}`) }));
}

async function measure(count: number, target: readonly string[]): Promise<Samples> {
  const file = join(createDirectory(), 'backup');
  const createdAt = new Date(realEnv.systemTime()).toISOString();
  await writeBackup(realEnv, file, { createdAt, buckets: ['PaxosKV'] }, entries(count));
  const samples: Record<string, number[]> = {};
  for (const command of ['restore', 'backup']) {
    const [args, startedMs] = [
      ['--import', REPORT_MEMORY, COMMAND, command, file, '--json', ...target],
      performance.now(),
    ];
    const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
    const { restored, saved = restored } = JSON.parse(stdout) as { restored?: number; saved?: number };
    if (saved !== count) throw new Error(`the ${command} has ${saved} of ${count} keys`);
    samples[command] = [(1000 * count) / (performance.now() - startedMs)];
    samples[`${command} memory`] = [1024 * Number(stderr)];
  }
  return samples;
}

const variants = (['local', 'postgres'] as const).flatMap((mode) =>
  [100_000, 1_000_000].map((count): Variant => ({
    name: `${mode}, ${count} keys`,
    ...(mode === 'postgres' && { missing: missingPostgres }),
    run: async (size: Size) => measure(BATCH * size.of(count / BATCH, 1), await STORES[mode]()),
  })),
);

export const backupCase: BenchCase = {
  name: 'backup',
  about: 'keys per second and peak memory of the commands (target: neither gets worse with ten times the keys)',
  figures: FIGURES,
  variants,
  ratios: ['local', 'postgres'].flatMap((mode) =>
    Object.keys(FIGURES).map((figure) => ({ figure, of: `${mode}, 1000000 keys`, to: `${mode}, 100000 keys` })),
  ),
  passes: 1,
  timeoutMs: 600_000,
};
