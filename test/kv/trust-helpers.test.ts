/** Pids are easy to guess: also the processes that the store has only for a moment are none that a peer can end. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Bucket, PaxosKV, Paxtor, Schedule } from '../../kv/index.ts';
import { CLUSTER } from '../../kv/server/cast.ts';
import { realEnv } from '../../runtime/env.ts';
import { atom, tuple } from '../../runtime/index.ts';
import { UNTIL_BEGUN } from '../../runtime/process/gate.ts';
import type { ProcessState } from '../../runtime/process/process-state.ts';
import { Scheduler } from '../../runtime/process/scheduler.ts';
import { Agent, GenServer, Supervisor } from '../../supervisors/index.ts';
import { eventually, withInside } from './kit/cluster-inside.ts';

/** By the file of the store that started them: processes that were open to exits when a peer could have sent one. */
function watchOpen(t: TestContext): Set<string> {
  const open = new Set<string>();
  Error.stackTraceLimit = 30;
  const create = Reflect.get(Scheduler.prototype, 'create') as (this: Scheduler, fn: unknown) => ProcessState;
  t.mock.method(Scheduler.prototype, 'create', function (this: Scheduler, fn: unknown) {
    const process = create.call(this, fn);
    const frames = new Error().stack?.split('\n').slice(2) ?? [];
    const starter = frames.find((frame) => frame.includes('/kv/')) ?? '';
    if (starter === '' || starter.includes('/test/')) return process;
    const file = basename(starter).split('.')[0] ?? '';
    // on a busy thread its first instruction comes turns later
    let gate = process.gate;
    let wasOpen = true;
    const set = (next: typeof gate): void => void ([gate, wasOpen] = [next, wasOpen && next !== UNTIL_BEGUN]);
    Object.defineProperty(process, 'gate', { get: () => gate, set });
    setImmediate(
      () => (gate === null ? process.alive : wasOpen) && open.add(gate === null ? file : `${file} at first`),
    );
    return process;
  });
  return open;
}

test('from its start to its stop the store has no process that is open to the exits of other nodes', async (t) => {
  const open = watchOpen(t);
  const folder = await mkdtemp(join(tmpdir(), 'quorate-helpers-'));
  t.after(() => rm(folder, { recursive: true }));
  await withInside(async (cluster) => {
    const options = { storage: 'disk', recordStorage: undefined as never } as const;
    const nodes = await Promise.all(
      [1, 2, 3].map((n) => cluster.start(n, { ...options, stateDir: join(folder, `${n}`) })),
    );
    for (const quorate of nodes) {
      await quorate.ready();
      await quorate.metrics();
      await quorate.node.run(async () => {
        await Supervisor.stop(await Bucket.startLink({ bucket: 'more', partitions: 2, storage: 'disk' }));
        await PaxosKV.put('key', 1);
        await Paxtor.withLock('lock', () => PaxosKV.keys());
        await Agent.stop(await Agent.start(() => 1, { name: { global: 'agent' } }));
        await new Promise<void>((resolve) => void Schedule.start('job', '* * * * * *', () => resolve()));
      });
    }
    // from outside of any process
    const name = Paxtor.name('one', (self) => Agent.startLink(() => 1, { self }));
    await Paxtor.move(name);
    await Paxtor.lookup(name);
    await Schedule.pause('job');
    for (const quorate of nodes) await quorate.stop();
  });
  // a job is the application's own, as is the start of its bucket: they show that such processes would be seen
  assert.deepEqual([...open], ['bucket at first', 'instance']);
});

test('a flood of what cannot be read gets fifty lines, and a minute later the log speaks again', () =>
  withInside(async (cluster) => {
    let laterMs = 0;
    const env = { ...realEnv, now: () => realEnv.now() + laterMs };
    const { node } = await cluster.start(1, { clusterSize: 1, join: () => [], env });
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    const lines = (): number => cluster.log.filter((line) => line.includes('speaks version')).length;
    const linesAfter = (versions: readonly number[], least: number): Promise<number> =>
      stranger.run(async (self) => {
        const server = tuple(CLUSTER, atom(node.name));
        for (const version of versions) self.send(server, tuple(version, atom('hello'), self.pid, {}));
        await GenServer.call(server, { kind: 'status' }, { self });
        await eventually(() => lines() >= least);
        return lines();
      });
    try {
      assert.equal(
        await linesAfter(
          Array.from({ length: 200 }, (_, i) => 100 + i),
          50,
        ),
        50,
      );
      laterMs = 60_000;
      assert.equal(await linesAfter([99], 51), 51);
    } finally {
      await stranger.stop();
    }
  }));
