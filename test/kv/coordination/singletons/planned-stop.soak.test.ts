/**
 * A singleton that is moved, or whose node or supervisor stops, finishes its current call. Its successor receives the
 * waiting calls.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, Paxtor, withLock } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import type { Pid } from '../../../../runtime/index.ts';
import { Agent, GenServer, Next, Supervisor } from '../../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, InitResult, ViaName } from '../../../../supervisors/index.ts';
import { times } from '../../../kit/soak.ts';
import { nodeOf, recordLog, sleep, Where } from './kit.ts';

interface Entry {
  readonly line: string;
  readonly workMs: number;
}

const LONG_TIMEOUT = { timeoutMs: 60_000 };

/** The lines that all instances have begun to write, in order. */
let written: string[] = [];
let current: AbortSignal | undefined;

class Diary extends GenServer<null, Call<Entry, Pid>, Entry> {
  override init(): InitResult<null> {
    assert.notEqual(current?.aborted, false, 'Two instances run at once.');
    current = this.self.signal;
    return Next.ok(null);
  }

  override async handleCall({ line, workMs }: Entry): Promise<CallResult<null, Pid>> {
    written.push(line);
    await sleep(workMs);
    return Next.reply(this.self.pid, null);
  }

  override async handleCast(entry: Entry): Promise<CastResult<null>> {
    await this.handleCall(entry);
    return Next.noreply(null);
  }
}

const diary = Paxtor.name('diary', Diary, { placement: 'local' });

function withDiary(seeds: number, run: (cluster: TestCluster) => Promise<void>): Promise<void> {
  return simulate({ seeds }, (cluster) => {
    [written, current] = [[], undefined];
    return run(cluster);
  });
}

/** The nodes write during `work` and once after it. Each line must then have been written once, in order. */
async function writeDuring(cluster: TestCluster, nodes: string[], work: () => Promise<unknown>): Promise<void> {
  let isOver = false;
  const write = async (node: string): Promise<void> => {
    const lines: string[] = [];
    for (let isLast = false; !isLast;) {
      isLast = isOver;
      const line = `${node} ${lines.length}`;
      lines.push(line);
      await Diary.call(diary, { line, workMs: 1 });
    }
    assert.deepEqual(
      written.filter((line) => line.startsWith(node)),
      lines,
    );
  };
  const writers = nodes.map((node) => cluster.node(node).run(() => write(node)));
  await Promise.all([...writers, work().then(() => (isOver = true))]);
}

function startTree(cluster: TestCluster, node: string): Promise<Pid> {
  return cluster.node(node).run(() => Supervisor.startLink({ children: [Paxtor.childSpec('diary', Diary)] }));
}

test('during moves, every call of every node is handled exactly once', () =>
  withDiary(times(18), async (cluster) => {
    let pid = await cluster.nodes[0].run(() => Paxtor.whereis(diary));
    await writeDuring(cluster, ['n1', 'n2', 'n3'], async () => {
      for (const node of [...cluster.nodes, ...cluster.nodes]) {
        const next = await node.run(() => Paxtor.move(diary));
        assert.notEqual(next.node, pid.node);
        pid = next;
      }
    });
  }));

test('while its node stops, every call of the other nodes is handled exactly once', () =>
  withDiary(times(18), async (cluster) => {
    await cluster.node('n3').run(() => Paxtor.whereis(diary));
    await writeDuring(cluster, ['n1', 'n2'], () => cluster.advance(100).then(() => cluster.stop('n3')));
  }));

/** Each function starts the singleton on n1, and returns a function that makes the singleton leave n1. */
const DEPARTURES: Record<string, (cluster: TestCluster) => Promise<() => Promise<unknown>>> = {
  'it is moved': async ({ nodes: [n1] }) => {
    await n1.run(() => Paxtor.whereis(diary));
    return () => n1.run(() => Paxtor.move(diary));
  },
  'its node stops': async (cluster) => {
    await cluster.node('n1').run(() => Paxtor.whereis(diary));
    return () => cluster.stop('n1');
  },
  'its supervisor stops': async (cluster) => {
    const tree = await startTree(cluster, 'n1');
    await cluster.until(() => current !== undefined);
    await startTree(cluster, 'n3');
    return () => cluster.node('n1').run(() => Supervisor.stop(tree));
  },
};

for (const [when, start] of Object.entries(DEPARTURES)) {
  test(`when ${when}, the running call finishes and the waiting calls go to the next instance`, () =>
    withDiary(times(6), async (cluster) => {
      const leave = await start(cluster);
      const log = recordLog(cluster);
      const lines = Array.from({ length: 20 }, (_, i) => String(i));
      const write = (line: string): Promise<Pid> =>
        Diary.call(diary, { line, workMs: line === '0' ? 3000 : 1 }, LONG_TIMEOUT);
      const calls = cluster.node('n2').run(() => Promise.all(lines.map(write)));
      await cluster.until(() => written.length === 1);
      const [pids] = await Promise.all([calls, leave()]);
      assert.deepEqual(
        pids.map((pid) => nodeOf(cluster, pid).name === 'n1'),
        lines.map((line) => line === '0'),
      );
      assert.deepEqual(written, lines);
      assert.deepEqual(
        log.entries.filter(({ level }) => level === 'error'),
        [],
      );
    }));
}

for (const [when, start] of Object.entries(DEPARTURES)) {
  test(`when ${when}, every cast is handled once and in order`, () =>
    withDiary(times(3), async (cluster) => {
      const leave = await start(cluster);
      const lines = Array.from({ length: 400 }, (_, i) => String(i));
      const writing = cluster.node('n2').run(async () => {
        for (const line of lines) {
          Diary.cast(diary, { line, workMs: line === '0' ? 2500 : 0 });
          await sleep(line < '2' ? 1 : 10);
        }
      });
      await cluster.until(() => written.length === 1);
      await Promise.all([writing, leave()]);
      await cluster.advance(5000);
      assert.deepEqual(written, lines);
    }));

  test(`when ${when}, the next instance waits for a handler that outlasts the shutdown time`, () =>
    withDiary(1, async (cluster) => {
      const leave = await start(cluster);
      const log = recordLog(cluster);
      const n2 = cluster.node('n2');
      await n2.run(() => ['slow', 'lost'].forEach((line) => Diary.cast(diary, { line, workMs: 60_000 })));
      await cluster.until(() => written.length === 1);
      // `cluster.stop` would also end the OS process, and the handler with it.
      const [n1] = cluster.nodes;
      const left = (when === 'its node stops' ? n1.run(() => void n1.quorate.stop()) : leave()).catch(() => undefined);
      await cluster.advance(40_000);
      await assert.rejects(
        n2.run(() => Diary.call(diary, { line: 'early', workMs: 0 })),
        { code: 'timeout' },
      );
      await cluster.advance(20_000);
      await Promise.all([left, n2.run(() => Diary.call(diary, { line: 'next', workMs: 0 }))]);
      assert.deepEqual(written, ['slow', 'next']);
      assert.equal(log.all('singleton_cast_lost').length, 1);
    }));
}

const LAST_STEPS: Record<string, () => Promise<unknown>> = {
  'waits for a reply': () => Diary.call(diary, { line: 'other', workMs: 30_000 }, LONG_TIMEOUT),
  'later calls a server': () => sleep(1000).then(() => Diary.call(diary, { line: 'other', workMs: 0 })),
  'later writes a key': () => sleep(1000).then(() => kv.set('key', 1)),
  'later takes a lock': () => sleep(1000).then(() => withLock('key', () => undefined)),
  'is writing keys': async () => {
    for (let i = 0; i < 200; i++) await kv.set('key', i);
  },
};

for (const [what, step] of Object.entries(LAST_STEPS))
  test(`a singleton starts again after it was killed in a handler that ${what}`, () =>
    withDiary(1, ({ nodes: [n1] }) =>
      n1.run(async () => {
        class Busy extends Where {
          override handleCast(): Promise<CastResult<null>> {
            return step().then(() => Next.noreply(null));
          }
        }
        const name = Paxtor.name('busy', Busy.childSpec(undefined, { shutdown: 100 }), {
          classId: what,
          placement: 'local',
        });
        const first = await Paxtor.whereis(name);
        GenServer.cast(first as Pid, null);
        assert.ok(!first.equals(await Paxtor.move(name)));
      }),
    ));

test('a call that outlasts the shutdown time is killed and not repeated, but the waiting calls succeed', () =>
  withDiary(1, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const log = recordLog(cluster);
    await n1.run(() => Paxtor.whereis(diary));
    const slow = n2.run(() => Diary.call(diary, { line: 'slow', workMs: 8000 }, LONG_TIMEOUT));
    await cluster.until(() => written.length === 1);
    const waiting = n2.run(() => Diary.call(diary, { line: 'waiting', workMs: 1 }, LONG_TIMEOUT));
    await Promise.all([assert.rejects(slow, { code: 'exit' }), waiting, cluster.stop(n1)]);
    assert.deepEqual(written, ['slow', 'waiting']);
    assert.equal(log.all('singleton_killed').length, 1);
  }));

class SlowToEnd extends Where {
  override terminate(): Promise<void> {
    return sleep(4000);
  }
}

const ENDINGS: Record<string, (cluster: TestCluster, name: ViaName) => Promise<unknown>> = {
  'is moved': ({ nodes: [, n2] }, name) => n2.run(() => Paxtor.move(name)),
  'is idle': (cluster) => cluster.advance(3000),
};

for (const [when, end] of Object.entries(ENDINGS)) {
  test(`a singleton whose terminate is too slow when it ${when} is killed, and starts again`, () =>
    simulate({}, async (cluster) => {
      const log = recordLog(cluster);
      const name = Paxtor.name('slow', SlowToEnd.childSpec(undefined, { shutdown: 100 }), { idleMs: 2000 });
      const call = (): Promise<Pid> => cluster.nodes[0].run(() => SlowToEnd.call(name, null));
      const first = await call();
      await end(cluster, name);
      assert.ok(!first.equals(await call()));
      assert.equal(log.all('singleton_killed', { key: '"slow"' }).length, 1);
    }));
}

test('a singleton that no other node can run stays where it is', () =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    const name = Paxtor.name(
      'agent',
      Agent.childSpec(() => 1),
    );
    const pid = await n1.run(() => Paxtor.whereis(name));
    assert.ok(pid.equals(await n2.run(() => Paxtor.move(name))));
    assert.equal(await n1.run(() => Agent.get(name, (n: number) => n)), 1);
  }));

test('a move succeeds when its target node stops at any moment', async () => {
  for (let afterMs = 10; afterMs <= 50; afterMs += 240 / times(60))
    await simulate({}, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      const name = Paxtor.name('s', Where, { placement: 'local' });
      await n1.run(() => Where.call(name, null));
      await n3.run(() => Where.call(Paxtor.name('makes n2 the least loaded', Where, { placement: 'local' }), null));
      const moved = n1.run(() => Paxtor.move(name));
      await cluster.advance(afterMs);
      await Promise.all([cluster.stop(n2), moved, n3.run(() => Where.call(name, null, { timeoutMs: 3000 }))]);
    });
});

test('a move does not take messages from the mailbox of its caller', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      const receiving = self.receive();
      await Paxtor.move(Paxtor.name('s', Where, { placement: 'local' }));
      self.send(self.pid, 'mine');
      assert.equal(await receiving, 'mine');
    }),
  ));
