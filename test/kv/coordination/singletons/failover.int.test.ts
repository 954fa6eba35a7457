/** What callers, links and monitors see when the node of a singleton fails, or when the singleton fails to start. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, type SingletonSpec } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { atom, isDown, isExit, tuple, type Pid, type Self } from '../../../../runtime/index.ts';
import {
  GenServer,
  Next,
  Supervisor,
  type Call,
  type CallResult,
  type InitResult,
} from '../../../../supervisors/index.ts';
import { times } from '../../../kit/soak.ts';
import { never, nodeOf, recordLog, sleep, Where } from './kit.ts';

const name = Paxtor.name('s', Where, { placement: 'local' });
const where = (): Promise<Pid> => Where.call(name, null, { timeoutMs: 3000 });

for (const fault of ['cut', 'crash'] as const) {
  test(`after a ${fault} of its node, callers that knew the old instance reach the new one`, () =>
    simulate({ leaseMs: 1000, seeds: times(12) }, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      for (const node of cluster.nodes) await node.run(where);
      cluster[fault](n1);
      await cluster.advance(1500);
      const [second, third] = await Promise.all([n2.run(where), n3.run(where)]);
      assert.notEqual(nodeOf(cluster, second), n1);
      assert.ok(second.equals(third));
    }));
}

for (const eager of [true, false]) {
  test(`a first call during a partition waits for the takeover, ${eager ? 'with' : 'without'} a standby`, () =>
    simulate({ leaseMs: 1000, seeds: times(12) }, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      await n1.run(where);
      await n2.run(() => Paxtor.name('s', Where, { eager }));
      await cluster.advance(500);
      cluster.cut(n1);
      assert.equal(nodeOf(cluster, await n3.run(where)), eager ? n2 : n3);
    }));
}

const SPECS = {
  'a server that traps exits': Where,
  'a plain process': { id: 'plain', start: (self: Self): Pid => self.spawnLink(never) },
  'a supervisor': Supervisor.childSpec({ children: [Where.childSpec()] }),
};

for (const [what, spec] of Object.entries(SPECS)) {
  test(`links and monitors see lock_lost when ${what} loses its lease`, () =>
    simulate({}, (cluster) =>
      cluster.nodes[0].run(async (self) => {
        const pid = await Paxtor.whereis(Paxtor.name('key', spec as SingletonSpec, { placement: 'local' }));
        self.trapExit(true);
        self.link(pid);
        const ref = self.monitor(pid);
        cluster.cut('n1');
        assert.deepEqual((await self.receive(isExit(pid))).reason, tuple(atom('lock_lost'), 'key'));
        assert.deepEqual((await self.receive(isDown(ref))).reason, tuple(atom('lock_lost'), 'key'));
      }),
    ));
}

class Failing extends Where {
  static starts = 0;

  override init(): InitResult<null> {
    Failing.starts += 1;
    throw new Error('no database');
  }
}

test('concurrent callers on all nodes learn why the start has failed', () =>
  simulate({ seeds: times(18) }, async ({ nodes }) => {
    const use = async (): Promise<void> => {
      for (let i = 0; i < 5; i++)
        await assert.rejects(Failing.call(Paxtor.name('f', Failing), null), { code: 'start_failed' });
    };
    await Promise.all(nodes.map((node) => node.run(use)));
  }));

test('a start that fails on another node runs init once for each call', () =>
  simulate({ seeds: times(18), latencyMs: [0.1, 20] }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const failing = Paxtor.name('f', Failing, { placement: () => 'n2@127.0.0.1' });
      Failing.starts = 0;
      for (let i = 0; i < 20; i++) await assert.rejects(Failing.call(failing, null), { code: 'start_failed' });
      assert.equal(Failing.starts, 20);
    }),
  ));

/** A call takes as many milliseconds as it asks for. */
class Slow extends GenServer<null, Call<number, null>> {
  override async handleCall(workMs: number): Promise<CallResult<null, null>> {
    await (workMs === Infinity ? never() : sleep(workMs));
    return Next.reply(null, null);
  }
}

test('a call that never settles is logged once, and a busy singleton is not logged', () =>
  simulate({}, async (cluster) => {
    const log = recordLog(cluster);
    const slow = Paxtor.name('slow', Slow);
    const pid = await cluster.nodes[0].run(async () => {
      for (let i = 0; i < 10; i++) await Slow.call(slow, 4000);
      assert.deepEqual(log.all('singleton_stuck'), []);
      for (let i = 0; i < 3; i++) await assert.rejects(Slow.call(slow, Infinity), { code: 'timeout' });
      return Paxtor.whereis(slow);
    });
    await cluster.advance(60_000);
    assert.equal(log.all('singleton_stuck').length, 1);
    assert.ok(log.has('singleton_stuck', { level: 'warn', key: '"slow"', process: String(pid), message: 'Infinity' }));
  }));

class Unready extends Where {
  override init(): never {
    return never() as never;
  }
}

test('an init that never settles is logged once', () =>
  simulate({}, async (cluster) => {
    const log = recordLog(cluster);
    const start = (): Promise<Pid> => Paxtor.whereis(Paxtor.name('unready', Unready));
    await Promise.all(cluster.nodes.map((node) => assert.rejects(node.run(start), { code: 'timeout' })));
    await cluster.advance(60_000);
    assert.equal(log.all('singleton_stuck').length, 1);
    assert.ok(log.has('singleton_stuck', { level: 'warn', key: '"unready"', message: null }));
  }));
