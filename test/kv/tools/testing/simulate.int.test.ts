/** `quorate/test` runs the code of users on simulated clusters, with seeds that expose its race conditions. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { cron, kv, leader, PaxosKV, Paxtor, withLock } from '../../../../kv/index.ts';
import { simulate, TestCluster, type SimulateOptions } from '../../../../kv/tools/testing/index.ts';
import { crashChannel, Exit, LocalNode } from '../../../../runtime/index.ts';
import { currentSelf } from '../../../../runtime/internal.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../../../supervisors/index.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const countVisit = async (): Promise<void> => {
  const visits = (await kv.get<number>('visits')) ?? 0;
  await kv.set('visits', visits + 1);
};

/** Counts two nearly simultaneous visits on two nodes, and returns the event log of the simulation. */
async function visit(seed: number, count: () => Promise<void>): Promise<readonly string[]> {
  let story: readonly string[] = [];
  await simulate({ seed }, async (cluster) => {
    ({ story } = cluster);
    const [n1, n2, n3] = cluster.nodes;
    const later = async (): Promise<void> => {
      await sleep(cluster.random() * 40);
      await count();
    };
    await Promise.all([n1.run(count), n2.run(later)]);
    assert.equal(await n3.run(() => kv.get('visits')), 2);
  });
  return story;
}

const failureOf = (of: Promise<unknown>): Promise<Error> =>
  of.then(
    () => assert.fail('it did not fail'),
    (error: unknown) => error as Error,
  );

describe('a simulated cluster', () => {
  it('finds a missing lock with some seeds, and each seed is reproducible', async () => {
    const seeds = Array.from({ length: 6 }, (_, i) => i + 1);
    const found: number[] = [];
    for (const seed of seeds) await visit(seed, countVisit).catch(() => found.push(seed));
    assert.ok(found.length > 0 && found.length < seeds.length, `found with ${found.join(', ')}`);
    const [seed] = found as [number];
    const [once, again] = [await failureOf(visit(seed, countVisit)), await failureOf(visit(seed, countVisit))];
    assert.match(once.message, new RegExp(`seed: ${seed}\\b[^]*n2 has run later`));
    assert.equal(once.message, again.message);
    assert.ok(once.stack?.includes(once.message));
    for (const other of seeds) await visit(other, () => withLock('visits', countVisit));
  });

  it('serves requests with a majority, but not in a minority', () =>
    simulate({ nodes: 5 }, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      const n4 = cluster.node('n4');
      const put = (key: string) => () => PaxosKV.put(key, 1);
      cluster.crash('n5');
      cluster.cut(n4);
      assert.deepEqual(await n1.run(put('apple')), { ok: true, value: 1 });
      assert.equal((await n4.run(put('pear'))).ok, false);
      cluster.cut(n1, n2);
      cluster.cut(n1, n3);
      assert.equal((await n1.run(put('pear'))).ok, false);
      cluster.heal();
      await cluster.restart('n5');
      assert.deepEqual(await cluster.node('n5').run(() => PaxosKV.get('apple')), { ok: true, value: 1 });
      await cluster.stop(n2);
      assert.deepEqual([n2.isUp, n1.isUp], [false, true]);
    }));

  it('takes one round trip for a put, a read, and each of acquiring and releasing a lock', () =>
    simulate({ latencyMs: [10, 10], storage: 'memory' }, async (cluster) => {
      const [n1] = cluster.nodes;
      const lock = (): Promise<void> => withLock('one', () => undefined);
      await n1.run(lock);
      const tookMs: number[] = [];
      for (const fn of [() => PaxosKV.put('apple', 1), () => PaxosKV.get('apple'), lock]) {
        const startedMs = cluster.now.getTime();
        await n1.run<unknown>(fn);
        tookMs.push(cluster.now.getTime() - startedMs);
      }
      assert.deepEqual(tookMs, [20, 20, 40]);
    }));

  it('answers nine of ten pairs of concurrent puts within three round trips', () =>
    simulate({ latencyMs: [9, 11] }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const tookMs: number[] = [];
      for (let i = 0; i < 20; i++) {
        const startedMs = cluster.now.getTime();
        const put = async (): Promise<void> => {
          await PaxosKV.put(`key ${i}`, i);
          tookMs.push(Date.now() - startedMs);
        };
        await Promise.all([n1.run(put), n2.run(put)]);
      }
      assert.ok(tookMs.filter((ms) => ms > 70).length <= 2, tookMs.join(' '));
    }));

  it('keeps acknowledged writes when all nodes lose power', () =>
    simulate({}, async (cluster) => {
      await cluster.nodes[0].run(() => PaxosKV.put('apple', 1));
      for (const node of cluster.nodes) cluster.crash(node);
      await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
      assert.deepEqual(await cluster.nodes[1].run(() => PaxosKV.get('apple')), { ok: true, value: 1 });
    }));

  it('survives the exit of any process of a bucket while its disk is busy', () =>
    simulate({}, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      let isOver = false;
      let count = 0;
      const work = async (): Promise<void> => {
        while (!isOver) await PaxosKV.put(`key ${count++}`, 1);
      };
      const load = [n1, n1, n1, n2, n2, n2].map((node) => node.run(work));
      for (const name of ['Acceptor', 'Proposer', 'Acceptor']) {
        await n3.run(() => {
          const self = currentSelf();
          const pid = self?.whereis(`PaxosKV.${name}`);
          assert.ok(self !== undefined && pid !== undefined, name);
          self.exit(pid, Exit.kill);
        });
        await cluster.advance(100);
      }
      isOver = true;
      await Promise.all(load);
      assert.deepEqual(await n3.run(() => PaxosKV.get('key 0')), { ok: true, value: 1 });
    }));

  it('runs cron jobs on time, and restarts singletons after their node crashes', async () => {
    class Counter extends GenServer<number, Call<'add', number>> {
      override init = (): InitResult<number> => Next.ok(0);
      override handleCall = (_: 'add', _from: unknown, count: number): CallResult<number, number> =>
        Next.reply(count + 1, count + 1);
    }
    const counter = Paxtor.name('counter', Counter);
    const ran: string[] = [];
    const program = (): unknown =>
      cron('report', '0 6 * * *', ({ plannedAt }) => void ran.push(plannedAt.toISOString()));
    await simulate({ startsAt: '2025-03-30T05:59:00Z', program }, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      await cluster.until(() => ran.length > 0);
      await cluster.advance(30_000);
      assert.deepEqual(ran, ['2025-03-30T06:00:00.000Z']);
      assert.equal(await n1.run(() => GenServer.call(counter, 'add')), 1);
      cluster.crash(n1);
      assert.ok(Number(await n2.run(() => GenServer.call(counter, 'add', { timeoutMs: 10_000 }))) > 0);
      assert.ok(Number(await n3.run(() => GenServer.call(counter, 'add'))) > 1);
    });
  });

  it('applies simulated time only to the code on its nodes', async () => {
    const { setTimeout: timeout, Date: date } = globalThis;
    const begin = Date.now();
    await simulate({ startsAt: '2025-01-01T00:00:00Z' }, async (cluster) => {
      const [n1] = cluster.nodes;
      const passed = await n1.run(async () => {
        const times = [Date.now()];
        await sleep(60_000);
        times.push(new Date().getTime());
        await new Promise((resolve) => setTimeout(resolve, 1000));
        times.push(Date.now());
        const signal = AbortSignal.timeout(500);
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        let ticks = 0;
        await new Promise<void>((resolve) => {
          const ticking = setInterval(() => {
            ticks += 1;
            if (ticks < 3) return;
            clearInterval(ticking);
            resolve();
          }, 500);
        });
        await new Promise(setImmediate);
        times.push(Math.floor(Date.now() / 1000) * 1000);
        return times.map((time, i) => time - (times[i - 1] ?? Date.parse('2025-01-01T00:00:00Z')));
      });
      assert.ok((passed[0] as number) < 1000);
      assert.deepEqual(passed.slice(1, 3), [60_000, 1000]);
      assert.ok((passed[3] as number) >= 1000 && (passed[3] as number) <= 3000, String(passed));
      await assert.rejects(
        n1.run(() => sleep(1000, null, { signal: AbortSignal.abort() })),
        { name: 'AbortError' },
      );
      assert.ok(Date.now() - begin < 60_000 && Date.now() >= begin);
    });
    assert.deepEqual([globalThis.setTimeout, globalThis.Date], [timeout, date]);
  });
});

describe('errors in a simulation', () => {
  it('a wait times out in simulated time, and the error suggests pauseFor for real I/O', () =>
    simulate({}, async (cluster) => {
      const [n1] = cluster.nodes;
      let answer = (_text: string): void => undefined;
      const outside = new Promise<string>((resolve) => (answer = resolve));
      await assert.rejects(
        n1.run(() => outside, { withinMs: 5000 }),
        { code: 'timeout', message: /timed out after 5000 ms of simulated time[^]*pauseFor/ },
      );
      setTimeout(answer, 200, 'an answer');
      assert.equal(await n1.run(() => cluster.pauseFor(outside)), 'an answer');
      await assert.rejects(
        cluster.until(() => false, { withinMs: 50 }),
        { code: 'timeout', message: /until \(\) => false: timed out after 50 ms/ },
      );
    }));

  it('a short wait is not prolonged by a concurrent long wait', { skip: unlessSoak }, () =>
    simulate({}, async (cluster) => {
      const begin = cluster.now.getTime();
      const long = cluster.advance(600_000);
      await new Promise(setImmediate);
      await cluster.until(() => true);
      await cluster.advance(10);
      assert.ok(cluster.now.getTime() - begin < 600_000);
      await long;
      assert.equal(cluster.now.getTime() - begin, 600_000);
    }),
  );

  it('operations on a crashed node fail with node_down', () =>
    simulate({}, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const waits = assert.rejects(
        n1.run(() => new Promise(() => undefined)),
        { code: 'node_down' },
      );
      await cluster.advance(10);
      cluster.crash(n1);
      await waits;
      await assert.rejects(
        n1.run(() => 1),
        { code: 'node_down', message: /cluster\.restart\('n1'\)/ },
      );
      assert.throws(() => cluster.crash(n1), { code: 'node_down' });
      await assert.rejects(cluster.restart(n2), { code: 'badarg' });
    }));

  it('rejections on a crashed node are not reported as unhandled', async () => {
    const runners = process.listeners('unhandledRejection');
    process.removeAllListeners('unhandledRejection');
    const rejected: unknown[] = [];
    process.on('unhandledRejection', (reason) => rejected.push(reason));
    try {
      await simulate({}, async (cluster) => {
        // Each node campaigns in the background, without a rejection handler.
        for (const node of cluster.nodes) await node.run(() => void leader.campaign('first', node.name));
        await cluster.advance(100);
        for (const node of cluster.nodes) cluster.crash(node);
        await new Promise(setImmediate);
        assert.deepEqual(rejected, []);
        void Promise.reject(new Error('of the test itself'));
        await new Promise(setImmediate);
        assert.equal(rejected.length, 1);
      });
    } finally {
      process.removeAllListeners('unhandledRejection');
      for (const runner of runners) process.on('unhandledRejection', runner);
    }
  });

  it('an unhandled rejection on a running node fails the test', async () => {
    const late = (): void => void setTimeout(() => Promise.reject(new Error('late')), 10);
    const programs: readonly [string, () => void][] = [
      ['at once', () => void Promise.reject(new Error('at once'))],
      ['late', late],
    ];
    for (const [what, program] of programs) {
      const test = async (cluster: TestCluster): Promise<void> => {
        await cluster.nodes[0].run(program);
        await cluster.advance(1000);
      };
      const { message } = await failureOf(simulate({}, test));
      assert.match(message, new RegExp(`^${what}\\n[^]*seed: 1\\b[^]*n1 runs`));
      assert.doesNotMatch(message, /crashes/);
    }
  });

  it('a store call outside a node suggests node.run', async () => {
    const error = await failureOf(
      simulate({}, async () => assert.deepEqual(await PaxosKV.put('apple', 1), { ok: true, value: 1 })),
    );
    assert.match(error.message, /no_node[^]*node\.run\(/);
  });
});

describe('a finished simulation', () => {
  it('leaves no resources behind, even if it failed', async () => {
    const before = process.getActiveResourcesInfo();
    for (const program of [() => assert.fail('no settings'), () => undefined]) {
      const error = await failureOf(simulate({ program }, () => assert.fail('not as expected')));
      assert.match(error.message, /^(?:no settings|not as expected)\n\nThe test failed with seed 1/);
    }
    assert.deepEqual(process.getActiveResourcesInfo(), before);
    assert.equal(crashChannel.hasSubscribers, false);
    const cluster = await TestCluster.start({ nodes: 1 });
    // Closing the cluster abandons these two promises, which must not fail the test.
    void cluster.nodes[0].run(() => new Promise(() => undefined));
    void cluster.advance(1000);
    await cluster.close();
    await assert.rejects(cluster.advance(1), { code: 'closed' });
    // A real node still works after the simulation.
    const node = await LocalNode.start({ threads: 0 });
    assert.equal(await node.run(() => 1), 1);
    await node.stop();
  });

  it('is closed by the next simulation if the test runner has abandoned it', async () => {
    const abandoned = assert.rejects(
      simulate({ seeds: 1000 }, (cluster) => cluster.advance(1e9)),
      { code: 'closed', message: /one at a time/ },
    );
    await new Promise((resolve) => setTimeout(resolve, 500));
    await simulate({}, ({ nodes: [n1] }) => n1.run(() => PaxosKV.put('apple', 1)));
    await abandoned;
  });
});

const INVALID_OPTIONS: readonly (readonly [options: object, message: RegExp])[] = [
  [{ node: 3 }, /there is no option node\b.* nodes, seed/],
  [{ nodes: 0 }, /nodes must be a whole number from 1 to 64, not 0/],
  [{ seed: 1.5 }, /seed must be a whole number/],
  [{ seeds: 0 }, /seeds must be a whole number/],
  [{ latencyMs: [5, 1] }, /latencyMs must be a minimum and a maximum, such as \[1, 20\]/],
  [{ startsAt: 'tomorrow' }, /startsAt must be a date/],
  [{ program: 'app.js' }, /program must be a function/],
  [{ storage: 'tape' }, /storage must be 'memory' or 'disk'/],
];

for (const [options, message] of INVALID_OPTIONS) {
  it(`simulate rejects ${JSON.stringify(options)} and describes the valid values`, () =>
    assert.rejects(
      simulate(options as SimulateOptions, () => undefined),
      { code: 'badarg', message },
    ));
}
