/** An OS process that instances.ts forks. Times are microseconds on the clock that all OS processes share. */
import { Pool } from 'pg';
import { actors, kv, startQuorate, withLock, type QuorateOptions } from '../../kv/index.ts';
import { Tally } from './tally.ts';
import { medianOf } from '../statistics.ts';
import { driveFor, type Request } from './drive.ts';
import { CALLERS } from './levels.ts';
import { serveParent, type InstanceKind } from './instances.ts';
import { plainStore } from './postgres.ts';
import { ourWorkloads, plainWorkloads, type WorkloadName, type Workloads } from './workloads.ts';

const now = (): number => Number(process.hrtime.bigint()) / 1000;

let put: (key: string, value: string) => Promise<unknown> = kv.set;
let workloads: Workloads = {};
let endHold = (): void => undefined;
let held: Promise<number> = Promise.resolve(0);

export class Commands {
  async start(url: string, kind: InstanceKind, name?: string): Promise<void> {
    if (kind === 'plain') {
      const store = plainStore(new Pool({ connectionString: url }));
      put = (key, value) => store.put(key, value);
      return;
    }
    const quorate = await startQuorate({
      postgres: url,
      logger: false,
      ...(name && { name }),
      ...(kind === 'light' && { threads: 0 }),
    });
    await quorate.ready({ timeoutMs: 120_000 });
  }

  /** Resolves to the names of the workloads. */
  async startWorkloads(options: QuorateOptions): Promise<WorkloadName[]> {
    await (await startQuorate({ ...options, logger: false })).ready({ timeoutMs: 120_000 });
    return Object.keys((workloads = ourWorkloads())) as WorkloadName[];
  }

  startPlainWorkloads(url: string): WorkloadName[] {
    return Object.keys(
      (workloads = plainWorkloads(new Pool({ connectionString: url, max: CALLERS }))),
    ) as WorkloadName[];
  }

  async drive(name: WorkloadName, callers: number, lengthMs: number): Promise<{ rate: number; p50: number }> {
    const startedMs = performance.now();
    const done = await driveFor(lengthMs, callers, workloads[name] as Request);
    const rate = (done.length * 1000) / (performance.now() - startedMs);
    return { rate, p50: medianOf(done.map(({ tookMs }) => tookMs * 1000)) };
  }

  async hostTallies(): Promise<void> {
    await actors('tally', Tally).get('first').add();
  }

  /** Writes keys of this instance with one caller, and resolves to the duration of each write. */
  async write(lengthMs: number): Promise<number[]> {
    const done = await driveFor(lengthMs, 1, (i) => put(`${process.pid} ${i % 100}`, `value ${i}`));
    return done.map(({ tookMs }) => tookMs * 1000);
  }

  /** Resolves to the time of the grant. */
  acquire(key: string): Promise<number> {
    return new Promise((resolve, reject) => {
      held = withLock(key, async () => {
        resolve(now());
        await new Promise<void>((end) => (endHold = end));
        return now();
      });
      held.catch(reject);
    });
  }

  /** Resolves to the time at which the holder's function returned, and rejects if the lock was lost. */
  release(): Promise<number> {
    endHold();
    return held;
  }
}

serveParent(new Commands());
