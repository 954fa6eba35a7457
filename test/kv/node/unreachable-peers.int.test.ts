/** A node that cannot reach its peers reports why, because the peers may well be running. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startQuorate } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { tcpTransport } from '../../../runtime/transport/tcp.ts';
import type { Transport } from '../../../runtime/transport/transport.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { hasReason, LogRecorder } from '../../kit/log.ts';

const COMMON = { name: 'n1@127.0.0.1', cookie: 'secret', dataDir: null, bootstrap: 'new', threads: 0 } as const;

for (const [failure, hasEpmd, reason] of [
  ['host_unknown', true, 'host_unknown'],
  ['timeout', true, 'host_silent'],
  ['eacces', true, 'blocked'],
  ['eperm', false, 'blocked'],
  ['enetdown', true, 'blocked'],
  ['einval', false, 'blocked'],
  ['timeout', false, 'timeout'],
] as const) {
  test(`a dial that fails with ${failure} is reported as ${reason}`, async (t) => {
    const closedPort = { host: '127.0.0.1', port: await freePort() };
    const transport: Transport = {
      listen: (address, onConnection) => tcpTransport.listen(address, onConnection),
      dial: (address, events) =>
        address.host === 'far'
          ? tcpTransport.dial(closedPort, { ...events, onClose: () => events.onClose(failure) })
          : tcpTransport.dial(address, events),
    };
    const lookup = hasEpmd ? { epmd: { port: await freePort() } } : { resolve: () => ({ host: 'far', port: 1 }) };
    const peers = [COMMON.name, 'n2@far'];
    const quorate = await startQuorate({ ...COMMON, ...lookup, peers, transport, logger: false });
    t.after(() => quorate.stop());
    await until(() => hasReason(quorate, 'peer_unreachable', { peer: 'n2@far', reason }));
  });
}

test('a node that has dialed itself logs not_allowed', async (t) => {
  const log = new LogRecorder();
  const quorate = await startQuorate({
    ...COMMON,
    epmd: false,
    listen: { port: await freePort() },
    logger: log.logger,
  });
  t.after(() => quorate.stop());
  await until(() => log.has('not_allowed', { cause: 'own_name' }), log.describe);
});

test('a restarted in-memory member that reaches too few sources names the missing source', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1, , n3] = cluster.nodes;
    cluster.cut(n1, n3);
    cluster.crash(n3);
    const restarting = cluster.restart(n3);
    await cluster.advance(30_000);
    assert.ok(hasReason(n3.quorate, 'state_unavailable', { nodes: ['n1@127.0.0.1'] }));
    cluster.heal();
    await restarting;
    await cluster.advance(5000);
    for (const { quorate } of cluster.nodes) assert.deepEqual(quorate.health().waits, []);
  }));
