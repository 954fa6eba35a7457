/** What a node logs during a healthy start, and what each kind of logger receives. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { pino } from 'pino';
import { STARTUP_MS } from '../../../kv/membership/status-log.ts';
import type { QuorateOptions } from '../../../kv/index.ts';
import { settle } from '../../../kv/tools/testing/virtual-clock.ts';
import { LogRecorder } from '../../kit/log.ts';
import { eventually, withCluster } from '../kit/in-process-cluster.ts';
import { SlowWorld } from '../kit/slow-world.ts';

function createWorld(t: TestContext, seed: number, size: number, options: QuorateOptions): [SlowWorld, LogRecorder] {
  const log = new LogRecorder();
  const world = new SlowWorld(seed, 5, size, { clusterSize: size, logger: log.logger, ...options });
  t.after(() => world.end());
  return [world, log];
}

/** Starts the nodes, and checks what they log until well after the startup period. */
async function assertQuietStart(world: SlowWorld, log: LogRecorder, sites = world.sites): Promise<void> {
  log.entries.length = 0;
  for (const site of sites) world.start(site);
  assert.ok((await world.untilReady(60_000)) < Infinity);
  await world.run(world.nowMs + 3 * STARTUP_MS);
  for (const { name } of sites) {
    const entries = log.entries.filter(({ node }) => node === name);
    const codes = entries.map(({ code }) => code);
    assert.ok(entries.length <= 3 && entries.every(({ level }) => level === 'info'), log.describe());
    assert.ok(codes.includes('node_started') && codes.includes('quorum_reached'), log.describe());
  }
}

for (const size of [1, 3]) {
  test(`a cluster of ${size} on disk logs at most three lines per node when it bootstraps and restarts`, async (t) => {
    for (const seed of [1, 2, 3]) {
      const [world, log] = createWorld(t, seed, size, { storage: 'disk' });
      await assertQuietStart(world, log);
      await world.settled(Promise.all(world.sites.map((site) => world.stop(site))));
      await assertQuietStart(world, log);
    }
  });
}

test('a cluster in memory logs at most three lines per node when it bootstraps and in a rolling restart', async (t) => {
  for (const seed of [1, 2, 3]) {
    const [world, log] = createWorld(t, seed, 3, { storage: 'memory' });
    await assertQuietStart(world, log);
    for (const site of world.sites) {
      await world.settled(world.stop(site));
      await assertQuietStart(world, log, [site]);
    }
  }
});

test('a node that finds no quorum reports that after the startup period', async (t) => {
  const [world, log] = createWorld(t, 1, 3, {});
  world.start(world.sites[0] ?? assert.fail());
  await settle();
  await world.run(world.nowMs + STARTUP_MS - 1000);
  assert.deepEqual(
    log.entries.map(({ code }) => code),
    ['node_started'],
  );
  await world.run(world.nowMs + 3000);
  assert.ok(log.has('cluster_changed', { hasQuorum: false, connected: 1, clusterSize: 3 }), log.describe());
  assert.ok(log.has('bootstrap_waiting', { needed: 2 }), log.describe());
});

test('pino receives the code, the node and the fields of the store and of the runtime', () =>
  withCluster(async (cluster) => {
    const records: Record<string, unknown>[] = [];
    const logger = pino({}, { write: (json) => records.push(JSON.parse(json) as Record<string, unknown>) });
    const { node } = await cluster.start(1, { clusterSize: 1, logger });
    node.spawn(() => Promise.reject(new RangeError('too far')));
    const find = (wanted: string): Record<string, unknown> => records.find(({ code }) => code === wanted) ?? {};
    await eventually(() => 'code' in find('quorum_reached') && 'code' in find('process_crashed'));
    const [reached, crashed] = [find('quorum_reached'), find('process_crashed')];
    assert.deepEqual(reached, {
      ...reached,
      level: 30,
      node: node.name,
      hasQuorum: true,
      connected: 1,
      clusterSize: 1,
    });
    assert.equal(find('quorum_reached')['msg'], 'Quorum reached. [quorum:yes] [cluster:1/1]');
    assert.deepEqual(crashed, {
      ...crashed,
      level: 50,
      node: node.name,
      pid: process.pid,
      reason: 'RangeError: too far',
    });
  }));

test('the default logger writes the time, the level and the code to stderr', (t) =>
  withCluster(async (cluster) => {
    let written = '';
    t.mock.method(process.stderr, 'write', (text: string) => Boolean((written += text)));
    await cluster.start(1, { clusterSize: 1, logger: undefined as never });
    assert.match(written, /^\d{4}-\d\d-\d\dT[\d:.]{12}Z info node_started: \S/m);
  }));
