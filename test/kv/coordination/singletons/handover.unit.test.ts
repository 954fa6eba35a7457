/** Singletons that end as planned: what they hand over, what was sent to them meanwhile, and where they go on. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { Exit, type Pid } from '../../../../runtime/index.ts';
import { Agent, GenServer, Next, Supervisor } from '../../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult, ViaName } from '../../../../supervisors/index.ts';
import { eventually, PATIENT } from '../../kit/cluster-inside.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes(PATIENT);
const { on } = cluster;

type Lines = readonly string[];

/** Keeps what it is told. It hands that over when `mayLeave` lets it, and cannot when it is too much. */
class Diary extends GenServer<Lines, Call<string, number> | Call<'read', Lines>, string> {
  static running = 0;
  static leaving = 0;
  static mayLeave: Promise<void> = Promise.resolve();

  override init(_args: void, handed?: unknown): InitResult<Lines> {
    Diary.running += 1;
    assert.equal(Diary.running, 1, 'two run at once');
    this.self.signal.addEventListener('abort', () => (Diary.running -= 1));
    return Next.ok((handed as Lines | undefined) ?? []);
  }
  override handleCall(request: string, _from: From, all: Lines): CallResult<Lines, never> {
    if (request === 'read') return Next.reply(all as never, all);
    return Next.reply((all.length + 1) as never, [...all, request]);
  }
  override handleCast(line: string, all: Lines): CastResult<Lines> {
    return Next.noreply([...all, line]);
  }
  override async handOver(all: Lines): Promise<Lines | Uint8Array> {
    Diary.leaving += 1;
    await Diary.mayLeave;
    return all.includes('too much') ? new Uint8Array(2 ** 20) : all;
  }
}

/** Ends what has the name, without anything to hand over, as far as it runs. */
async function end(name: ViaName): Promise<void> {
  await on(1, async (self) => {
    const pid = await Paxtor.lookup(name);
    if (pid !== undefined) self.exit(pid, Exit.kill);
  });
  await eventually(() => Diary.running === 0);
}

async function read(name: ViaName): Promise<Lines> {
  return (await on(1, () => Diary.call(name, 'read'))) as Lines;
}

/** Runs `work` between the moment at which one begins to hand over, and that at which it may. */
async function whileItLeaves(leave: () => Promise<unknown>, work: () => Promise<unknown> | void): Promise<void> {
  const before = Diary.leaving;
  let goOn = (): void => undefined;
  Diary.mayLeave = new Promise((resolve) => (goOn = resolve));
  const left = leave();
  await eventually(() => Diary.leaving > before);
  const worked = work();
  goOn();
  await Promise.all([left, worked]);
}

/** Nodes write until `work` is done, and again afterwards; then all that they wrote must be there once, in order. */
async function writeDuring(name: ViaName, from: readonly number[], work: () => Promise<unknown>): Promise<void> {
  let isOver = false;
  const writers = from.map((n) =>
    on(n, async () => {
      const lines: string[] = [];
      for (let isLast = false; !isLast;) {
        isLast = isOver;
        const line = `${n}: ${lines.length}`;
        lines.push(line);
        await Diary.call(name, line);
        await new Promise(setImmediate);
      }
      return lines;
    }),
  );
  await work();
  isOver = true;
  const written = await Promise.all(writers);
  const all = await read(name);
  for (const [i, lines] of written.entries())
    assert.deepEqual(
      all.filter((line) => line.startsWith(`${from[i]}:`)),
      lines,
    );
}

test('a move hands over the state, and every call of any node reaches the one or the other, once', async () => {
  const name = Paxtor.name('moved', Diary);
  const pids = [await on(1, () => Paxtor.whereis(name))];
  await writeDuring(name, [1, 2, 3], async () => {
    for (let i = 0; i < 5; i++) pids.push(await on(1 + (i % 3), () => Paxtor.move(name)));
  });
  for (const [i, pid] of pids.slice(1).entries()) assert.notEqual(pid.nodeAtom, (pids[i] as Pid).nodeAtom);
  await end(name);
});

test('what comes while it ends is kept for the next one, in its order', async () => {
  const name = Paxtor.name('kept', Diary);
  const { nodeAtom: node } = await on(1, () => Paxtor.whereis(name));
  const at = cluster.nodes.findIndex((one) => one.node.nodeAtom === node) + 1;
  await on(at, () => Diary.call(name, 'first'));
  const lines = Array.from({ length: 100 }, (_, i) => `${i}`);
  await whileItLeaves(
    () => on(1, () => Paxtor.move(name)),
    () =>
      on(at, async () => {
        for (const line of lines) Diary.cast(name, line);
        assert.equal(await Diary.call(name, 'last'), 102);
      }),
  );
  assert.deepEqual(await read(name), ['first', ...lines, 'last']);
  await end(name);
});

test('a node that stops hands over what it runs, which goes on elsewhere at once', async () => {
  const name = Paxtor.name('stopped', Diary, { placement: (all) => all.at(-1) as string });
  const { nodeAtom: node } = await on(1, () => Paxtor.whereis(name));
  assert.equal(node.name, cluster.name(3));
  await writeDuring(name, [1, 2], async () => {
    await cluster.nodes[2].stop();
    assert.equal(Diary.running, 1);
  });
  assert.notEqual((await on(1, () => Paxtor.whereis(name))).nodeAtom, node);
  cluster.nodes[2] = await cluster.start(3, PATIENT);
  await end(name);
});

test('in supervision trees the next one gets what the one before handed over when its tree was stopped', async () => {
  const child = Paxtor.childSpec('in trees', Diary);
  const trees: Pid[] = [];
  for (const n of [1, 2]) {
    const tree = await on(n, async (self) => {
      const started = await Supervisor.startLink({ children: [child] });
      self.unlink(started);
      return started;
    });
    trees.push(tree);
    await eventually(() => Diary.running === 1);
  }
  const name = Paxtor.name('in trees', Diary);
  await on(3, () => Diary.call(name, 'a line'));
  await on(1, () => Supervisor.stop(trees[0] as Pid));
  assert.deepEqual(await read(name), ['a line']);
  await on(2, () => Supervisor.stop(trees[1] as Pid));
  assert.equal(Diary.running, 0);
});

test('what is too large to be handed over is lost, and the log says so', async () => {
  const name = Paxtor.name('large', Diary);
  await on(1, () => Diary.call(name, 'too much'));
  await on(1, () => Paxtor.move(name));
  assert.deepEqual(await read(name), []);
  await eventually(() => cluster.log.some((line) => /large.* handed over is lost: .*1048576/.test(line)));
  await end(name);
});

test('one that cannot run elsewhere stays where it is', async () => {
  const name = Paxtor.name(
    'agent',
    Agent.childSpec(() => 1),
  );
  const pid = await on(1, () => Paxtor.whereis(name));
  assert.ok(pid.equals(await on(2, () => Paxtor.move(name))));
  assert.equal(await on(1, () => Agent.get(name, (n: number) => n)), 1);
  await on(1, () => Agent.stop(name));
});

test('casts that are on their way as it moves go to the next one, each once, before the call that follows', async () => {
  const name = Paxtor.name('under way', Diary);
  const lines: string[] = [];
  let moves = 0;
  const write = (number: number): Promise<void> =>
    on(number, async () => {
      for (let i = 0; moves < 6; i++) {
        const line = `${number} ${i}`;
        lines.push(line);
        Diary.cast(name, line);
        if (i % 50 !== 49) await new Promise(setImmediate);
        else assert.ok(((await Diary.call(name, 'read')) as Lines).includes(line));
      }
      await Diary.call(name, 'read');
    });
  const written = Promise.all([1, 2, 3].map(write));
  for (; moves < 6; moves++) await on(1, () => Paxtor.move(name));
  await written;
  const all = await read(name);
  for (const number of ['1', '2', '3']) {
    const isOwn = (line: string): boolean => line.startsWith(number);
    assert.deepEqual(all.filter(isOwn), lines.filter(isOwn));
  }
  await end(name);
});

test('casts that wait as it leaves may be more than can be handed over', async () => {
  const name = Paxtor.name('large', Diary);
  await on(2, () => Diary.call(name, 'first'));
  const large = Array.from({ length: 15 }, (_, i) => String(i).padEnd(100_000));
  const pid = await on(2, () => Paxtor.whereis(name));
  const host = cluster.nodes.find(({ node }) => node.name === pid.node)?.node;
  const before = Diary.leaving;
  Diary.mayLeave = eventually(() => (host?.scheduler.find(pid)?.mailCount ?? 0) >= large.length);
  const moved = on(1, () => Paxtor.move(name));
  await eventually(() => Diary.leaving > before);
  const all = await on(2, async () => {
    for (const line of large) Diary.cast(name, line);
    await moved;
    return (await Diary.call(name, 'read')) as Lines;
  });
  assert.deepEqual(
    all.map((line) => line.trim()),
    ['first', ...large.map((line) => line.trim())],
  );
  await end(name);
});
