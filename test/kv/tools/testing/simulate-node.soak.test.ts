/** A simulated node behaves like a real node, regardless of the machine that runs the test. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import timers from 'node:timers/promises';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { Paxtor } from '../../../../kv/index.ts';
import { Agent, Task } from '../../../../supervisors/index.ts';

test('all timer APIs use the simulated time', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      clearTimeout(+setTimeout(() => assert.fail('cleared'), 10));
      const since = new Date();
      assert.equal(since.constructor, Date);
      let ticks = 0;
      for await (const _ of timers.setInterval(1000)) if (++ticks === 3) break;
      await timers.scheduler.wait(200);
      await timers.scheduler.yield();
      await timers.setImmediate();
      assert.equal(Math.round((+new Date() - +since) / 100), 32);
    }),
  ));

test('a task stream runs four tasks at once by default', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      let begun = 0;
      const work = (): Promise<number> => timers.setTimeout(100, begun++).then(() => begun);
      for await (const first of Task.asyncStream('abcdefghi', work))
        return assert.deepEqual(first, { kind: 'ok', value: 4 });
    }),
  ));

test('until rejects an async condition, and a run that is interrupted by a stop rejects with node_down', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    await assert.rejects(cluster.until((async () => false) as never), { code: 'badarg' });
    const run = cluster.node('n1').run((self) => self.receive());
    await Promise.all([assert.rejects(run, { code: 'node_down' }), cluster.stop('n1')]);
  }));

test('an agent survives a function that is sent from another node, and arguments that are not functions', () =>
  simulate({ nodes: 2 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const name = { global: 'agent' };
    const read = (): Promise<number> => Agent.get(name, (count: number) => count);
    await n1.run(() => Agent.start(() => 41, { name }));
    await n2.run(() => Agent.cast(name, () => 0));
    await assert.rejects(n2.run(read), { code: 'badarg' });
    for (const wrong of [42, { module: 'm' }, { module: 'm', exported: 'f', args: 1 }])
      await assert.rejects(
        n1.run(() => Agent.get(name, wrong as never)),
        { code: 'badarg' },
      );
    await cluster.advance(1000);
    assert.equal(await n1.run(read), 41);
  }));

test('an agent refuses an unregistered module from another node and keeps its state', () =>
  simulate({ nodes: 2 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const fn = { module: 'unregistered', exported: 'add' };
    const refusal = { code: 'notsup', details: { condition: 'agent_not_registered', ...fn } };
    const spec = Agent.childSpec(() => 0);
    const singleton = Paxtor.name('agent', spec);
    const plain = await n1.run(() => Agent.start(() => 0));
    const singletonPid = await n1.run(() => Paxtor.whereis(singleton));
    for (const [agent, pid] of [
      [plain, plain],
      [singleton, singletonPid],
    ] as const) {
      const [host, caller] = (await n1.run((self) => self.node === pid.node)) ? [n1, n2] : [n2, n1];
      await host.run(() => Agent.update(agent, () => 41));
      await caller.run(async () => {
        Agent.cast(agent, fn);
        await assert.rejects(Agent.get(agent, fn), refusal);
        await assert.rejects(Agent.update(agent, fn), refusal);
        await assert.rejects(Agent.getAndUpdate(agent, fn), refusal);
      });
      assert.equal(await host.run(() => Agent.get(pid, (count: number) => count)), 41);
    }
  }));

for (const end of ['crash', 'stop'] as const)
  test(`an unhandled rejection fails the test even just before a ${end} of its node`, async () => {
    const ran = simulate({}, async (cluster) => {
      await cluster.node('n1').run(() => void Promise.reject(new Error('a bug')));
      await cluster[end]('n1');
    });
    await assert.rejects(ran, /a bug/);
  });

test('an error in a timer fails the test even while a rejection is expected', async () => {
  const work = (): Promise<void> => (setTimeout(() => assert.fail('a bug')), timers.setTimeout(100));
  await assert.rejects(
    simulate({ nodes: 1 }, ({ nodes: [n1] }) => assert.rejects(n1.run(work))),
    /a bug/,
  );
});

test('an invalid seed is rejected, and a DOMException is reported with its seed', async () => {
  const fail = (): void => AbortSignal.abort().throwIfAborted();
  await assert.rejects(simulate({ seed: NaN }, fail), { code: 'badarg' });
  await assert.rejects(simulate({ nodes: 1 }, fail), { name: 'AbortError', message: /The test failed with seed 1/ });
});

test('simulated time advances while a process is always runnable', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      const signal = AbortSignal.timeout(20);
      for (let left = 3_000_000; !signal.aborted; left--) {
        assert.ok(left > 0);
        self.send(self.pid, 'again');
        await self.receive();
      }
    }),
  ));

test('simulated timers have the edge cases of Node.js timers, and a stub of Date.now can be restored', async () => {
  await simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const fired: string[] = [];
      setTimeout(() => fired.push('too long'), 2 ** 31);
      setTimeout(() => fired.push('cleared'), 5)
        .close()
        .refresh();
      await timers.setTimeout(50);
      assert.deepEqual(fired, ['too long']);
      for (const now of [() => 5, Date.now]) Date.now = now;
    }),
  );
  assert.ok(Date.now() > 5);
});

test('a run that a crash has interrupted can be awaited later', () =>
  simulate({}, async (cluster) => {
    const waiting = cluster.node('n1').run((self) => self.receive());
    await cluster.advance(100);
    cluster.crash('n1');
    await cluster.advance(60_000);
    await assert.rejects(waiting, { code: 'node_down' });
  }));
