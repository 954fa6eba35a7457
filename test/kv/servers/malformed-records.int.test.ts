/**
 * Any node can overwrite the store's internal records. These tests check that a malformed record or reply crashes
 * nothing.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCK_BUCKET } from '../../../kv/coordination/lock-server/messages.ts';
import { lockKey } from '../../../kv/coordination/lock-server/queue.ts';
import { NAMES_SERVER, LOCATE } from '../../../kv/coordination/singletons/messages.ts';
import { Cluster, cron, kv, leader, Paxtor, Versions } from '../../../kv/index.ts';
import { decodeKey } from '../../../kv/key.ts';
import { CLUSTER } from '../../../kv/servers/casts.ts';
import { atom, Exit, isDown, tuple, type Pid, type Self } from '../../../runtime/index.ts';
import { GenServer, Next, type From, type InitResult } from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import { retainedHeap } from '../../kit/heap.ts';
import { eventually, withCluster } from '../kit/in-process-cluster.ts';

const ALONE = { clusterSize: 1 };
const OWN = { bucket: LOCK_BUCKET };

class Idle extends GenServer<null> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }
}

test('a lock and an election treat a malformed queue as empty', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async () => {
      for (const [i, value] of [7, [7], [['lease', 1, 'no pid']]].entries()) {
        await kv.set(decodeKey(lockKey('test', 'leader', i)), value, OWN);
        assert.equal(await leader.current(i), null);
        await using _ = await leader.campaign(i, 'me');
        assert.equal((await leader.current(i))?.value, 'me');
      }
    });
  }));

test('a member rediscovers a non-voting node after its cluster process restarts', () =>
  withCluster(async (cluster) => {
    const member = await cluster.start(1, ALONE);
    await member.ready();
    const client = await cluster.start(2, { clusterSize: 1, peers: [member.node.name] });
    const seesNonVoter = async (): Promise<boolean> =>
      (await member.node.run(() => Cluster.status()).catch(() => null))?.nonVoters.includes(client.node.name) === true;
    await client.ready();
    await eventually(seesNonVoter);
    await member.node.run(async (self) => {
      const ref = self.monitor(CLUSTER);
      self.exit(self.whereis(CLUSTER) as Pid, Exit.kill);
      await self.receive(isDown(ref));
    });
    await eventually(seesNonVoter);
  }));

test('the error for a malformed Versions index names the index key', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async () => {
      await kv.set(tuple(atom('$versions'), 'log'), { done: 1 });
      for (const use of [() => Versions.append('log', 1), () => Versions.latest('log')])
        await assert.rejects(use, { message: /\$versions.*was overwritten/ });
    });
  }));

test('a reply that locates a singleton at a name instead of a pid is ignored', (t) =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    const peer = await cluster.stranger('peer@127.0.0.1');
    t.after(() => peer.stop());
    let asked = 0;
    const lie = async (self: Self): Promise<never> => {
      for (;;) {
        const [, from, request] = (await self.receive()) as [unknown, From, { kind?: string }];
        asked += request === LOCATE ? 1 : 0;
        replyTo(
          self,
          from,
          request === LOCATE
            ? tuple(atom('ok'), CLUSTER, 1, null)
            : request.kind === 'start'
              ? self.pid
              : { running: -1000, ageMs: 0 },
        );
      }
    };
    peer.spawn(lie, { name: NAMES_SERVER });
    await peer.connect(quorate.node.name);
    await eventually(() => quorate.node.nodes().includes(peer.name));
    await assert.rejects(
      quorate.node.run(() => Paxtor.whereis(Paxtor.name('one', Idle, { timeoutMs: 300 }))),
      { code: 'timeout' },
    );
    assert.ok(asked > 0);
  }));

test('a stopped schedule can be garbage collected', (t) =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    const signal = await quorate.node.run(async () => {
      const schedule = cron('job', '@daily', () => undefined, { signal: t.signal });
      const { mock } = t.mock.method(AbortController.prototype, 'abort');
      const stopped = schedule.stop();
      const controller = mock.calls.at(-1)?.this as AbortController;
      const ref = new WeakRef(controller.signal);
      mock.restore();
      mock.resetCalls();
      await stopped;
      return ref;
    });
    await eventually(() => retainedHeap() > 0 && signal.deref() === undefined);
  }));
