/** The dashboard server on a real cluster: its data, its access control and its actions. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:http';
import { connect } from 'node:net';
import { test } from 'node:test';
import { cron, leader, PaxosKV, Paxtor, withLock, type DashboardOptions, type Quorate } from '../../../../kv/index.ts';
import type {
  ClusterResponse,
  KeyResponse,
  ListedKey,
  Paged,
  ProcessesResponse,
  TreesResponse,
  CoordinationResponse,
} from '../../../../kv/tools/dashboard/api-types.ts';
import { Collector } from '../../../../kv/tools/dashboard/collector.ts';
import { keyId } from '../../../../kv/tools/dashboard/key-ids.ts';
import { EventLog } from '../../../../kv/tools/dashboard/event-log.ts';
import { REPORTER } from '../../../../kv/tools/dashboard/reporter.ts';
import { sizeOf } from '../../../../kv/tools/dashboard/size-of.ts';
import type { Pid, Self } from '../../../../runtime/index.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { tuple2 } from '../../../../runtime/term/tuple.ts';
import { GenServer, Next, Supervisor } from '../../../../supervisors/index.ts';
import { callServer } from '../../../../supervisors/server/call.ts';
import { retainedHeap } from '../../../kit/heap.ts';
import { eventually, LONG_LEASE, withCluster } from '../../kit/in-process-cluster.ts';
import { unlessSoak } from '../../../kit/soak.ts';

type KeysResponse = Paged<ListedKey>;
type Ask = <T>(path: string) => Promise<T>;

const reading =
  (url: string): Ask =>
  async <T>(path: string) =>
    (await (await fetch(`${url}data/${path}`)).json()) as T;

async function withDashboard(
  fn: (nodes: readonly Quorate[], ask: Ask, url: string) => Promise<void>,
  options: DashboardOptions = {},
): Promise<void> {
  await withCluster(async (cluster) => {
    const nodes = await cluster.startSettledWith(LONG_LEASE, 1, 2, 3);
    const { url } = await (nodes[0] as Quorate).observe(options);
    await fn(nodes, reading(url), url);
  });
}

const post = (url: string, action: object): Promise<Response> =>
  fetch(`${url}do`, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(action) });

test('the dashboard reports all nodes, and marks a node that is down', () =>
  withDashboard(async ([, , third], ask) => {
    const before = await ask<ClusterResponse>('cluster?from=n2@127.0.0.1');
    assert.deepEqual(
      before.nodes.map(({ node, failure }) => [node, failure]),
      [1, 2, 3].map((i) => [`n${i}@127.0.0.1`, null]),
    );
    assert.deepEqual([before.seenFrom, before.status?.hasQuorum, before.advice], ['n2@127.0.0.1', true, []]);
    for (const { node, report } of before.nodes) {
      assert.deepEqual(
        report?.peers.map((peer) => peer.node).toSorted(),
        before.nodes.map((one) => one.node).filter((one) => one !== node),
      );
      assert.ok((report?.threads[0]?.processes ?? 0) > 5);
    }
    await third?.node.stop();
    let after = before;
    await eventually(async () => (after = await ask<ClusterResponse>('cluster')).advice.length > 0);
    assert.deepEqual(after.nodes.at(-1)?.failure, 'disconnected');
    assert.equal(after.advice[0]?.code, 'members_missing');
    const events = after.nodes[0]?.report?.events ?? [];
    assert.ok(events.some(({ kind, subject }) => kind === 'down' && subject === 'n3@127.0.0.1'));
  }));

test('long keys are listed in a few bytes each', () =>
  withDashboard(async ([first], ask, url) => {
    for (const end of 'ab') await first?.node.run(() => PaxosKV.put('x'.repeat(100_000) + end, 1));
    const { shown } = await ask<KeysResponse>('keys');
    assert.ok(JSON.stringify(shown).length < 1000);
    assert.equal(new Set(shown.map(({ id }) => id)).size, 2);
    assert.match(await (await fetch(`${url}data/key?id=${shown[0]?.id}`)).text(), /more than 4096 bytes/);
  }));

test(
  'the dashboard lists keys with their lifetimes and replicas, locks, elections and schedules',
  { skip: unlessSoak },
  () =>
    withDashboard(async ([first], ask) => {
      const { node } = first as Quorate;
      await node.run(() => PaxosKV.put(['basket', 7], { apples: 2 }, { node: 'n1@127.0.0.1' }));
      for (let i = 0; i < 210; i++) await node.run(() => PaxosKV.put(`other ${i}`, i));
      const found = await ask<KeysResponse>('keys?find=BASKET');
      assert.deepEqual([found.next, found.shown.map(({ name }) => name)], [null, ['["basket", 7]']]);
      const pages = [await ask<KeysResponse>('keys')];
      for (let next; (next = pages.at(-1)?.next);) pages.push(await ask<KeysResponse>(`keys?cursor=${next}`));
      assert.deepEqual(
        pages.map(({ shown }) => shown.length),
        [100, 100, 11],
      );
      const key = await ask<KeyResponse>(`key?id=${found.shown[0]?.id}`);
      assert.deepEqual(
        [key.value?.fullText, key.until],
        ['{\n  apples: 2\n}', [{ kind: 'node', what: 'n1@127.0.0.1' }]],
      );
      assert.ok(
        key.members.length === 3 && key.members.every(({ state }) => state === 'committed' || state === 'accepted'),
      );

      let release: () => void = () => undefined;
      const held = node.run(() => withLock('invoices', () => new Promise<void>((resolve) => (release = resolve))));
      const next = node.run(() => withLock('invoices', () => undefined));
      for (const one of [held, next]) one.catch(() => undefined);
      node.spawn(async (self) => {
        await leader.campaign('dispatcher', { url: 'http://a' });
        await self.receive();
      });
      await node.run(() => void cron('report', '0 6 * * *', () => undefined));
      let work: CoordinationResponse | null = null;
      await eventually(async () => {
        work = await ask<CoordinationResponse>('work');
        return work.waiting === 1 && work.schedules.total === 1 && work.leaders.shown[0]?.value != null;
      });
      const { locks, leaders, schedules } = work as unknown as CoordinationResponse;
      assert.deepEqual(
        [locks.shown[0]?.name, locks.shown[0]?.holders[0]?.node, locks.shown[0]?.waiting],
        ['invoices', 'n1@127.0.0.1', 1],
      );
      assert.ok(Number.isSafeInteger(locks.shown[0]?.holders[0]?.token));
      assert.deepEqual(
        [locks.total, leaders.shown[0]?.name, leaders.shown[0]?.value],
        [1, 'dispatcher', '{ url: "http://a" }'],
      );
      assert.deepEqual([schedules.shown[0]?.name, schedules.shown[0]?.when], ['report', '0 6 * * *']);
      release();
      await Promise.all([held, next]);
    }),
);

class Mailer extends GenServer<string, never, string> {
  override init = () => Next.ok('an idle mailer');
  override handleCast(): never {
    throw new Error('refused by the host');
  }
}

test('the dashboard shows supervision trees, crashes, processes by memory and the state of a process', () =>
  withDashboard(async ([, second], ask) => {
    const { node } = second as Quorate;
    const children = [{ ...Mailer.childSpec(), id: 'mailer' }];
    const tree = await node.run(async (self) => {
      const pid = await Supervisor.startLink({ children }, { self, name: 'orders' });
      self.unlink(pid);
      return pid;
    });
    const mailer = async (): Promise<string | undefined> => {
      const { nodes } = await ask<TreesResponse>('trees');
      const found = nodes.find((one) => one.node === 'n2@127.0.0.1')?.trees?.find(({ name }) => name === 'orders');
      assert.deepEqual(
        [found?.kind, found?.children[0]?.child, found?.children[0]?.runs],
        ['supervisor', 'mailer', 'Mailer'],
      );
      return found?.children[0]?.id ?? undefined;
    };
    const before = await mailer();
    const [child] = await node.run((self) => Supervisor.whichChildren(tree, { self }));
    await node.run((self) => GenServer.cast(child?.pid as Pid, 'send', { self }));
    await eventually(async () => (await mailer()) !== before);
    const { nodes } = await ask<ClusterResponse>('cluster');
    const events = nodes[1]?.report?.events ?? [];
    const crash = events.find(({ kind }) => kind === 'crash');
    assert.deepEqual([crash?.subject, crash?.text], ['Mailer', 'refused by the host']);
    assert.match(crash?.stack[0] ?? '', /handleCast/);
    assert.ok(events.some(({ kind, child: id }) => kind === 'child' && id === 'mailer'));
    const found = await ask<ProcessesResponse>('processes?by=memory&find=mailer');
    assert.deepEqual([found.total, found.shown[0]?.node], [1, 'n2@127.0.0.1']);
    const one = await ask<{ state: string } | null>(`process?node=n2@127.0.0.1&id=${found.shown[0]?.id}`);
    assert.equal(one?.state, '"an idle mailer"');
    assert.equal(await ask(`process?node=n2@127.0.0.1&id=${before}`), null);
    assert.equal(await ask('process?node=n9@127.0.0.1&id=0.1.2'), null);
  }));

test('the dashboard stops processes, releases locks and runs schedules only if actions are enabled', async () => {
  await withDashboard(async (_nodes, _ask, url) => {
    assert.equal((await post(url, { kind: 'run', id: keyId('job') })).status, 403);
  });
  await withDashboard(
    async ([first], ask, url) => {
      const { node } = first as Quorate;
      const act = async (action: object): Promise<unknown> =>
        ((await (await post(url, action)).json()) as { ok: boolean }).ok;
      let runs = 0;
      await node.run(() => void cron('job', '0 6 1 1 *', () => void (runs += 1)));
      await eventually(async () => (await act({ kind: 'run', id: keyId('job') })) === true && runs > 0);
      assert.equal(await act({ kind: 'run', id: keyId('no such job') }), false);
      const lost = node.run(() => withLock('stuck', () => new Promise(() => undefined)));
      lost.catch(() => undefined);
      const stuck = async () => (await ask<CoordinationResponse>('work')).locks.shown[0];
      await eventually(async () => (await stuck()) !== undefined);
      const [id, token] = [keyId('stuck'), (await stuck())?.holders[0]?.token ?? 0];
      assert.equal(await act({ kind: 'release', id, tokens: [token - 1] }), false);
      assert.equal((await stuck())?.holders[0]?.token, token);
      assert.equal(await act({ kind: 'release', id, tokens: [token] }), true);
      await assert.rejects(lost, { code: 'lock_lost' });
      const idle = node.spawn((self) => self.receive(), { name: 'idle' });
      const { shown } = await ask<ProcessesResponse>('processes?find=idle');
      assert.equal(await act({ kind: 'stop', node: 'n1@127.0.0.1', id: shown[0]?.id }), true);
      await eventually(() => !node.isAlive(idle));
      const anchors = (await ask<ProcessesResponse>('processes?find=Quorate.Anchor')).shown;
      const stopped = await Promise.all(anchors.map((one) => act({ kind: 'stop', node: one.node, id: one.id })));
      assert.deepEqual(stopped, [false, false, false]);
      assert.equal((await post(url, { kind: 'format the disk' })).status, 400);
      const body = Buffer.from(JSON.stringify({ kind: 'stop', node: 'Köln', id: '0.1.2' }), 'latin1');
      const latin1 = await fetch(`${url}do`, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
      assert.deepEqual([latin1.status, (await latin1.text()).includes('UTF-8')], [400, true]);
    },
    { actions: true },
  );
});

/** Returns the HTTP status of a request with the given `Host` header. */
const statusAs = (url: string, host: string): Promise<number | undefined> =>
  new Promise((resolve, reject) => {
    request(url, { headers: { host } }, (response) => (response.resume(), resolve(response.statusCode)))
      .on('error', reject)
      .end();
  });

test('the page has a content security policy, and requests for data without the token are refused', () =>
  withDashboard(async (_nodes, _ask, url) => {
    const page = await fetch(url);
    assert.match(await page.text(), /<script type="module" src="page\.js">/);
    assert.match(
      page.headers.get('content-security-policy') ?? '',
      /^default-src 'none'; script-src 'self'; style-src 'self'/,
    );
    for (const name of ['page.js', 'page.css', 'licenses.text'])
      assert.equal((await fetch(url + name)).status, 200, name);
    const { origin } = new URL(url);
    for (const path of ['/data/cluster', '/data/is-token'])
      assert.equal((await fetch(origin + path)).status, 403, path);
    assert.equal(await statusAs(url, 'evil.example'), 421);
    assert.equal(await statusAs(url, 'localhost'), 200);
    assert.equal((await fetch(`${url}data/nothing`)).status, 404);
  }));

test('the dashboard stops with its signal, with stop() and with its node, and reports a port in use', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { clusterSize: 1 });
    const ending = new AbortController();
    const first = await quorate.observe({ signal: ending.signal });
    const { port } = new URL(first.url);
    await assert.rejects(quorate.observe({ port: Number(port) }), {
      code: 'port_in_use',
      details: { host: '127.0.0.1', port: Number(port) },
    });
    await assert.rejects(quorate.observe({ token: 'short' }), { code: 'badarg', message: /token must/ });
    await assert.rejects(quorate.observe({ prot: 1 } as DashboardOptions), { code: 'badarg', message: /prot/ });
    const isStopped = async (url: string): Promise<boolean> =>
      fetch(url).then(
        () => false,
        () => true,
      );
    ending.abort();
    await eventually(() => isStopped(first.url));
    await assert.rejects(quorate.observe({ signal: ending.signal }), { code: 'aborted' });
    const again = await quorate.observe({ port: Number(port), token: false });
    assert.equal(again.url, `http://127.0.0.1:${port}/`);
    await again.stop();
    assert.ok(await isStopped(again.url));
    const last = await quorate.observe();
    await quorate.stop();
    assert.ok(await isStopped(last.url));
  }));

test('the reporter answers valid queries from other nodes and refuses anything else', () =>
  withCluster(async (cluster) => {
    await cluster.start(1, { clusterSize: 1 });
    const stranger = await cluster.stranger('s@127.0.0.1');
    const ask = (question: unknown): Promise<unknown> =>
      stranger.run((self) => callServer(self, tuple2(REPORTER, nameAtom(cluster.name(1))), question));
    assert.equal(((await ask({ kind: 'report' })) as { value: { node: string } }).value.node, cluster.name(1));
    const long = { kind: 'processes', by: 'memory', find: 'x'.repeat(10_000) };
    for (const question of [{ kind: 'stop' }, { kind: 'process' }, long, 5])
      assert.equal(String(await ask(question)), String(tuple2(nameAtom('error'), nameAtom('badarg'))));
    await stranger.stop();
  }));

test('idle connections do not block the page, and unknown paths are client errors', () =>
  withDashboard(async (_nodes, _ask, url) => {
    const strangers = Array.from({ length: 120 }, () => connect(Number(new URL(url).port), '127.0.0.1'));
    try {
      await Promise.all(
        strangers.map((socket) =>
          once(
            socket.on('error', () => undefined),
            'connect',
          ),
        ),
      );
      const statusOf = async (path: string): Promise<number> => (await fetch(url + path)).status;
      assert.deepEqual(
        await Promise.all(['', 'constructor', '__proto__', 'data/key'].map(statusOf)),
        [200, 404, 404, 400],
      );
    } finally {
      for (const socket of strangers) socket.destroy();
    }
  }));

test('the dashboard moves a singleton to another node', () =>
  withDashboard(
    async (nodes, ask, url) => {
      await Promise.all(nodes.map(({ node }) => node.run(() => Paxtor.whereis(Paxtor.name('mailer', Mailer)))));
      const shown = async () => (await ask<CoordinationResponse>('work')).singletons.shown[0];
      const before = await shown();
      const action = { kind: 'move', id: before?.id, token: before?.holders[0]?.token };
      const move = async () => ((await (await post(url, action)).json()) as { ok: boolean }).ok;
      assert.deepEqual([await move(), await move()], [true, false]);
      await eventually(async () => ![undefined, before?.holders[0]?.node].includes((await shown())?.holders[0]?.node));
    },
    { actions: true },
  ));

test('data is collected only when a browser requests it', { skip: unlessSoak }, (t) => {
  const { mock } = t.mock.method(Collector.prototype, 'poll');
  return withDashboard(async ([first], ask) => {
    const ticks: unknown[] = [];
    await first?.node.run(() => void cron('meanwhile', 500, ({ tick }) => ticks.push(tick)));
    assert.equal(mock.callCount(), 0);
    await ask('cluster');
    await eventually(() => ticks.length >= 5);
    assert.equal(mock.callCount(), 1);
  });
});

test('untrusted strings are truncated and escaped, and the truncated part is not retained', () =>
  withDashboard(async ([first], ask) => {
    assert.ok(first);
    const eventLog = new EventLog(first.node, Date.now);
    const before = retainedHeap();
    for (let i = 0; i < 10; i++)
      eventLog.add({ kind: 'crash', subject: 'worker', text: JSON.stringify(String(i).repeat(1e6)) });
    assert.ok(retainedHeap() - before < 3e6);
    assert.equal(eventLog.events.length, 10);
    await first.node.run(() => void cron(`x\u202ekcots`, '@daily', () => 0));
    await eventually(
      async () => (await ask<CoordinationResponse>('work')).schedules.shown[0]?.name === 'x\\u202ekcots',
    );
    const start = (self: Self): Pid => self.spawnLink((child) => child.receive());
    await first.node.run(async (self) =>
      self.unlink(await Supervisor.startLink({ children: [{ id: 'y'.repeat(1e6), start }] }, { self })),
    );
    await eventually(async () => JSON.stringify(await ask('trees')).includes(`"${'y'.repeat(200)}…"`));
  }));

test('a dashboard whose signal is aborted during its start does not keep running', () =>
  withDashboard(async ([first]) => {
    const wanted = new AbortController();
    const opening = first?.observe({ signal: wanted.signal });
    queueMicrotask(() => wanted.abort());
    await assert.rejects(async () => opening, { code: 'aborted' });
  }));

test('measuring a state runs none of its code', () => {
  const own = { keys: assert.fail, [Symbol.iterator]: assert.fail };
  for (const state of [[1], new Set([1]), new Map([[1, 1]])])
    assert.equal(sizeOf(state), sizeOf(Object.assign(state, own)));
});
