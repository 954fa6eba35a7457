/** Tests that callers learn the cause when full disks keep the store from answering. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, kv, startQuorate, withLock, type Quorate } from '../../../kv/index.ts';
import { IoFile } from '../../../runtime/io/io.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import { startThree } from '../membership/cluster-helpers.ts';

class Counter extends Actor {
  state = { count: 0 };

  add(): number {
    return ++this.state.count;
  }
}

async function assertNamed(quorate: Quorate, path: string): Promise<void> {
  const namesDisk = ({ message }: { message: string }): boolean =>
    message.includes(path) && /no space left.*Free some disk space/.test(message);
  const timeoutMs = 1000;
  const calls: (() => Promise<unknown>)[] = [
    () => kv.set('key', 1, { timeoutMs }),
    () => withLock('lock', { timeoutMs }, () => undefined),
    () => actors('counter', Counter).get('one', { timeoutMs }).add(),
  ];
  await Promise.all(calls.map((call) => assert.rejects(quorate.node.run(call), namesDisk)));
  await until(() => quorate.health().waits.some(namesDisk));
  for (const { message } of quorate.health().waits) assert.doesNotMatch(message, /force-reset|network|paused/);
}

test('in Paxos mode, errors and health name the full disks, also on a node whose own disk works', () =>
  withCluster(async (cluster) => {
    const [a, , c] = await startThree(cluster);
    for (const path of ['/n1', '/n1/buckets', '/n2', '/n2/buckets']) cluster.disk(path).freeBytes = 0;
    await Promise.all([a, c].map((node) => assertNamed(node, '/n1')));
    for (const path of ['/n1', '/n1/buckets', '/n2', '/n2/buckets']) cluster.disk(path).freeBytes = Infinity;
    await c.ready();
  }));

test('in local mode, errors and health name the full disk, on the voter and on another instance', async (t) => {
  const options = { dataDir: temporaryDirectory(), threads: 0, logger: false } as const;
  const nodes = [await startQuorate(options), await startQuorate({ ...options, leaseMs: 6000 })];
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  for (const node of nodes) await node.ready();
  const full = Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' });
  const { mock } = t.mock.method(IoFile.prototype, 'write', () => Promise.reject(full));
  await Promise.all(nodes.map((node) => assertNamed(node, options.dataDir)));
  mock.restore();
  for (const node of nodes) await node.ready();
});
