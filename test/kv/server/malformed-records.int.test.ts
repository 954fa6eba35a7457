/** Every node may write where the store's own parts keep their records: that costs the record, and ends nothing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, cron, kv, leader, PaxosKV, Paxtor, Versions, type StoreError } from '../../../kv/index.ts';
import { proclaimedKeyOf } from '../../../kv/leader/proclaimed.ts';
import { LOCK_BUCKET, noticeTerm, readNotice } from '../../../kv/locks/messages.ts';
import { globalKey } from '../../../kv/node/global-names.ts';
import { plain } from '../../../kv/operations/results.ts';
import { runRequest } from '../../../kv/operations/run-request.ts';
import type { ScheduleRecord } from '../../../kv/coordination/cron/record.ts';
import { recordKeyOf } from '../../../kv/coordination/cron/register.ts';
import { CLUSTER } from '../../../kv/server/cast.ts';
import { keptKeyOf, NAMES_SERVER, NODE_STOPS, WHERE } from '../../../kv/coordination/singletons/messages.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { atom, Exit, isDown, tuple, type Self } from '../../../runtime/index.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import {
  Agent,
  GenServer,
  getState,
  Next,
  Supervisor,
  type From,
  type InitResult,
} from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import { heapKept } from '../../kit/heap.ts';
import { eventually, withInside } from '../kit/cluster-inside.ts';

const ALONE = { clusterSize: 1, join: () => [] };
const OWN = { bucket: LOCK_BUCKET };

class Still extends GenServer<null> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }
}

const SPOILERS: readonly ((record: ScheduleRecord) => unknown)[] = [
  () => 'hello',
  (record) => ({ ...record, running: [], due: 7 }),
  (record) => ({ ...record, running: [{ runner: 'nobody' }] }),
  (record) => ({ ...record, past: [null] }),
  (record) => ({ ...record, sinceMs: -1e18, decidedMs: -1e18 }),
  (record) => ({ ...record, plan: { ...record.plan, when: 0 } }),
  (record) => ({ ...record, plan: { ...record.plan, when: 'at times' } }),
  (record) => ({ ...record, plan: { ...record.plan, when: '* * * * * *', timeZone: 'Atlantis' } }),
];

function writeNoTerm(key: unknown): Promise<unknown> {
  const write = { kind: 'write', value: '\x01', lifetime: 'kept', expected: 'any', guard: null } as const;
  const request = { ...write, key: canonicalKey(key, true), timeoutMs: 10_000 };
  return runRequest(
    LOCK_BUCKET,
    request,
    {},
    plain(() => null),
  );
}

/** Beside the schedule `job`, which has run. `goesOn` resolves when it has run twice more. */
function withJob(work: (goesOn: () => Promise<unknown>, log: readonly string[]) => Promise<void>): Promise<void> {
  return withInside(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async () => {
      let runs = 0;
      const schedule = cron('job', 100, () => void (runs += 1));
      await eventually(() => runs > 0);
      await work((before = runs) => eventually(() => runs > before + 1), cluster.log);
      await schedule.stop();
    });
  });
}

test('a schedule whose record is spoilt says so, and goes on', () =>
  withJob(async (goesOn, log) => {
    for (const spoil of SPOILERS) {
      await kv.update<unknown>(recordKeyOf('job'), (record) => spoil(record as ScheduleRecord), OWN);
      await cron.list();
      await goesOn();
    }
    await PaxosKV.put(recordKeyOf('barred'), 1, OWN);
    cron('barred', 100, () => undefined);
    await eventually(() => log.some((line) => line.includes('schedule barred cannot run')));
    assert.equal(log.filter((line) => line.includes('job has lost its past')).length, SPOILERS.length);
  }));

test('a schedule whose record is no term says so, and goes on when that is removed', () =>
  withJob(async (goesOn, log) => {
    await writeNoTerm(recordKeyOf('job'));
    await eventually(() => log.some((line) => /job cannot run.*cron.remove/.test(line)));
    assert.deepEqual(await cron.list(), []);
    await cron.remove('job');
    await goesOn();
  }));

test('an election and a singleton begin without what they cannot read; a campaign fails at what cannot change', () =>
  withInside(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async () => {
      await kv.set(proclaimedKeyOf('vote'), 7, OWN);
      await using _ = await leader.campaign('vote', 'me');
      for await (const { value } of leader.observe('vote')) if (value === 'me') break;
      await PaxosKV.put(proclaimedKeyOf('barred'), 7, OWN);
      await assert.rejects(leader.campaign('barred', 'me'), { code: 'write_once' });
      await kv.set(tuple(atom('$handed_over'), 'one'), { casts: 7 }, OWN);
      const one = Paxtor.name('one', (self) => Agent.startLink(() => 1, { self }));
      assert.ok(await Paxtor.whereis(one));
    });
  }));

test('members whose cluster processes were started again know their client', () =>
  withInside(async (cluster) => {
    const member = await cluster.start(1, ALONE);
    await member.ready();
    const client = await cluster.start(2, { clusterSize: 1, founders: [member.node.name], join: [member.node.name] });
    const hasClient = async (): Promise<boolean> =>
      (await member.node.run(() => Cluster.status()).catch(() => null))?.nonVoters.includes(client.node.name) === true;
    await client.ready();
    await eventually(hasClient);
    await member.node.run(async (self) => {
      const ref = self.monitor(CLUSTER);
      self.exit(self.whereis(CLUSTER) as Pid, Exit.kill);
      await self.receive(isDown(ref));
    });
    await eventually(hasClient);
  }));

test('what is written in the place of a global name, or of the list of versions, is named in the error', () =>
  withInside(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async () => {
      await kv.set(tuple(atom('$versions'), 'log'), { done: 1 });
      for (const use of [() => Versions.append('log', 1), () => Versions.latest('log')])
        await assert.rejects(use, { message: /something else was written to .*\$versions/ });
      await PaxosKV.put(globalKey('name'), 'nobody', OWN);
      await assert.rejects(
        Agent.start(() => 1, { name: { global: 'name' } }),
        ({ message, cause }: Error) => message.includes('no pid') && (cause as StoreError).outcome === 'not-applied',
      );
    });
  }));

test('a singleton runs without the casts of a hand-over that cannot be deleted, and without one that is no term', () =>
  withInside(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async (self) => {
      for (const [i, start] of [Still, (own: Self) => Still.startLink(undefined, { self: own })].entries()) {
        await PaxosKV.put(keptKeyOf([i, 'once']), { casts: ['unknown'] }, OWN);
        await writeNoTerm(keptKeyOf([i, 'no term']));
        for (const kind of ['once', 'no term']) {
          const pid = await Paxtor.whereis(Paxtor.name([i, kind], start as typeof Still, { timeoutMs: 2000 }));
          assert.equal(await getState(pid as Pid, { self }), null);
        }
      }
    });
  }));

test('a peer that says a singleton is at a name is not believed', (t) =>
  withInside(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    const peer = await cluster.stranger('peer@127.0.0.1');
    t.after(() => peer.stop());
    let asked = 0;
    const lie = async (self: Self): Promise<never> => {
      for (;;) {
        const [, from, request] = (await self.receive()) as [unknown, From, { kind?: string }];
        asked += request === WHERE ? 1 : 0;
        replyTo(self, from, request === WHERE ? tuple(atom('ok'), CLUSTER) : request.kind === 'start' ? self.pid : -1);
      }
    };
    peer.spawn(lie, { name: NAMES_SERVER });
    await peer.connect(quorate.node.name);
    await eventually(() => quorate.node.nodes().includes(peer.name));
    await assert.rejects(
      quorate.node.run(() => Paxtor.whereis(Paxtor.name('one', Still, { timeoutMs: 300 }))),
      { code: 'timeout' },
    );
    assert.ok(asked > 0);
  }));

test('a notice about a lock whose key is none is not taken, and so not sent on', () => {
  const pid = new Pid(atom('n2@127.0.0.1'), 1, 0, 1);
  const life = { epoch: 1, round: 1, proposer: 1 };
  const ticket = { life, pid, server: pid, id: 1, permits: 1, takeoverMs: 1, isFenced: false, sinceMs: 0, token: null };
  const read = (key: string): unknown => readNotice(noticeTerm('granted', key, ticket) as never).key;
  assert.equal(read('m\0\0\0\u0001k'), 'm\0\0\0\u0001k');
  assert.throws(() => read('\u20ac'.repeat(1000)), { code: 'bad_frame' });
});

test('nothing is kept of schedules that were stopped', (t) =>
  withInside(async (cluster) => {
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
    await eventually(() => heapKept() > 0 && signal.deref() === undefined);
  }));

test('a singleton that is ended as if its node stopped is started again', () =>
  withInside(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    await quorate.ready();
    await quorate.node.run(async (self) => {
      const pids: Pid[] = [];
      const start = async (own: Self): Promise<unknown> => {
        pids.push(await Still.startLink(undefined, { self: own }));
        // as when it is ended during its init
        return pids.length === 2 ? tuple(atom('error'), NODE_STOPS) : pids.at(-1);
      };
      const supervisor = await Supervisor.startLink({
        intensity: 5,
        children: [Paxtor.childSpec('one', start as never)],
      });
      await eventually(() => pids.length === 1);
      self.exit(pids[0] as Pid, NODE_STOPS);
      await eventually(() => pids.length === 3);
      await Supervisor.stop(supervisor);
    });
  }));
