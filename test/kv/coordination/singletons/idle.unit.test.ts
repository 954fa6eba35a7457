/** A singleton with `idleMs` stops when it is not used, and the next use starts it again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { Exit, isDown, type Pid, type Self } from '../../../../runtime/index.ts';
import { GenServer, Next, Supervisor } from '../../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult } from '../../../../supervisors/index.ts';
import { sleep, Where } from './kit.ts';

const IDLE_MS = 600;

class Sleeper extends GenServer<number, Call<'add', number>, 'add', 'tick'> {
  static terminations = 0;
  static casts = 0;

  override init(): InitResult<number> {
    return Next.ok(0);
  }

  override handleCall(_request: 'add', _from: From, count: number): CallResult<number, number> {
    return Next.reply(count + 1, count + 1);
  }

  override handleCast(_message: 'add', count: number): CastResult<number> {
    Sleeper.casts += 1;
    return Next.noreply(count + 1);
  }

  override handleInfo(_message: 'tick', count: number): CastResult<number> {
    return Next.noreply(count + 1);
  }

  override terminate(): Promise<void> {
    Sleeper.terminations += 1;
    return sleep(100);
  }
}

const name = Paxtor.name('sleeper', Sleeper, { idleMs: IDLE_MS });

test('an idle singleton stops, and the next call or cast starts a new instance', () =>
  simulate({}, async (cluster) => {
    for (const node of cluster.nodes) {
      assert.equal(await node.run(() => Sleeper.call(name, 'add')), 1);
      await cluster.advance(2 * IDLE_MS);
      assert.equal(await node.run(() => Paxtor.lookup(name)), undefined);
      await node.run(() => Sleeper.cast(name, 'add'));
      await cluster.advance(IDLE_MS / 2);
      assert.equal(await node.run(() => Sleeper.call(name, 'add')), 2);
      await cluster.advance(2 * IDLE_MS);
    }
  }));

test('calls and casts keep a singleton with idleMs running', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async () => {
      for (let count = 2; count <= 12; count += 2) {
        Sleeper.cast(name, 'add');
        await sleep(0.8 * IDLE_MS);
        assert.equal(await Sleeper.call(name, 'add'), count);
        await sleep(0.8 * IDLE_MS);
      }
    }),
  ));

test('plain messages keep a singleton with idleMs running', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      const pid = await Paxtor.whereis(name);
      for (let i = 0; i < 10; i++) {
        self.send(pid, 'tick');
        await sleep(0.8 * IDLE_MS);
      }
      assert.equal(await Sleeper.call(name, 'add'), 11);
    }),
  ));

test('a cast that is sent at any moment of an idle stop is handled once', () =>
  simulate({ latencyMs: [10, 10] }, async ({ nodes: [n1] }) => {
    const remote = Paxtor.name('remote', Sleeper, { idleMs: IDLE_MS, placement: () => 'n2@127.0.0.1' });
    const [casts, terminations] = [Sleeper.casts, Sleeper.terminations];
    for (let i = 0; i < 40; i++)
      await n1.run(async () => {
        await Sleeper.call(remote, 'add');
        await sleep(IDLE_MS - 40 + 5 * i);
        Sleeper.cast(remote, 'add');
      });
    await n1.run(() => Sleeper.call(remote, 'add'));
    assert.equal(Sleeper.casts - casts, 40);
    assert.ok(Sleeper.terminations > terminations);
  }));

test('a call that arrives during terminate reaches the next instance', () =>
  simulate({}, async (cluster) => {
    await cluster.nodes[0].run(() => Sleeper.call(name, 'add'));
    for (const node of cluster.nodes) {
      const before = Sleeper.terminations;
      await cluster.until(() => Sleeper.terminations > before);
      assert.equal(await node.run(() => Sleeper.call(name, 'add')), 1);
    }
  }));

test('a singleton waits for the call that started it, even if the call takes longer than idleMs to arrive', () =>
  simulate({ latencyMs: [30, 40] }, async ({ nodes: [n1] }) => {
    const remote = Paxtor.name('far', Where, { idleMs: 20, placement: () => 'n2@127.0.0.1' });
    await n1.run(() => Where.call(remote, null));
  }));

test('a process that the start function has put on another node ignores idleMs, and stops with its supervisor', () =>
  simulate({}, ({ nodes: [n1, n2] }) =>
    n1.run(async (self) => {
      const start = (runner: Self): Pid => {
        const pid = n2.quorate.node.spawn((own) => own.receive());
        runner.link(pid);
        return pid;
      };
      const spec = { id: 'far', start };
      const remote = await Paxtor.whereis(Paxtor.name('far', spec, { idleMs: 1 }));
      assert.equal(await self.receive(isDown(self.monitor(remote)), { timeoutMs: 3000, otherwise: null }), null);

      const supervisor = await Supervisor.startLink({ children: [Paxtor.childSpec('far child', spec)] });
      await sleep(1000);
      const ref = self.monitor((await Paxtor.lookup(Paxtor.name('far child', spec))) as Pid);
      await Supervisor.stop(supervisor);
      assert.equal((await self.receive(isDown(ref))).reason, Exit.shutdown);
    }),
  ));
