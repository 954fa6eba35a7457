/** Singletons that sleep when nobody uses them, and are there again when somebody does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Paxtor } from '../../../../kv/index.ts';
import { Exit, isDown, type Pid, type Self } from '../../../../runtime/index.ts';
import {
  GenServer,
  Next,
  Supervisor,
  type Call,
  type CallResult,
  type CastResult,
} from '../../../../supervisors/index.ts';
import type { From, InitResult } from '../../../../supervisors/index.ts';
import { eventually, PATIENT } from '../../kit/cluster-inside.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes(PATIENT);
const { on } = cluster;

const IDLE_MS = 60;

/** Counts; messages that it sends to itself are no use. What is sent to it while it falls asleep is `onLeave`'s. */
class Sleeper extends GenServer<number, Call<'add', number>, 'add', 'tick'> {
  static pids: Pid[] = [];
  static ends = 0;
  static onLeave: () => void = () => undefined;

  override init(_args: void, handed?: unknown): InitResult<number> {
    Sleeper.pids.push(this.self.pid);
    this.self.signal.addEventListener('abort', () => (Sleeper.ends += 1));
    this.self.send(this.self.pid, 'tick');
    return Next.ok((handed as number | undefined) ?? 0);
  }
  override handleCall(_request: 'add', _from: From, count: number): CallResult<number, number> {
    return Next.reply(count + 1, count + 1);
  }
  override handleCast(_message: 'add', count: number): CastResult<number> {
    return Next.noreply(count + 1);
  }
  override handleInfo(_message: 'tick', count: number): CastResult<number> {
    this.self.sendAfter(IDLE_MS / 4, this.self.pid, 'tick');
    return Next.noreply(count);
  }
  override async handOver(count: number): Promise<number> {
    const { onLeave } = Sleeper;
    Sleeper.onLeave = () => undefined;
    onLeave();
    await delay(IDLE_MS / 4);
    return count;
  }
}

const name = Paxtor.name('sleeper', Sleeper, { idleMs: IDLE_MS });

test('one that nobody uses ends, nobody runs it then, and the next use goes on with what it knew', async () => {
  for (let i = 1; i <= 4; i++) {
    assert.equal(await on(1 + (i % 3), () => Sleeper.call(name, 'add')), i);
    await eventually(async () => (await on(1, () => Paxtor.lookup(name))) === undefined);
    assert.ok(Sleeper.pids.length >= i && Sleeper.ends === Sleeper.pids.length);
  }
});

test('calls keep it awake', async () => {
  let before = performance.now();
  let pid: Pid = await on(1, () => Paxtor.whereis(name));
  for (let i = 0; i < 12; i++) {
    await delay(IDLE_MS / 4);
    await on(1, () => Sleeper.call(name, 'add'));
    const next = Sleeper.pids.at(-1) as Pid;
    const now = performance.now();
    assert.ok(next.equals(pid) || now - before >= IDLE_MS, `it slept after ${now - before} ms`);
    [pid, before] = [next, now];
  }
  await eventually(() => Sleeper.ends === Sleeper.pids.length);
});

test('a call and a cast that come while it falls asleep reach the next one', async () => {
  for (const from of [1, 2, 3]) {
    const count = await on(from, () => Sleeper.call(name, 'add'));
    const called = new Promise<number>((resolve, reject) => {
      Sleeper.onLeave = () => void on(from, () => Sleeper.call(name, 'add')).then(resolve, reject);
    });
    assert.equal(await called, count + 1);
    const runs = Sleeper.pids.length;
    Sleeper.onLeave = () => void on(from, async () => Sleeper.cast(name, 'add'));
    await eventually(() => Sleeper.pids.length > runs);
    assert.equal(await on(from, () => Sleeper.call(name, 'add')), count + 3);
  }
  await eventually(async () => (await on(1, () => Paxtor.lookup(name))) === undefined);
});

/** Its planned end never comes, for a reason that `hangs` says. */
class Stuck extends GenServer<null, Call<'pid', Pid>> {
  static hangs: 'handOver' | 'terminate' = 'handOver';

  override init(): InitResult<null> {
    return Next.ok(null);
  }
  override handleCall(): CallResult<null, Pid> {
    return Next.reply(this.self.pid, null);
  }
  override handOver(): Promise<void> {
    return this.#end('handOver');
  }
  override terminate(): Promise<void> {
    return this.#end('terminate');
  }
  #end(what: typeof Stuck.hangs): Promise<void> {
    return what === Stuck.hangs ? new Promise(() => undefined) : Promise.resolve();
  }
}

const stuckSpec = { id: 'stuck', start: { server: Stuck }, shutdown: 100 };

test('one that does not come to its end when it falls asleep, or is moved, is killed, and there again', async () => {
  const sleeps = Paxtor.name('sleeps', stuckSpec, { idleMs: IDLE_MS });
  const moves = Paxtor.name('moves', stuckSpec);
  for (const hangs of ['handOver', 'terminate'] as const) {
    Stuck.hangs = hangs;
    const asleep = await on(1, () => Stuck.call(sleeps, 'pid'));
    const moved = await on(1, () => Stuck.call(moves, 'pid'));
    await eventually(async () => (await on(2, () => Paxtor.lookup(sleeps))) === undefined);
    assert.ok(!(await on(2, () => Stuck.call(sleeps, 'pid'))).equals(asleep));
    assert.ok(!(await on(2, () => Paxtor.move(moves))).equals(moved));
  }
  for (const key of ['sleeps', 'moves']) {
    const told = cluster.log.filter((line) => line.includes(`"${key}" did not end within its shutdown time`));
    assert.ok(told.length >= 2, cluster.log.join('\n'));
  }
});

test('one that its start has put on another node does not sleep, and is ended in order', () =>
  on(1, async (self) => {
    const start = (runner: Self): Pid => {
      const pid = cluster.nodes[1].node.spawn((own) => own.receive());
      runner.link(pid);
      return pid;
    };
    const far = await Paxtor.whereis(Paxtor.name('far', { id: 'far', start }, { placement: 'local', idleMs: 1 }));
    assert.equal(await self.receive(isDown(self.monitor(far)), { timeoutMs: IDLE_MS, otherwise: null }), null);
    const name = Paxtor.name('far child', { id: 'far', start }, { placement: 'local' });
    const children = [Paxtor.childSpec('far child', { id: 'far', start })];
    const supervisor = await Supervisor.startLink({ children });
    await eventually(async () => (await Paxtor.lookup(name)) != null);
    const ref = self.monitor((await Paxtor.lookup(name)) as Pid);
    await Supervisor.stop(supervisor);
    assert.equal((await self.receive(isDown(ref))).reason, Exit.shutdown);
  }));
