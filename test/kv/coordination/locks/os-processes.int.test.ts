/** Locks of real programs that are killed, stand still, and are restarted. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCK_TIMES, type LockTimes } from '../../../../kv/locks/times.ts';
import { testProgram } from '../../../kit/package.ts';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';
import type { Held, LockOp } from '../../kit/lock-program.ts';

type Program = NodeProgram<LockOp>;

const program = testProgram('kv/kit/lock-program.js');
/** What the clocks of two programs on one machine, and the way between them, may differ by. */
const MARGIN_MS = 5;

async function withPrograms(
  count: number,
  fn: (programs: Program[], cluster: ClusterProgram) => Promise<void>,
  locks: LockTimes = LOCK_TIMES,
): Promise<void> {
  const cluster = await ClusterProgram.create({ logger: false, locks }, { program });
  try {
    const starting = Array.from({ length: count }, (_, i) => cluster.start(i + 1));
    const programs = (await Promise.all(starting)) as unknown as Program[];
    await Promise.all(programs.map((one) => one.ask('ready')));
    await fn(programs, cluster);
  } finally {
    await cluster.end();
  }
}

const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const hold = async (at: Program, key: string, options = {}): Promise<Held> =>
  (await at.ask('hold', key, options)) as Held;

test('the lock of a program that is killed goes on when it must have stopped; a fenced one at once', async () => {
  await withPrograms(3, async ([first, second, third]) => {
    assert.ok(first && second && third);
    await hold(first, 'exclusive');
    await hold(first, 'fenced', { takeover: 'fenced' });
    const waiting = [hold(second, 'exclusive'), hold(third, 'fenced')];
    const killedMs = now();
    await first.kill();
    const [exclusive, fenced] = (await Promise.all(waiting)) as [Held, Held];
    // it was last heard up to a beat before
    const leastMs = LOCK_TIMES.takeoverMs * 0.99 - LOCK_TIMES.beatMs - MARGIN_MS;
    assert.ok(exclusive.fromMs - killedMs > leastMs, `after ${exclusive.fromMs - killedMs} ms`);
    assert.ok(fenced.fromMs < exclusive.fromMs, `fenced after ${fenced.fromMs - killedMs} ms`);
  });
});

test('a program that stands still for too long finds its lock lost, and the next holder has a higher token', async () => {
  await withPrograms(3, async ([first, second]) => {
    assert.ok(first && second);
    const before = await hold(first, 'job');
    await hold(first, 'fenced', { takeover: 'fenced' });
    const stoppedMs = now();
    first.signal('SIGSTOP');
    const [next, fenced] = await Promise.all([hold(second, 'job'), hold(second, 'fenced')]);
    assert.ok(fenced.fromMs < next.fromMs, `fenced after ${fenced.fromMs - stoppedMs} ms`);
    assert.ok(next.fromMs - stoppedMs > LOCK_TIMES.takeoverMs * 0.99 - LOCK_TIMES.beatMs - MARGIN_MS);
    assert.ok(next.token > before.token);
    first.signal('SIGCONT');
    let states = (await first.ask('states')) as Record<string, Held>;
    while (states['job']?.state !== 'lost') states = (await first.ask('states')) as Record<string, Held>;
  });
});

test('the members are restarted one by one, and none of a hundred locks of other nodes changes hands', async () => {
  // a busy machine may stall a program for longer than a second
  const locks = { ...LOCK_TIMES, fenceMs: 20_000, takeoverMs: 25_000 };
  const restart = async (programs: readonly Program[], cluster: ClusterProgram): Promise<void> => {
    const client = programs[3] as Program;
    const keys = Array.from({ length: 100 }, (_, i) => `lock ${i}`);
    const held = await Promise.all(keys.map((key) => hold(client, key)));
    for (const number of [1, 2, 3]) {
      await (programs[number - 1] as Program).kill();
      const again = (await cluster.start(number)) as unknown as Program;
      await again.ask('ready');
    }
    let states: Record<string, Held> = {};
    // on a busy machine a quorum may not have answered for a moment
    await until(async () => {
      states = (await client.ask('states')) as Record<string, Held>;
      return Object.values(states).every(({ state }) => state !== 'doubtful');
    });
    assert.deepEqual(
      keys.map((key) => [states[key]?.state, states[key]?.token]),
      held.map(({ token }) => ['held', token]),
    );
  };
  await withPrograms(4, restart, locks);
});
