/** What an operator is told whose change of the cluster has to wait. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, createMemoryStorage } from '../../kv/index.ts';
import { until } from '../kit/wait.ts';
import { withInside } from './kit/cluster-inside.ts';

test('not to start a member that runs with another cookie, nor to reset by force', () =>
  withInside(async (cluster) => {
    const [first, second] = await cluster.startSettledWith({ clusterSize: 2 }, 1, 2);
    await cluster.crash(second ?? assert.fail());
    await cluster.start(2, { clusterSize: 2, cookie: 'another' });
    await until(() => String(first?.status?.waits).includes('another cookie'));
    const told = await first?.node.run(() => Cluster.resizeCluster(3, { timeoutMs: 300 }).catch(String));
    assert.match(String(told), /n2@\S+ runs with another cookie/);
    assert.doesNotMatch(String(told), /start n2|force-reset/);
  }));

test('that a newcomer runs with another cookie, although no list has its name', () =>
  withInside(async (cluster) => {
    const [first] = await cluster.startSettledWith({ clusterSize: 2 }, 1, 2);
    await cluster.start(7, { clusterSize: 2, cookie: 'another' });
    const replace = (): Promise<void> => Cluster.replaceMember('n2@127.0.0.1', 'n7@127.0.0.1', { timeoutMs: 1000 });
    const told = async (): Promise<string> => String(await first?.node.run(() => replace().catch(String)));
    await until(async () => /n7@\S+ runs with another cookie/.test(await told()));
  }));

test('a member that stops says so when its only heir cannot write', () =>
  withInside(async (cluster) => {
    const [alone, log] = [{ clusterSize: 1, founders: ['n1@127.0.0.1'] }, [] as string[]];
    const recordStorage = { ...createMemoryStorage() };
    const old = await cluster.start(1, alone);
    await Promise.all([old.ready(), (await cluster.start(2, { ...alone, recordStorage })).ready()]);
    recordStorage.save = () => Promise.reject(new Error('ENOSPC'));
    await old.on('log', (_level, text) => log.push(text)).stop();
    assert.match(log.join(), /n1@\S+ stops without a hand-over, as n2@\S+ cannot write/);
  }));

test('names that no node can have are refused at once', async () => {
  const refusal = { code: 'badarg', message: /must be node names like/ };
  for (const name of ['n4', '', 'n4@127.0.0.1:4369', `${'n'.repeat(300)}@host`, 4] as string[]) {
    await assert.rejects(Cluster.replaceMember('n1@127.0.0.1', name), refusal);
    await assert.rejects(Cluster.forceReset({ cluster: 'id', members: [name] }), refusal);
  }
  await assert.rejects(Cluster.forceReset(undefined as never), { code: 'badarg', message: /the id that status/ });
});
