/** A node that reaches nobody says what its dials have found: the others may well run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { statusOf } from '../../../kv/membership/status.ts';
import { startQuorate } from '../../../kv/index.ts';
import { simulate } from '../../../kv/testing/index.ts';
import { tcpTransport } from '../../../runtime/transport/tcp.ts';
import type { Transport } from '../../../runtime/transport/transport.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { World } from '../kit/cluster-world.ts';
import { LogRecorder } from '../../kit/log.ts';

const COMMON = { name: 'n1@127.0.0.1', cookie: 'secret', dataDir: null, bootstrap: 'new', threads: 0 } as const;

for (const [reason, hasEpmd, words] of [
  ['host_unknown', true, 'no address is found for the host'],
  ['timeout', true, "the host does not answer at EPMD's port"],
  ['eacces', true, 'this machine does not let the dial out'],
  ['eperm', false, 'this machine does not let the dial out'],
  ['enetdown', true, 'this machine does not let the dial out'],
  ['einval', false, 'this machine does not let the dial out'],
  ['timeout', false, "no answer at the node's own port"],
] as const) {
  test(`${words} (${reason})`, async (t) => {
    const nobody = { host: '127.0.0.1', port: await freePort() };
    const transport: Transport = {
      listen: (address, onConnection) => tcpTransport.listen(address, onConnection),
      dial: (address, events) =>
        address.host === 'far'
          ? tcpTransport.dial(nobody, { ...events, onClose: () => events.onClose(reason) })
          : tcpTransport.dial(address, events),
    };
    const way = hasEpmd ? { epmd: { port: await freePort() } } : { resolve: () => ({ host: 'far', port: 1 }) };
    const log: string[] = [];
    const logger = (_level: string, text: string): void => void log.push(text);
    const quorate = await startQuorate({ ...COMMON, ...way, founders: [COMMON.name, 'n2@far'], transport, logger });
    t.after(() => quorate.stop());
    await until(
      () => log.join().includes(`start n2@far (n2@far: ${words}`),
      () => log.join('\n'),
      30_000,
    );
  });
}

test('one that has dialled itself says so', async (t) => {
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

test('one that reaches both says that a member cannot merge as it is cut off from another', () =>
  simulate({ nodes: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    cluster.cut(n1, n3);
    cluster.crash(n3);
    const restarting = cluster.restart(n3);
    await cluster.advance(30_000);
    assert.match(
      String(n2.quorate.status?.waits),
      /last heard of, n3\S* was not connected to n1\S*: .*see what keeps them apart/,
    );
    cluster.heal();
    await restarting;
    await cluster.advance(5000);
    assert.deepEqual(n2.quorate.status?.waits, []);
  }));

test('and that two are cut apart that both merge, and these do not only say to start each other', () =>
  simulate({ nodes: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    cluster.cut(n1, n2);
    const restarts: Promise<void>[] = [];
    for (const node of [n1, n3]) {
      cluster.crash(node);
      restarts.push(cluster.restart(node));
      await cluster.advance(5000);
    }
    await cluster.advance(60_000);
    assert.match(String(n3.quorate.status?.waits), /n1\S* was not connected to n2/);
    assert.match(String(n1.quorate.status?.waits), /n2\S* may be needed: .*see what keeps apart what runs \(n2/);
    cluster.heal();
    await Promise.all(restarts);
  }));

test('and that a founder runs that cannot take its seat for the same reason', () => {
  const world = new World({ seed: 1 });
  const waits = (): string => statusOf(world.nodes.get('n2')?.state ?? assert.fail()).waits.join();
  for (const name of ['n1', 'n2']) world.start(name);
  world.run(10_000);
  world.cut('n1', 'n3', true);
  world.start('n3');
  world.run(30_000);
  assert.match(waits(), /n3 runs and has yet to take its seat, for which it has to reach 2 members/);
  world.cut('n1', 'n3', false);
  world.run(30_000);
  assert.equal(waits(), '');
});

test('and that a member cannot take its seat again, after it has lost its boot record', () => {
  const world = new World({ seed: 1 });
  const waits = (): string => statusOf(world.nodes.get('n2')?.state ?? assert.fail()).waits.join();
  for (const name of ['n1', 'n2', 'n3']) world.start(name);
  world.run(10_000);
  world.crash('n3');
  (world.nodes.get('n3') ?? assert.fail()).disk = null;
  world.cut('n1', 'n3', true);
  world.start('n3');
  world.run(30_000);
  assert.match(waits(), /n3 runs and has yet to take its seat/);
  world.cut('n1', 'n3', false);
  world.run(30_000);
  assert.equal(waits(), '');
});

for (const [who, before] of [
  ['a late founder', ['n1', 'n2']],
  ['a member that has lost its boot record', ['n1', 'n2', 'n3']],
] as const)
  test(`a client is not told to start or reach ${who} to which it is connected`, () => {
    const world = new World({ seed: 1 });
    for (const name of [...before, 'n4']) world.start(name);
    world.run(10_000);
    world.crash('n3');
    world.nodes.delete('n3');
    world.cut('n1', 'n3', true);
    world.start('n3');
    world.run(3000);
    const waits = statusOf(world.nodes.get('n4')?.state ?? assert.fail()).waits.join();
    assert.match(waits, /^n4 is a client: .*n3 runs and has yet to take its seat/);
    assert.doesNotMatch(waits, /start it|does not reach/);
  });

test('one without a quorum does not say that a bucket of which it has not heard is not founded', () => {
  const world = new World({ seed: 1 });
  for (const name of ['n1', 'n2', 'n3']) world.start(name);
  world.run(10_000);
  for (const name of ['n1', 'n2']) world.cut(name, 'n3', true);
  world.input('n3', { kind: 'bucketUp', bucket: 'jobs', boot: null });
  world.run(10_000);
  assert.match(statusOf(world.nodes.get('n3')?.state ?? assert.fail()).waits.join(), /jobs is not known here yet/);
});
