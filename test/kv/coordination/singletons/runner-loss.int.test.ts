/** Nobody waits for a runner that is known to be of no use any more. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { GenServer, Next, type CallResult, type InitResult } from '../../../../supervisors/index.ts';

class Where extends GenServer<null> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }
  override handleCall(): CallResult<null, string> {
    return Next.reply(this.self.node, null);
  }
}

const where = (key: string): Promise<unknown> =>
  GenServer.call(Paxtor.name(key, Where, { placement: 'local' }), null, { timeoutMs: 3000 });

test('who looks for a singleton on a node that is cut off finds the one that takes over', () =>
  simulate({ nodes: 3, seeds: 2 }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await n1.run(() => where('s'));
    await n2.run(() => Paxtor.name('s', Where, { eager: true }));
    await cluster.advance(500);
    cluster.cut(n1);
    assert.match(String(await n3.run(() => where('s'))), /^n2/);
  }));

test('a singleton does not wait to move to a node that has stopped meanwhile', async () => {
  for (let afterMs = 10; afterMs <= 50; afterMs += 4)
    await simulate({ nodes: 3, seed: 1 }, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      await n1.run(() => where('s'));
      await n3.run(() => where('so that n2 has less to do'));
      const moved = n1.run(() => Paxtor.move(Paxtor.name('s', Where, { placement: 'local' })));
      await cluster.advance(afterMs);
      await Promise.all([cluster.stop(n2), moved, n3.run(() => where('s'))]);
    });
});

test('a move leaves the mailbox of its caller alone', () =>
  simulate({ nodes: 3, seeds: 1 }, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      const receiving = self.receive();
      await Paxtor.move(Paxtor.name('s', Where, { placement: 'local' }));
      self.send(self.pid, 'mine');
      assert.equal(await receiving, 'mine');
    }),
  ));

class Failing extends Where {
  override init(): InitResult<null> {
    throw new Error('no database');
  }
}

test('all who use a name at once hear why it does not start', () =>
  simulate({ nodes: 3, seeds: 3 }, async ({ nodes }) => {
    const use = async (): Promise<void> => {
      for (let i = 0; i < 5; i++)
        await assert.rejects(GenServer.call(Paxtor.name('f', Failing), null), { code: 'start_failed' });
    };
    await Promise.all(nodes.map((node) => node.run(use)));
  }));

test('of those that hang in their start one is named in the log, and that there are more', () =>
  simulate({}, async (cluster) => {
    await cluster.nodes[0].run(async () => {
      await Paxtor.whereis(Paxtor.name('quick', Where));
      const hang = (): Promise<never> => new Promise(() => undefined);
      await Promise.all([1, 2, 3].map((i) => assert.rejects(Paxtor.whereis(Paxtor.name(`slow${i}`, hang)))));
    });
    await cluster.advance(20_000);
    const named = cluster.story.join().match(/\S+ \S+(?= has been starting)/g);
    assert.match(String(named), /^singleton "slow\d",more singleton$/);
  }));
