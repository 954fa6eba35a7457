/** What code finds on a simulated node is what it finds on a real one, on whatever machine the test runs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import timers from 'node:timers/promises';
import { simulate } from '../../kv/testing/index.ts';
import { Agent, Task } from '../../supervisors/index.ts';

test('all timers have the time of the node', () =>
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

test('a stream runs four tasks at once', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      let begun = 0;
      const work = (): Promise<number> => timers.setTimeout(100, begun++).then(() => begun);
      for await (const first of Task.asyncStream('abcdefghi', work))
        return assert.deepEqual(first, { kind: 'ok', value: 4 });
    }),
  ));

test('until refuses a promise, and a run that a stop cuts short is node_down', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    await assert.rejects(cluster.until((async () => false) as never), { code: 'badarg' });
    const run = cluster.node('n1').run((self) => self.receive());
    await Promise.all([assert.rejects(run, { code: 'node_down' }), cluster.stop('n1')]);
  }));

test('an agent outlives a function that is sent to its name from another node, and what is no function', () =>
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
