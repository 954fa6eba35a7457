/** Health probes and Prometheus metrics of a node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { type ClusterStatus, type MemberStatus } from '../../../kv/membership/status.ts';
import { PaxosKV, startQuorate, type Quorate } from '../../../kv/index.ts';
import { metricsText } from '../../../kv/node/metric-families.ts';
import { servingUntil, STARTING } from '../../../kv/node/health.ts';
import { serveHealth } from '../../../kv/node/health-server.ts';
import { Exit, type Pid } from '../../../runtime/index.ts';
import { resume, suspend } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { assertResult } from '../../kit/results.ts';
import { settled, withCluster } from '../kit/in-process-cluster.ts';
import { hasReason, reasonCodes } from '../../kit/log.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';
import { unlessSoak } from '../../kit/soak.ts';

test('a node without a quorum is live but not ready, and stays started once it has had a quorum', () =>
  withCluster(async (cluster) => {
    const first = await cluster.start(1);
    assert.deepEqual(
      { ...first.health(), waits: first.health().waits.length > 0 },
      { live: true, started: false, ready: false, waits: true },
    );
    const others = [await cluster.start(2), await cluster.start(3)];
    await until(() => [first, ...others].every((node) => node.health().ready));
    for (const other of others) await cluster.crash(other);
    await until(() => !first.health().ready);
    const { live, started } = first.health();
    assert.deepEqual({ live, started }, { live: true, started: true });
  }));

test('a node is not ready while the proposer of one of its buckets restarts', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { clusterSize: 1 });
    await quorate.ready();
    const pidOf = (name: string): Pid => quorate.node.whereis(name) ?? assert.fail(name);
    await quorate.node.run(async (self) => {
      await suspend(pidOf('PaxosKV'));
      self.exit(pidOf('PaxosKV.Proposer'), Exit.kill);
      await until(() => !quorate.health().ready);
      assert.deepEqual(reasonCodes(quorate), ['bucket_restarting']);
      await resume(pidOf('PaxosKV'));
    });
    await until(() => quorate.health().ready);
  }));

test('a node that will fill a vacancy among the voters is not ready before it votes', () =>
  withCluster(async (cluster) => {
    const others = await cluster.startSettled(1, 2);
    const third = await cluster.start(3);
    const whenStarted = new Set<boolean>();
    const record = (): unknown =>
      third.health().started && whenStarted.add(third.status?.members.includes(cluster.name(3)) === true);
    third.on('status', record);
    record();
    await settled(third, ...others);
    await until(() => third.health().ready);
    assert.deepEqual([...whenStarted], [true]);
  }));

test('a new node that is expected to replace a missing member is not ready', () =>
  withCluster(async (cluster) => {
    const [third] = await cluster.startSettled(3, 1, 2);
    await cluster.crash(third as Quorate);
    const spare = await cluster.start(4);
    await until(() => spare.status?.hasQuorum === true);
    await assert.rejects(spare.ready({ timeoutMs: 500 }), { code: 'timeout', message: /replace/ });
    assert.equal(spare.health().ready, false);
    await cluster.start(3);
    await until(() => spare.health().ready);
  }));

test('the other nodes stay ready while a member restarts', () =>
  withCluster(async (cluster) => {
    const [third, ...others] = (await cluster.startSettled(3, 1, 2)) as [Quorate, ...Quorate[]];
    await until(() => others.every((node) => node.health().ready));
    const seen = new Set<boolean>();
    for (const node of others) node.on('status', () => seen.add(node.health().ready));
    await cluster.crash(third);
    await settled(await cluster.start(3), ...others);
    assert.deepEqual([...seen], [true]);
  }));

test('a node without enough voters stays ready for three seconds, but only during a state transfer', () =>
  withCluster(async (cluster) => {
    const [first] = await cluster.startSettled(1, 2, 3);
    const status = first?.status as ClusterStatus;
    const untilMs = (state: MemberStatus['state'], formerMs: number, nowMs: number): number => {
      const buckets = status.buckets.map((one) => ({ ...one, hasQuorum: state === 'voting' }));
      const members = status.members.map((name) => ({ name, state }));
      const configuration = status.configuration && { ...status.configuration, members };
      return servingUntil({ ...status, buckets, configuration }, [{ bucket: 'PaxosKV' }], formerMs, nowMs);
    };
    assert.equal(untilMs('catching_up', Infinity, 0), 3000);
    assert.equal(untilMs('catching_up', 3000, 2000), 3000, 'a new status must not extend the deadline');
    assert.equal(untilMs('missing', Infinity, 0), -Infinity);
    assert.equal(untilMs('catching_up', -Infinity, 0), -Infinity, 'a node that was not ready must stay so');
    assert.equal(untilMs('voting', -Infinity, 0), Infinity);
  }));

test('all nodes report a member whose disk is full, until it has recovered', () =>
  withCluster(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    const disk = cluster.disk('/n1/buckets');
    disk.freeBytes = 0;
    assertResult(await paxosKvOf(nodes[1] as Quorate).put('k', 'v'), { ok: true, value: 'v' });
    await until(() =>
      nodes.every((node) => hasReason(node, 'disk_failed', { peer: cluster.name(1), detail: /no space left/ })),
    );
    assert.ok(nodes.every((node) => node.health().ready));
    disk.freeBytes = Infinity;
    await settled(...nodes);
  }));

test('metrics report the round-trip time to each connected node and the event loop delay', () =>
  withCluster(async (cluster) => {
    const [first] = (await cluster.startSettled(1, 2)) as [Quorate, Quorate];
    let before = await first.metrics();
    // Members exchange messages periodically, so the queue is not always empty.
    await until(async () => (before = await first.metrics()).peers[0]?.queuedBytes === 0);
    assert.deepEqual(
      before.peers.map(({ node, queuedBytes }) => [node, queuedBytes]),
      [[cluster.name(2), 0]],
    );
    assert.ok((before.peers[0]?.roundTripMs ?? Infinity) < 1000);
    const busyUntil = performance.now() + 200;
    await new Promise((resolve) => setTimeout(resolve, 50));
    while (performance.now() < busyUntil);
    await new Promise((resolve) => setTimeout(resolve, 50));
    assert.ok(((await first.metrics()).threads[0]?.loopDelayMs ?? 0) > 50);
    const peers = before.peers.map((peer) => ({ ...peer, node: 'a\t"\\' }));
    assert.ok(
      metricsText({ ...before, peers }).includes(String.raw`{node="a\\u0009\"\\"}`),
      'labels must use only the escapes of the Prometheus format',
    );
    assert.match(await first.metricsText(), /^quorate_peer_round_trip_seconds\{node="n2@127\.0\.0\.1"\} 0\.\d+$/m);
  }));

async function withHealthServer(
  fn: (quorate: Quorate, ask: (path: string) => Promise<Response>) => Promise<void>,
): Promise<void> {
  const port = await freePort();
  const quorate = await startQuorate({
    name: 'n1@127.0.0.1',
    cookie: 'secret',
    clusterSize: 1,
    dataDir: null,
    bootstrap: 'new',
    threads: 0,
    epmd: { port: await freePort() },
    logger: false,
    health: { port, host: '127.0.0.1' },
  });
  try {
    await fn(quorate, (path) => fetch(`http://127.0.0.1:${port}${path}`));
  } finally {
    await quorate.stop();
  }
}

test('the health server limits idle connections and closes them after a few seconds', { skip: unlessSoak }, () =>
  withHealthServer(async (_quorate, ask) => {
    const { port } = new URL((await ask('/live')).url);
    const silent = Array.from({ length: 300 }, () =>
      connect(Number(port), '127.0.0.1')
        .on('error', () => undefined)
        .resume(),
    );
    await until(() => silent.filter((socket) => socket.closed).length >= 200);
    assert.equal((await ask('/live')).status, 200);
    await until(() => silent.every((socket) => socket.closed));
  }),
);

/** Sends `request`, and resolves to everything that was received before the connection closed. */
function exchange(port: number, request: string): Promise<string> {
  return new Promise((resolve) => {
    let text = '';
    const socket = connect(port, '127.0.0.1').on('error', () => undefined);
    socket.on('close', () => resolve(text)).on('data', (data) => (text += data.toString()));
    socket.write(request);
  });
}

test('the health server shares one measurement among scrapes, allows keep-alive, and drops floods unparsed', async (t) => {
  const port = await freePort();
  let [parsed, measurements] = [0, 0];
  const count = (): number => (parsed += 1);
  subscribe('http.server.request.start', count);
  t.after(() => unsubscribe('http.server.request.start', count));
  const measure = async (): Promise<string> => {
    measurements += 1;
    await until(() => parsed >= 6);
    return 'measured';
  };
  const server = await serveHealth({ port, host: '127.0.0.1' }, { health: () => STARTING, metricsText: measure });
  t.after(() => server.close());
  const head = 'GET /metrics HTTP/1.1\r\nHost: x\r\n';
  const twice = `${head}\r\n${head}Connection: close\r\n\r\n`;
  for (const text of await Promise.all([1, 2, 3].map(() => exchange(port, twice))))
    assert.deepEqual(text.match(/measured/g), ['measured', 'measured']);
  assert.equal(measurements, 1);
  await exchange(port, 'GET / HTTP/1.1\r\n\r\n'.repeat(3000));
  await exchange(port, `POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n${'1\r\nx\r\n'.repeat(3000)}`);
  assert.equal(parsed, 6);
  assert.equal(await exchange(port, `${head}\r\n`.repeat(11)), '');
  // Whitespace does not count toward the header size limit of Node.js.
  assert.equal(await exchange(port, `GET /live HTTP/1.0\r\nA:${' '.repeat(200_000)}b\r\n\r\n`), '');
  for (let i = 0; i < 100; i++) await (await fetch(`http://127.0.0.1:${port}/live`)).text();
});

test('probes and scrapes are answered over HTTP', () =>
  withHealthServer(async (quorate, ask) => {
    await quorate.ready();
    await until(async () => (await ask('/ready')).status === 200);
    for (const probe of ['live', 'started']) assert.equal((await ask(`/${probe}`)).status, 200);
    assert.equal((await ask('/other')).status, 404);
    for (let i = 0; i < 5; i++) await paxosKvOf(quorate).put(`key ${i}`, i);
    await quorate.node.run(async (self) => PaxosKV.put('of a process', String(self.pid)));
    const text = await (await ask('/metrics')).text();
    assert.match(text, /^quorate_quorum 1$/m);
    assert.match(text, /^quorate_members\{state="voting"\} 1$/m);
    const count = /^quorate_operation_seconds_count\{bucket="PaxosKV",kind="put",outcome="ok"\} (\d+)$/m;
    assert.equal(Number(count.exec(text)?.[1]), 6);
    assert.match(text, /^quorate_keys\{bucket="Paxtor"\} \d+$/m);
    // Every line is a sample of a declared metric family, and the histogram buckets are cumulative.
    const families = new Set(Array.from(text.matchAll(/^# TYPE (\w+)/gm), (match) => match[1]));
    for (const line of text
      .trimEnd()
      .split('\n')
      .filter((one) => !one.startsWith('#'))) {
      const [, name = ''] = /^(\w+)(?:\{(?:\w+="[^"]*",?)+\})? \d+(?:\.\d+)?(?:e-?\d+)?$/.exec(line) ?? [];
      assert.ok(families.has(name.replace(/_(?:bucket|sum|count)$/, '')) || families.has(name), line);
    }
    const bucketCounts = Array.from(text.matchAll(/_bucket\{.*kind="put",outcome="ok",le=.*\} (\d+)$/gm), (m) =>
      Number(m[1]),
    );
    assert.deepEqual(
      bucketCounts,
      bucketCounts.toSorted((a, b) => a - b),
    );
    assert.equal(bucketCounts.at(-1), 6);
  }));

test('a start fails with an error that names the health port if the port is in use', () =>
  withHealthServer(async (quorate) => {
    const { port } = quorate.node;
    const options = { name: 'n2@127.0.0.1', cookie: 'secret', health: { port, host: '127.0.0.1' } };
    await assert.rejects(startQuorate(options), { code: 'port_in_use', details: options.health });
  }));

test('the health server waits for a port that the previous OS process still holds', async () => {
  const listen = { port: await freePort(), host: '127.0.0.1' };
  const former = createServer().listen(listen);
  await once(former, 'listening');
  const served = serveHealth(listen, { health: () => STARTING, metricsText: () => Promise.resolve('') });
  setTimeout(() => former.close(), 300);
  (await served).close();
});

test('an idle connection to the health server does not keep the OS process alive', async (t) => {
  const text = `
    import { connect } from 'node:net';
    import { serveHealth } from '${new URL('../../../kv/node/health-server.js', import.meta.url).href}';
    const server = await serveHealth({ port: 0, host: '127.0.0.1' }, {});
    const silent = connect(server.address().port, '127.0.0.1');
    server.once('connection', () => (silent.unref(), server.close()));
    setTimeout(() => console.log('kept alive') ?? process.exit(), 20_000).unref();
  `;
  const program = startProgram(t, process.execPath, ['--input-type=module', '-e', text]);
  assert.deepEqual([await program.ended(), program.output()], [0, '']);
});

test('stopping only the LocalNode closes the health port and makes waitForQuorum reject', () =>
  withHealthServer(async (quorate, ask) => {
    await quorate.ready();
    const port = Number(new URL((await ask('/ready')).url).port);
    await quorate.node.stop();
    const next = createServer().listen(port, '127.0.0.1');
    await once(next, 'listening');
    next.close();
    await assert.rejects(quorate.waitForQuorum(), { code: 'stopped' });
  }));
