/** The Web Locks API. The same tests run on `locks` and, where Node.js has it, on `navigator.locks`. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { locks, Paxtor, type Quorate, type WebLock } from '../../../../kv/index.ts';
import { boundTo, startCaller } from '../../kit/bind-to-node.ts';
import { until } from '../../../kit/wait.ts';
import { InProcessCluster } from '../../kit/in-process-cluster.ts';

type Locks = typeof locks;

const cluster = new InProcessCluster();
let nodes: readonly Quorate[] = [];
/** Two clients of each implementation: two nodes of the cluster, or the manager of Node.js twice. */
const managers: Record<string, readonly [Locks, Locks]> = {};
const own = (globalThis as { readonly navigator?: { readonly locks?: Locks } }).navigator?.locks;

before(async () => {
  nodes = await cluster.startSettled(1, 2, 3);
  const callers = await Promise.all(nodes.map(({ node }) => startCaller(node)));
  const [first, second] = callers.map((self) => boundTo(self, locks)) as [Locks, Locks];
  managers['the cluster'] = [first, second];
  if (own !== undefined) managers['Node'] = [own, own];
});
after(() => cluster.end());

function testBoth(name: string, fn: (here: Locks, there: Locks) => Promise<void>): void {
  for (const of of own === undefined ? ['the cluster'] : ['the cluster', 'Node'])
    test(`${of}: ${name}`, () => fn(...(managers[of] as [Locks, Locks])));
}

/** Holds a lock until `free` is called. The request resolves to the argument of `free`. */
async function keep(
  manager: Locks,
  name: string,
  mode: 'exclusive' | 'shared' = 'exclusive',
): Promise<{ readonly free: (result: unknown) => void; readonly over: Promise<unknown> }> {
  let free: (result: unknown) => void = () => undefined;
  const kept = new Promise<unknown>((resolve) => (free = resolve));
  let over: Promise<unknown> = kept;
  await new Promise<void>((resolve) => {
    over = manager.request(name, { mode }, () => {
      resolve();
      return kept;
    });
  });
  return { free, over };
}

async function pendingOf(manager: Locks, name: string): Promise<number> {
  const { pending } = await manager.query();
  return pending.filter((one) => one.name === name).length;
}

function rejects(name: string, promise: Promise<unknown>): Promise<void> {
  return assert.rejects(promise, (error) => error instanceof DOMException && error.name === name);
}

testBoth('the callback gets the lock, and the request settles as the callback does', async (here) => {
  const shown = async (lock: WebLock | null): Promise<unknown> => [lock?.name, lock?.mode];
  assert.deepEqual(await here.request('result', shown), ['result', 'exclusive']);
  assert.deepEqual(await here.request('result', { mode: 'shared' }, shown), ['result', 'shared']);
  assert.equal(await here.request('', (lock) => lock?.name), '');
  assert.equal(await here.request('\uD800', (lock) => lock?.name), '\uD800');
  assert.equal(await here.request(7 as never, (lock) => lock?.name), '7');
  const broken = new RangeError('broken');
  await assert.rejects(
    here.request('broken', () => Promise.reject(broken)),
    broken,
  );
  assert.equal(await here.request('broken', { ifAvailable: true }, (lock) => lock !== null), true);
  await assert.rejects(
    here.request('thrown', () => {
      throw broken;
    }),
    broken,
  );
});

testBoth(
  'exclusive requests run one at a time in FIFO order, and shared requests run together',
  async (here, there) => {
    const reader = await keep(here, 'order', 'shared');
    assert.equal(await there.request('order', { mode: 'shared' }, () => 'together'), 'together');
    const order: string[] = [];
    const writer = there.request('order', () => void order.push('writer'));
    await until(async () => (await pendingOf(here, 'order')) === 1);
    const late = here.request('order', { mode: 'shared' }, () => void order.push('late reader'));
    await until(async () => (await pendingOf(here, 'order')) === 2);
    assert.deepEqual(order, []);
    reader.free('read');
    assert.equal(await reader.over, 'read');
    await Promise.all([writer, late]);
    assert.deepEqual(order, ['writer', 'late reader']);
  },
);

testBoth('ifAvailable: the callback gets null if the lock is held', async (here, there) => {
  const kept = await keep(here, 'available');
  assert.equal(await there.request('available', { ifAvailable: true }, (lock) => lock), null);
  kept.free(0);
  await kept.over;
  assert.equal(await there.request('available', { ifAvailable: true }, (lock) => lock?.name), 'available');
});

testBoth('steal: the former holder rejects, and its callback continues', async (here, there) => {
  const kept = await keep(here, 'stolen');
  const waiting = here.request('stolen', () => 'after the thief');
  await until(async () => (await pendingOf(there, 'stolen')) === 1);
  const robbed = rejects('AbortError', kept.over);
  assert.equal(await there.request('stolen', { steal: true }, () => 'mine'), 'mine');
  await robbed;
  assert.equal(await waiting, 'after the thief');
  kept.free('ignored');
  await kept.over.catch(() => undefined);
});

testBoth('signal: ends the wait with its reason, and has no effect once the callback runs', async (here, there) => {
  const kept = await keep(here, 'signal');
  const controller = new AbortController();
  let hasRun = false;
  const waiting = there.request('signal', { signal: controller.signal }, () => {
    hasRun = true;
  });
  await until(async () => (await pendingOf(here, 'signal')) === 1);
  const reason = new RangeError('too long');
  controller.abort(reason);
  await assert.rejects(waiting, reason);
  kept.free(0);
  await kept.over;
  const late = new AbortController();
  const run = async (): Promise<string> => {
    late.abort();
    await delay(1);
    return 'done';
  };
  assert.equal(await here.request('signal', { signal: late.signal }, run), 'done');
  assert.equal(hasRun, false);
  await rejects('AbortError', here.request('signal', { signal: AbortSignal.abort() }, run));
  await assert.rejects(here.request('signal', { signal: AbortSignal.abort('text') }, run), (error) => error === 'text');
});

testBoth('an invalid request rejects, and its callback does not run', async (here) => {
  let runs = 0;
  const run = (): void => void (runs += 1);
  const { signal } = new AbortController();
  for (const options of [
    { steal: true, ifAvailable: true },
    { steal: true, mode: 'shared' },
    { steal: true, signal },
    { ifAvailable: true, signal },
  ] as const)
    await rejects('NotSupportedError', here.request('refused', options, run));
  await rejects('NotSupportedError', here.request('-refused', run));
  const wrong = here.request.bind(here) as (...args: unknown[]) => Promise<unknown>;
  for (const args of [
    [],
    ['refused'],
    ['refused', {}],
    ['refused', {}, null],
    ['refused', 7, run],
    ['refused', { mode: 'both' }, run],
    ['refused', { mode: null }, run],
    ['refused', { signal: {} }, run],
    ['refused', { signal: null }, run],
    [Symbol('refused'), run],
  ])
    await assert.rejects(wrong(...args), TypeError);
  assert.equal(runs, 0);
  await wrong('allowed', null, run);
  await wrong('allowed', undefined, run);
  await wrong('allowed', { mode: undefined, signal: undefined }, run);
  assert.equal(runs, 3);
});

testBoth('query lists held and pending requests with their modes and clients', async (here, there) => {
  const kept = await keep(here, 'query', 'shared');
  const waiting = there.request('query', () => undefined);
  await until(async () => (await pendingOf(there, 'query')) === 1);
  const { held, pending } = await there.query();
  const shown = (infos: typeof held): unknown =>
    infos.filter(({ name }) => name === 'query').map(({ mode, clientId }) => [mode, typeof clientId]);
  assert.deepEqual(shown(held), [['shared', 'string']]);
  assert.deepEqual(shown(pending), [['exclusive', 'string']]);
  kept.free(0);
  await Promise.all([kept.over, waiting]);
  await until(async () => (await here.query()).held.every(({ name }) => name !== 'query'));
});

test('a Web Lock name is the same lock as the equal key, and the client id names the node and thread', async () => {
  const [here, there] = managers['the cluster'] as [Locks, Locks];
  await (nodes[2] as Quorate).node.run(async () => {
    await using _hold = await Paxtor.lock('same');
    assert.equal(await here.request('same', { ifAvailable: true }, (lock) => lock), null);
  });
  const kept = await keep(there, 'same');
  const { held } = await here.query();
  assert.deepEqual(held, [{ name: 'same', mode: 'exclusive', clientId: `${cluster.name(2)}/0` }]);
  kept.free(0);
  await kept.over;
  // Node.js 24 keeps a lock whose callback throws synchronously, so only the cluster is tested here.
  await assert.rejects(
    here.request('same', () => {
      throw new RangeError('at once');
    }),
    RangeError,
  );
  assert.deepEqual(await there.query(), { held: [], pending: [] });
});

test('on a node without the store, a request rejects with an InvalidStateError', async () => {
  const stranger = await cluster.stranger('n9@127.0.0.1');
  const bound = boundTo(await startCaller(stranger), locks);
  await rejects(
    'InvalidStateError',
    bound.request('a', () => 1),
  );
  await rejects('InvalidStateError', bound.query());
  await stranger.stop();
});
