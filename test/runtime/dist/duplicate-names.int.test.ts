/** Tests two nodes with the same name, as when a container is replicated with identical environment variables. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startQuorate } from '../../../kv/index.ts';
import { LocalNode } from '../../../runtime/index.ts';
import type { Address } from '../../../runtime/transport/transport.ts';
import { until } from '../../kit/wait.ts';
import { LogRecorder } from '../../kit/log.ts';
import { unlessSoak } from '../../kit/soak.ts';

test('two live nodes with the same name are logged, but a single takeover of the name is not', async (t) => {
  const log = new LogRecorder();
  const start = async (name: string): Promise<LocalNode> => {
    const resolve = (): { host: string; port: number } => ({ host: '127.0.0.1', port: hub.port as number });
    const node = await LocalNode.start({ name, cookie: 's', threads: 0, resolve, logger: log.logger });
    t.after(() => node.stop());
    return node;
  };
  const hub = await start('hub@127.0.0.1');
  const [first, second] = [await start('web@127.0.0.1'), await start('web@127.0.0.1')];
  for (const node of [first, second]) assert.ok(await node.connect(hub.name));
  await until(() => first.nodes().length === 0);
  assert.ok(!log.has('name_twice'));
  assert.ok(await first.connect(hub.name));
  assert.ok(log.has('name_twice', { peer: 'web@127.0.0.1', remote: /^127/, otherRemote: /^127/ }), log.describe());
});

test(
  'the status of a member reports two nodes with the same name until one is stopped',
  { skip: unlessSoak },
  async (t) => {
    const [hub, web] = ['n1@127.0.0.1', 'n2@127.0.0.1'];
    const resolve = (to: string): Address | null =>
      to === hub ? { host: '127.0.0.1', port: member.node.port ?? 0 } : null;
    const node = { cookie: 's', threads: 0, resolve, logger: false } as const;
    const cluster = { ...node, peers: [hub, web], clusterSize: 1, dataDir: null };
    const member = await startQuorate({ ...cluster, name: hub, bootstrap: 'new' });
    const client = await startQuorate({ ...cluster, name: web, bootstrap: 'new' });
    const twin = await LocalNode.start({ ...node, name: web });
    t.after(() => Promise.all([twin, client, member].map((one) => one.stop())));
    await client.ready();
    assert.deepEqual(member.status?.waits, []);
    assert.ok(await twin.connect(hub));
    const isReported = (): boolean =>
      member.status?.conditions.some((one) => one.code === 'peer_unreachable' && one.reason === 'name_twice') === true;
    await until(isReported, 'the duplicate name to be reported', 30_000);
    await twin.stop();
    await until(() => !isReported(), 'the condition to end', 60_000);
  },
);
