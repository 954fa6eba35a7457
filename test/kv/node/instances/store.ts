/** The public API on an external backend. Postgres and Redis both run these checks with `describeExternalStore`. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { describe, it, mock, type TestContext } from 'node:test';
import {
  Bucket,
  Cluster,
  kv,
  leader,
  once,
  PaxosKV,
  Paxtor,
  startQuorate,
  withLock,
  type Hold,
  type Quorate,
  type QuorateOptions,
  type WatchEvent,
} from '../../../../kv/index.ts';
import { externalStores, type ExternalStore } from '../../../../kv/node/instances/store.ts';
import { bucketSortPrefix } from '../../../../kv/backends/register-order.ts';
import { rangeOfPrefix } from '../../../../kv/order.ts';
import { CLUSTER } from '../../../../kv/servers/casts.ts';
import { Exit, tuple, type Pid } from '../../../../runtime/index.ts';
import { GenServer, Next, Supervisor, type InitResult } from '../../../../supervisors/index.ts';
import { LogRecorder } from '../../../kit/log.ts';
import { until } from '../../../kit/wait.ts';
import { assertWatchMissesNoSet, assertWatchMissesNothing, WATCHED } from '../../kit/combined-watch.ts';

export interface Instance {
  readonly quorate: Quorate;
  readonly log: LogRecorder;
  <T>(fn: () => T | Promise<T>): Promise<T>;
}

let started = 0;

/** The instances of one test share a namespace. */
export async function startInstances(t: TestContext, count: number, options: QuorateOptions): Promise<Instance[]> {
  const namespace = randomUUID();
  const start = async (): Promise<Instance> => {
    const log = new LogRecorder();
    // Equal options would return the same node.
    const own = { longScheduleMs: 60_000 + ++started, threads: 0, stopOnSignals: false, logger: log.logger };
    const quorate = await startQuorate({ namespace, ...own, ...options });
    t.after(() => quorate.stop());
    return Object.assign(<T>(fn: () => T | Promise<T>) => quorate.node.run(fn), { quorate, log });
  };
  return Promise.all(Array.from({ length: count }, start));
}

/** Acquires a lock and keeps it until it is lost or the node stops. Resolves when the lock is held. */
export function hold(on: Instance): Promise<Hold> {
  return new Promise((resolve) => {
    const keep = (lock: Hold): Promise<unknown> => (
      resolve(lock),
      new Promise((end) => lock.signal.addEventListener('abort', end))
    );
    on(() => withLock('lock', keep)).catch(() => undefined);
  });
}

class Idle extends GenServer<null> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }
}

const idle = ({ quorate }: Instance): Pid => quorate.node.spawn(async (self) => void (await self.receive()));

/** Returns an array that collects the events of a watch until the test ends. */
function collect({ quorate }: Instance, what: unknown): string[] {
  const events: string[] = [];
  const describeEvent = (event: WatchEvent): string =>
    event.kind === 'value' ? `${String(event.key)}=${String(event.value)}` : `${event.kind} ${String(event.key)}`;
  quorate.node.spawn(async () => {
    for await (const event of kv.watch(what)) events.push(describeEvent(event));
  });
  return events;
}

type Check = (a: Instance, b: Instance) => Promise<void>;

const CHECKS: Readonly<Record<string, Check>> = {
  async 'a watch reports a gap in place of the values of combined updates'(a) {
    for (const [name, changes] of WATCHED) await a(() => assertWatchMissesNothing(name, changes));
    await a(() => assertWatchMissesNoSet('sets'));
  },

  async 'kv is atomic across instances'(a, b) {
    const add = (): Promise<number> => kv.update<number>('count', (n) => (n ?? 0) + 1);
    const counts = await Promise.all([a, b].flatMap((on) => Array.from({ length: 15 }, () => on(add))));
    assert.equal(new Set(counts).size, 30);
    assert.equal(await b(() => kv.compareAndSet('count', 29, 0)), false);
    assert.equal(await a(() => kv.delete('count')), true);
    assert.equal(await b(() => kv.get('count')), null);
  },

  async 'the first PaxosKV.put wins'(a, b) {
    const [one, other] = await Promise.all([a(() => PaxosKV.put('key', 'a')), b(() => PaxosKV.put('key', 'b'))]);
    assert.ok(one.ok);
    assert.deepEqual(one, other);
    await assert.rejects(
      a(() => kv.set('key', 1)),
      { code: 'write_once' },
    );
  },

  async 'keys are listed by prefix, without deleted and expired keys'(a, b) {
    const names = Array.from({ length: 600 }, (_, i) => `job:${i}`);
    await a(() => Promise.all([...names, 'jo', 'other', ['job:'], tuple('job:', 1)].map((key) => kv.set(key, 1))));
    await a(() => Promise.all([kv.set('job:expired', 1, { ttlMs: 1 }), kv.delete('job:0')]));
    await until(async () => (await b(() => PaxosKV.keys({ prefix: 'job:' }))).length === 599);
    assert.deepEqual(await b(() => PaxosKV.keys({ prefix: 'job:' })), names.slice(1).sort());
    assert.deepEqual(await b(() => PaxosKV.keys({ prefix: tuple('job:') })), [tuple('job:', 1)]);
    assert.equal((await b(() => PaxosKV.keys())).length, 603);
  },

  async 'a watch reports the writes, deletions and expiries of another instance'(a, b) {
    await a(() => kv.set('w:1', 1));
    const events = collect(b, { prefix: 'w:' });
    const steps = [() => kv.set('w:1', 2), () => kv.delete('w:1'), () => kv.set('w:2', 3, { ttlMs: 1500 })];
    for (const [i, step] of steps.entries()) await until(() => events.length > i).then(() => a<unknown>(step));
    await until(
      () => events.length >= 5,
      () => events.join(),
    );
    assert.deepEqual(events, ['w:1=1', 'w:1=2', 'erased w:1', 'w:2=3', 'erased w:2']);
  },

  async 'an ephemeral key is removed when its process exits, even after another instance has updated it'(a, b) {
    const pid = idle(a);
    await a(() => kv.set('bound', 1, { pid }));
    await b(() => kv.set('bound', 2));
    assert.deepEqual(await b(() => PaxosKV.pid('bound')), { ok: true, value: pid });
    a.quorate.node.send(pid, 'exit');
    await until(async () => (await b(() => kv.get('bound'))) === null);
  },

  async 'an ephemeral key is removed when its process exits, even after its bucket has restarted'(a, b) {
    const options = { bucket: 'Restarted' };
    const unswept = { ...options, sweepTimes: { collectAfterMs: 1e6, settleAfterMs: 1e6 } };
    const pid = idle(a);
    await a(async () => {
      const first = await Bucket.startLink(options);
      await kv.set('bound', 1, { ...options, pid });
      await Supervisor.stop(first, Exit.normal);
      await Bucket.startLink(unswept);
      a.quorate.node.send(pid, 'exit');
      await b(async () => {
        await Bucket.startLink(options);
        await until(async () => (await kv.get('bound', options)) === null);
      });
    });
  },

  async 'keys that are bound to an instance are removed when its lease expires'(a, b) {
    await a(() =>
      Promise.all([kv.set('of node', 1, { node: a.quorate.node.name }), kv.set('of pid', 1, { pid: idle(a) })]),
    );
    const events = collect(b, 'of pid');
    await until(() => events.length > 0);
    assert.equal(await b(() => kv.get('of node')), 1);
    // This is a crash, because the store does not shut down gracefully.
    await a.quorate.node.stop();
    await until(
      () => events.includes('erased of pid'),
      () => events.join(),
    );
    assert.deepEqual(await b(() => PaxosKV.keys()), []);
  },

  async 'lifetimes that the backend cannot enforce are rejected'(a, b) {
    for (const options of [{ pid: idle(b) }, { node: b.quorate.node.name }])
      await assert.rejects(
        a(() => kv.set('key', 1, options)),
        { code: 'invalid_value', outcome: 'not-applied' },
      );
    assert.equal(await a(() => kv.get('key')), null);
  },

  async 'a key lives as long as the key that it is bound to, however that one is overwritten'(a, b) {
    const events: string[] = [];
    await a(async () => {
      await kv.set('parent', 1);
      await kv.set('parent', 2);
      await kv.set('child', 1, { key: 'parent' });
      await PaxosKV.put('grandchild', 1, { key: 'child' });
      await kv.set('left', 1);
      await kv.set('right', 1, { key: 'left' });
      await kv.touch('left', { key: 'right' });
    });
    const values = (): Promise<unknown[]> =>
      b(() => Promise.all(['child', 'grandchild', 'left', 'right'].map((key) => kv.get(key))));
    const watching = b(async () => {
      for await (const { kind } of kv.watch('grandchild')) if (events.push(kind) === 2) break;
    });
    await until(() => events.length === 1);
    await b(() => kv.set('parent', 3));
    await b(() => kv.set('parent', 4, { ttlMs: 600_000 }));
    assert.deepEqual(await values(), [1, 1, 1, 1]);

    await a(async () => {
      await kv.delete('parent');
      await kv.set('parent', 5);
      await kv.delete('left');
    });
    await watching;
    assert.deepEqual(
      [events, await values()],
      [
        ['value', 'erased'],
        [null, null, null, null],
      ],
    );
  },

  async 'an instance with a wrong clock expires no key early, and keeps none for too long'(a, b) {
    const { env } = b.quorate.node.scheduler;
    const withClockAhead = async (ms: number, work: () => Promise<unknown>): Promise<void> => {
      const { mock: wrong } = mock.method(env, 'systemTime', () => Date.now() + ms);
      await b(work).finally(() => wrong.restore());
    };
    await a(() => kv.set('read', 1, { ttlMs: 600_000 }));
    await b(() => kv.get('read'));
    // The leases of these nodes would end with such a jump, but keys with a TTL need none.
    await withClockAhead(3_600_000, () => kv.get('read'));
    await withClockAhead(-3_600_000, () => kv.set('written', 1, { ttlMs: 600_000 }));
    assert.deepEqual(await a(() => Promise.all([kv.get('read'), kv.get('written')])), [1, 1]);
    await withClockAhead(3_600_000, () => kv.set('written', 1, { ttlMs: 100 }));
    await withClockAhead(-3_600_000, () => kv.set('read', 1, { until: Date.now() + 100 }));
    await until(async () =>
      (await a(() => Promise.all([kv.get('read'), kv.get('written')]))).every((one) => one === null),
    );
  },

  async 'the sweep removes expired keys and tombstones that no request touches'(a) {
    const sweepTimes = { collectAfterMs: 50, settleAfterMs: 50 };
    await a(async () => {
      await Bucket.startLink({ bucket: 'Swept', sweepTimes });
      await Promise.all([
        kv.set('kept', 1, { bucket: 'Swept' }),
        kv.set('expired', 1, { bucket: 'Swept', ttlMs: 100 }),
        kv.set('deleted', 1, { bucket: 'Swept' }).then(() => kv.delete('deleted', { bucket: 'Swept' })),
      ]);
      const { backend } = externalStores.get(a.quorate.node.scheduler) as ExternalStore;
      await until(
        async () => (await backend.page(rangeOfPrefix(bucketSortPrefix('Swept')), 10)).registers.length === 1,
      );
      assert.equal(await kv.get('kept', { bucket: 'Swept' }), 1);
    });
  },

  async 'a bucket is a namespace of keys, which Bucket.destroy empties'(a, b) {
    const options = { bucket: 'Sessions' };
    await a(async () => {
      const pid = await Bucket.startLink(options);
      await kv.set('key', 1, options);
      assert.equal(await kv.get('key'), null);
      await assert.rejects(Bucket.destroy('Sessions'), { code: 'bucket_runs' });
      await Supervisor.stop(pid, Exit.normal);
    });
    const read = (): Promise<unknown> =>
      b(async () => {
        const pid = await Bucket.startLink(options);
        return kv.get('key', options).finally(() => Supervisor.stop(pid, Exit.normal));
      });
    assert.equal(await read(), 1);
    await a(() => Bucket.destroy('Sessions'));
    assert.equal(await read(), null);
  },

  async 'locks exclude each other, and a former holder is fenced'(a, b) {
    const tokens: number[] = [];
    let holders = 0;
    const hold = (): Promise<void> =>
      withLock('lock', async (lock) => {
        assert.equal(++holders, 1);
        tokens.push(lock.token);
        await kv.set('guarded', lock.token, { holding: lock });
        holders -= 1;
      });
    await Promise.all([a, b, a, b, a, b].map((on) => on(hold)));
    assert.deepEqual(
      tokens,
      [...new Set(tokens)].sort((x, y) => x - y),
    );
    await assert.rejects(
      a(() => withLock('another lock', (lock) => kv.set('guarded', 0, { holding: lock }))),
      { code: 'fenced' },
    );
  },

  async 'the store restarts after a crash of its service, and holders lose their locks'(a) {
    const crash = async ({ signal }: Hold): Promise<void> => {
      a.quorate.node.spawn((self) => self.exit(self.whereis(CLUSTER) as Pid, Exit.kill));
      await until(() => signal.aborted, 'the lock to be lost');
    };
    await assert.rejects(
      a(() => withLock('lock', crash)),
      { code: 'lock_lost' },
    );
    await until(async () => (await a(() => kv.set('key', 1)).catch(() => null)) === 1, 'the bucket to restart');
  },

  async 'leaders, once and singletons are shared'(a, b) {
    await a(async () => {
      await leader.campaign('election', 'a');
      assert.equal((await b(() => leader.current('election')))?.value, 'a');
    });
    let runs = 0;
    assert.deepEqual(await Promise.all([a, b].map((on) => on(() => once('task', () => ++runs)))), [1, 1]);
    const name = Paxtor.name('agent', Idle);
    const [here, there] = [await a(() => Paxtor.whereis(name)), await b(() => Paxtor.whereis(name))];
    assert.deepEqual(here, there);
  },

  async 'the instances find each other by their leases, and report that they are ready'(a, b) {
    await until(() => a.quorate.node.nodes().includes(b.quorate.node.name));
    await until(async () => (await a(() => Cluster.status())).nonVoters.length === 2);
    assert.deepEqual(await a.quorate.ready(), { role: 'non-voter' });
    assert.deepEqual(a.quorate.health(), {
      live: true,
      started: true,
      ready: true,
      waits: [],
      links: a.quorate.health().links,
    });
    assert.match(await a.quorate.metricsText(), /^quorate_quorum 1$/m);
    await assert.rejects(
      a(() => Cluster.resizeCluster(5)),
      { code: 'badarg' },
    );
    await b.quorate.stop();
    await until(async () => (await a(() => Cluster.status())).nonVoters.length === 1);
    assert.deepEqual(
      [...a.log.entries, ...b.log.entries].filter(({ level }) => level !== 'info'),
      [],
    );
  },
};

export function describeExternalStore(backend: string, options: QuorateOptions): void {
  describe(backend, { concurrency: 3 }, () => {
    for (const [name, check] of Object.entries(CHECKS))
      it(name, async (t) =>
        check(...((await startInstances(t, 2, { leaseMs: 3000, ...options })) as [Instance, Instance])),
      );
  });
}
