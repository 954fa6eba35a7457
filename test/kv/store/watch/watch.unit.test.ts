/** Tests `PaxosKV.watch` on running clusters: the order of events, prefixes, gaps and cancellation. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localBucket } from '../../../../kv/bucket/context.ts';
import { Bucket, Cluster, kv, PaxosKV, startQuorate, type Quorate, type WatchEvent } from '../../../../kv/index.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { atom } from '../../../../runtime/term/atom.ts';
import { Exit } from '../../../../runtime/term/exit-reason.ts';
import { float } from '../../../../runtime/term/opaque.ts';
import { isPid, type Pid } from '../../../../runtime/term/pid.ts';
import { tuple } from '../../../../runtime/term/tuple.ts';
import { eventually, withCluster, type InProcessCluster } from '../../kit/in-process-cluster.ts';

type Watching = AsyncIterableIterator<WatchEvent, undefined>;

function startThree(cluster: InProcessCluster): Promise<[Quorate, Quorate, Quorate]> {
  return cluster.startSettled(1, 2, 3) as Promise<[Quorate, Quorate, Quorate]>;
}

async function next(watching: Watching): Promise<WatchEvent> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error('No watch event arrived within 8 s.')), 8000);
  });
  const result = await Promise.race([watching.next(), late]).finally(() => clearTimeout(timer));
  if (result.done === true) throw new Error('the watch has ended');
  return result.value;
}

/** Returns the next event without its version, which depends on ballots. */
async function nextSummary(watching: Watching): Promise<unknown> {
  const event = await next(watching);
  if (event.kind === 'value') return [event.key, event.value];
  return event.kind === 'erased' ? [event.key, 'erased'] : `gap: ${event.reason}`;
}

/** Starts a watch in a process on the given node. */
function watchOn(quorate: Quorate, what: unknown): Watching {
  const events: WatchEvent[] = [];
  let wake: (() => void) | null = null;
  const pid = quorate.node.spawn(async () => {
    for await (const event of PaxosKV.watch(what)) {
      events.push(event);
      wake?.();
    }
  });
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    async next() {
      while (events.length === 0) await new Promise<void>((resolve) => (wake = resolve));
      return { done: false, value: events.shift() as WatchEvent };
    },
    async return() {
      await quorate.node.run((self) => self.exit(pid, Exit.kill));
      return { done: true, value: undefined };
    },
  };
}

async function killAndWait(quorate: Quorate, name: string): Promise<void> {
  const before = quorate.node.whereis(name);
  assert.ok(isPid(before));
  await quorate.node.run((self) => self.exit(before, Exit.kill));
  await eventually(() => quorate.node.whereis(name)?.equals(before) === false);
}

const add = (value: number | null): number => (value ?? 0) + 1;

test('a watch starts with the current value and reports every change in order, on every node', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startThree(cluster);
    await kv.set('config', 0);
    const all = nodes.map((node) => watchOn(node, 'config'));
    for (const watching of all) assert.deepEqual(await nextSummary(watching), ['config', 0]);
    for (let i = 1; i <= 30; i++) await nodes[i % 3]?.node.run(() => kv.update<number>('config', add));
    for (const watching of all) {
      let last = 0;
      for (let i = 1; i <= 30; i++) {
        const event = await next(watching);
        assert.ok(event.kind === 'value' && event.value === i && event.token > last, JSON.stringify(i));
        last = event.token;
      }
      await watching.return?.();
    }
  });
});

test('a watch misses none of many concurrent changes from all nodes', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startThree(cluster);
    const all = [...nodes.map((node) => watchOn(node, 'count')), watchOn(nodes[0], { prefix: 'co' })];
    await kv.update<number>('count', add);
    for (const watching of all) assert.deepEqual(await nextSummary(watching), ['count', 1]);
    // Updates with a signal are not combined.
    const changes = Array.from({ length: 45 }, (_, i) =>
      (nodes[i % 3] as Quorate).node.run(() =>
        kv.update<number>('count', add, { signal: new AbortController().signal }),
      ),
    );
    await Promise.allSettled(changes);
    const last = await PaxosKV.get<number>('count');
    assert.ok(last.ok);
    for (const watching of all) {
      for (let value = 2; value <= last.value; value++) assert.deepEqual(await nextSummary(watching), ['count', value]);
      await watching.return?.();
    }
  });
});

test('a membership change that requires a state transfer of all members causes a gap', async () => {
  await withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    await kv.set('key', 1);
    const watching = watchOn(a, 'key');
    assert.deepEqual(await nextSummary(watching), ['key', 1]);
    await c.stop();
    await a.node.run(() => Cluster.resizeCluster(2));
    assert.equal(await nextSummary(watching), 'gap: restarted');
    await b.node.run(() => kv.set('key', 2));
    let event = await nextSummary(watching);
    while (event === 'gap: restarted') event = await nextSummary(watching);
    assert.deepEqual(event, ['key', 2]);
    await watching.return?.();
  });
});

test('a watch reports the erasure of a key and its next value', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    const watching = PaxosKV.watch('session');
    const first = nextSummary(watching);
    const pid = a.node.spawn(async (self) => void (await self.receive()));
    await PaxosKV.put('session', 'open', { pid });
    assert.deepEqual(await first, ['session', 'open']);
    a.node.send(pid, 'end');
    assert.deepEqual(await nextSummary(watching), ['session', 'erased']);
    await PaxosKV.put('session', 'again');
    assert.deepEqual(await nextSummary(watching), ['session', 'again']);
    await watching.return?.();
  });
});

test('a prefix selects strings by their beginning, tuples and arrays by their first elements', async () => {
  await withCluster(async (cluster) => {
    await startThree(cluster);
    const keys = [
      'user/1',
      'usual',
      tuple(atom('user'), 1),
      tuple(atom('user')),
      ['user', 2],
      ['users'],
      7,
      new Date(1),
    ];
    for (const [i, key] of keys.entries()) await PaxosKV.put(key, i);
    const found = async (prefix: unknown, count: number): Promise<number[]> => {
      const watching = PaxosKV.watch({ prefix });
      const values: number[] = [];
      while (values.length < count) {
        const event = await next(watching);
        assert.equal(event.kind, 'value');
        if (event.kind === 'value') values.push(event.value as number);
      }
      // The next event is for the key that is put now, which shows that no other key matched.
      const later = Array.isArray(prefix) ? [...(prefix as unknown[]), 'later'] : `${String(prefix)}later`;
      const key = prefix instanceof tuple(1).constructor ? tuple(...(prefix as unknown[]), 'later') : later;
      await PaxosKV.put(key, 'later');
      assert.deepEqual(await nextSummary(watching), [key, 'later']);
      await watching.return?.();
      return values.sort();
    };
    assert.deepEqual(await found('user/', 1), [0]);
    assert.deepEqual(await found('us', 3), [0, 1, 'later' as never]);
    assert.deepEqual(await found(tuple(atom('user')), 2), [2, 3]);
    assert.deepEqual(await found(['user'], 1), [4]);
  });
});

test('a prefix watch reports keys that are created and erased', async () => {
  await withCluster(async (cluster) => {
    const [, b] = await startThree(cluster);
    const watching = PaxosKV.watch({ prefix: 'job/' });
    const first = nextSummary(watching);
    await b.node.run(() => PaxosKV.put('other/1', 1));
    await b.node.run(() => PaxosKV.put('job/1', 1));
    assert.deepEqual(await first, ['job/1', 1]);
    await b.node.run(() => PaxosKV.put('job/2', 2, { until: PaxosKV.now() + 50 }));
    assert.deepEqual(await nextSummary(watching), ['job/2', 2]);
    assert.deepEqual(await nextSummary(watching), ['job/2', 'erased']);
    await watching.return?.();
  });
});

test('a watch reports a gap and continues after its acceptor or learner restarts', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    await kv.set('key', 1);
    const watching = PaxosKV.watch('key');
    assert.deepEqual(await nextSummary(watching), ['key', 1]);
    for (const [i, name] of ['PaxosKV.Acceptor', 'PaxosKV.Learner'].entries()) {
      await killAndWait(a, name);
      assert.equal(await nextSummary(watching), 'gap: restarted');
      await kv.set('key', i + 2);
      assert.deepEqual(await nextSummary(watching), ['key', i + 2]);
    }
    await watching.return?.();
  });
});

test('polling finds changes whose hints were lost, and reports the skipped changes as a gap', async () => {
  await withCluster(async (cluster) => {
    const [a, b] = await startThree(cluster);
    await kv.set('key', 1);
    const watching = PaxosKV.watch('key');
    assert.deepEqual(await nextSummary(watching), ['key', 1]);
    const shared = localBucket(a.node.scheduler, 'PaxosKV');
    assert.ok(shared);
    const { learner } = shared;
    Object.assign(shared, { learner: null }); // The acceptor on this node no longer notifies its learner.
    for (const value of [2, 3]) await b.node.run(() => kv.set('key', value));
    assert.equal(await nextSummary(watching), 'gap: missed');
    assert.deepEqual(await nextSummary(watching), ['key', 3]);
    Object.assign(shared, { learner });
    await watching.return?.();
  });
});

test('a gap in a prefix watch does not suppress a later gap for a key that had not changed', async () => {
  await withCluster(async (cluster) => {
    const [a, b] = await startThree(cluster);
    await kv.set('key', 1);
    const watching = PaxosKV.watch({ prefix: 'k' });
    assert.deepEqual(await nextSummary(watching), ['key', 1]);
    await killAndWait(a, 'PaxosKV.Learner');
    assert.equal(await nextSummary(watching), 'gap: restarted');
    await kv.set('kin', 1);
    assert.deepEqual(await nextSummary(watching), ['kin', 1]);
    Object.assign(localBucket(a.node.scheduler, 'PaxosKV') ?? assert.fail(), { learner: null });
    for (const value of [2, 3]) await b.node.run(() => kv.set('key', value));
    // The next event is a gap, or the value 2 if a poll ran between the two writes.
    assert.notDeepEqual(await nextSummary(watching), ['key', 3]);
    await watching.return?.();
  });
});

test('a slow reader gets a bounded number of buffered events, then a gap, and then the current value', async () => {
  await withCluster(async (cluster) => {
    await startThree(cluster);
    await kv.set('key', 0);
    const watching = PaxosKV.watch('key', { eventsMax: 5 });
    assert.deepEqual(await nextSummary(watching), ['key', 0]);
    for (let i = 1; i <= 40; i++) await kv.set('key', i);
    const values: unknown[] = [];
    for (;;) {
      const event = await next(watching);
      if (event.kind === 'gap') {
        assert.equal(event.reason, 'overflow');
        break;
      }
      if (event.kind === 'value') values.push(event.value);
    }
    assert.ok(values.length <= 15, `too many events were buffered: ${values.length}`);
    assert.deepEqual(
      values,
      values.map((_, i) => i + 1),
    );
    assert.deepEqual(await nextSummary(watching), ['key', 40]);
    await watching.return?.();
  });
});

test('a watch on a non-voting node reports the changes that the members learn', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    const surplus = await cluster.start(4, { peers: [cluster.name(1)] });
    await surplus.node.run(() => PaxosKV.waitForBucket('PaxosKV', { timeoutMs: 5000 }));
    const it = watchOn(surplus, 'key');
    const first = nextSummary(it);
    for (let i = 0; i < 5; i++) await a.node.run(() => kv.set('key', i));
    const seen = [await first];
    while (JSON.stringify(seen.at(-1)) !== '["key",4]') seen.push(await nextSummary(it));
    assert.ok(
      seen.every((one) => Array.isArray(one)),
      `unexpected gap: ${JSON.stringify(seen)}`,
    );
    await it.return?.();
  });
});

test('a watch ends on abort, break, return or the exit of its caller, and leaves no subscription', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    await kv.set('key', 1);
    const learner = localBucket(a.node.scheduler, 'PaxosKV')?.learner;
    const isOver = (): Promise<void> => eventually(() => learner?.isWatched === false);
    const controller = new AbortController();
    const watching = PaxosKV.watch('key', { signal: controller.signal });
    assert.deepEqual(await nextSummary(watching), ['key', 1]);
    const waiting = watching.next();
    controller.abort();
    assert.deepEqual(await waiting, { done: true, value: undefined });
    assert.deepEqual(await watching.next(), { done: true, value: undefined });
    await isOver();
    for await (const event of PaxosKV.watch('key')) if (event.kind === 'value') break;
    await isOver();
    const owned = new Promise<IteratorResult<WatchEvent, undefined>>((resolve) => {
      a.node.spawn(async () => {
        const mine = PaxosKV.watch('key');
        await mine.next();
        void mine.next().then(resolve);
      });
    });
    assert.equal((await owned).done, true);
    await isOver();
    const never = PaxosKV.watch('key', { signal: AbortSignal.abort() });
    assert.equal((await never.next()).done, true);
    assert.equal((await PaxosKV.watch('key').return?.())?.done, true);
  });
});

test('invalid arguments and a missing bucket make the first next() of a watch reject', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    const refused = (watching: Watching, code: string): Promise<void> =>
      assert.rejects(watching.next(), (error) => hasCode(error, code));
    await refused(PaxosKV.watch(Symbol('no')), 'invalid_value');
    await refused(PaxosKV.watch({ prefix: 7 }), 'invalid_value');
    await refused(PaxosKV.watch({ prefix: new Date() }), 'invalid_value');
    await refused(PaxosKV.watch('key', { eventsMax: 0 }), 'invalid_value');
    await refused(PaxosKV.watch('key', { timeoutMs: 1 } as object), 'invalid_value');
    await refused(PaxosKV.watch('key', { bucket: 'Other' }), 'no_bucket');
    await refused(PaxosKV.watch({ prefix: 'key' }, { bucket: 'Other' }), 'no_bucket');
    const watching = PaxosKV.watch({ key: { prefix: 'x' } });
    const first = nextSummary(watching);
    await PaxosKV.put({ prefix: 'x' }, 1);
    assert.deepEqual(await first, [{ prefix: 'x' }, 1]);
    const bucket = a.node.whereis('PaxosKV');
    assert.ok(isPid(bucket));
    await a.node.run((self) => self.exit(bucket, Exit.kill));
    const ended = async (): Promise<unknown> => {
      for (;;) if ((await watching.next()).done === true) return 'done';
    };
    assert.equal(await ended(), 'done');
  });
});

test('a watch works on the thread of its bucket and on another thread', async () => {
  const quorate = await startQuorate({
    name: `watch${process.pid}n1@127.0.0.1`,
    cookie: 'watch',
    clusterSize: 1,
    dataDir: null,
    bootstrap: 'new',
    logger: false,
  });
  try {
    await PaxosKV.waitForBucket();
    const pid: Pid = await quorate.node.run((self) =>
      Bucket.startLink({ bucket: 'Local' }, { self }).then((pid_) => (self.unlink(pid_), pid_)),
    );
    assert.ok(isPid(pid));
    await PaxosKV.waitForBucket('Local', { timeoutMs: 5000 });
    for (const bucket of ['PaxosKV', 'Local']) {
      const watching = PaxosKV.watch({ prefix: 'k' }, { bucket });
      const first = nextSummary(watching);
      const puts = Array.from({ length: 12 }, (_, i) => `k${i}`);
      for (const key of puts) await PaxosKV.put(key, 1, { bucket });
      const seen = [await first];
      while (seen.length < puts.length) seen.push(await nextSummary(watching));
      assert.deepEqual(seen.map((one) => (one as string[])[0]).sort(), puts.sort());
      await watching.return?.();
    }
  } finally {
    await quorate.stop();
  }
});

test('a whole float in a key stays a float in watch events and listings', () =>
  withCluster(async (cluster) => {
    const [one] = await startThree(cluster);
    const key = ['t', float(1)];
    await one.node.run(() => PaxosKV.put(key, 'float'));
    assert.deepEqual(await nextSummary(watchOn(one, key)), [key, 'float']);
    assert.deepEqual(await one.node.run(() => PaxosKV.keys()), [key]);
  }));

test('watch throws if it is given a callback', () => {
  assert.throws(() => PaxosKV.watch('key', String as never), { code: 'invalid_value', message: /for await/ });
});
