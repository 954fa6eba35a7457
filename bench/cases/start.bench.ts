/** Measures how long an application waits before it can use the store, with the bundled package. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startEpmdServer } from '../../runtime/dist/epmd-server.ts';
import { realEnv } from '../../runtime/internal.ts';
import { tcpTransport } from '../../runtime/transport/tcp.ts';
import type { BenchCase, Samples, Size } from '../case.ts';
import { createDirectory } from '../load/directory.ts';

const STAGE = fileURLToPath(new URL('../../scripts/stage.js', import.meta.url));
const STARTS = 15;
const ALONE = {
  name: 'one@127.0.0.1',
  cookie: 'bench',
  clusterSize: 1,
  dataDir: null,
  bootstrap: 'new',
  logger: false,
};

function programOf(library: string): string {
  return `
    const begun = performance.now();
    const { startQuorate } = await import(${JSON.stringify(library)});
    const imported = performance.now();
    const quorate = await startQuorate(JSON.parse(process.argv[2]));
    await quorate.ready();
    const ready = performance.now();
    await quorate.stop();
    console.log(JSON.stringify({ import: imported - begun, ready: ready - imported, stop: performance.now() - ready }));
  `;
}

function lockingProgramOf(library: string): string {
  return `
    import { startQuorate, withLock } from ${JSON.stringify(library)};
    const quorate = await startQuorate({ dataDir: process.argv[2], logger: false });
    await withLock('first', () => console.log('locked'));
    await quorate.stop();
  `;
}

/** Returns the path of a program that has the package beside it. */
function install(size: Size, sourceOf: (library: string) => string): string {
  const directory = createDirectory();
  if (!size.smoke) execFileSync(process.execPath, [STAGE, directory]);
  const program = join(directory, 'start.mjs');
  writeFileSync(program, sourceOf(size.smoke ? new URL('../../kv/index.js', import.meta.url).href : 'quorate'));
  return program;
}

/** Each start has a new data directory. */
async function driveFirstLocks(size: Size): Promise<Samples> {
  const program = install(size, lockingProgramOf);
  const lock: number[] = [];
  while (lock.length < size.of(STARTS, 1)) {
    const startedMs = performance.now();
    const child = spawn(process.execPath, [program, createDirectory()], { stdio: ['ignore', 'pipe', 'inherit'] });
    child.stdout.once('data', () => lock.push((performance.now() - startedMs) * 1000));
    const [code] = (await once(child, 'close')) as [number | null];
    if (code !== 0) throw new Error(`the program exited with ${code}`);
  }
  return { lock };
}

async function driveStarts(size: Size, threads: number): Promise<Samples> {
  const program = install(size, programOf);
  // This only finds a free port. Each application then runs its own EPMD on it.
  const epmd = await startEpmdServer(tcpTransport, realEnv, { host: '127.0.0.1', port: 0 });
  await epmd.close();
  const options = JSON.stringify({ ...ALONE, threads, epmd: { port: epmd.port } });
  const samples: Record<string, number[]> = {};
  for (let i = 0; i < size.of(STARTS, 1); i++) {
    const output = execFileSync(process.execPath, [program, options], { encoding: 'utf8' });
    for (const [figure, ms] of Object.entries(JSON.parse(output) as Record<string, number>))
      (samples[figure] ??= []).push(ms * 1000);
  }
  return samples;
}

export const startCase: BenchCase = {
  name: 'start',
  about:
    'a new OS process imports the package, starts a single-node cluster, and stops it; ' +
    'in local mode, the time from the start of the process until its first lock',
  figures: { import: 'us', ready: 'us', stop: 'us', lock: 'us' },
  variants: [
    { name: 'quorate', run: (size) => driveStarts(size, 1) },
    { name: 'quorate, one thread', run: (size) => driveStarts(size, 0) },
    { name: 'quorate, local mode', run: driveFirstLocks },
  ],
  passes: 1,
};
