/** A node that is given a seat while it cannot save the record by which it would take that. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, createMemoryStorage } from '../../kv/index.ts';
import { eventually, settled, withInside } from './kit/cluster-inside.ts';

test('it does not say that all seats are taken by others, and votes when it can save again', () =>
  withInside(async (cluster) => {
    const kept = createMemoryStorage();
    const recordStorage = { ...kept };
    const [n1, n2, n3] = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    await settled(n1, n2, n3);
    const n4 = await cluster.start(4, { recordStorage });
    await n4.ready();
    recordStorage.save = () => Promise.reject(new Error('ENOSPC'));
    const replaced = n1.node.run(() => Cluster.replaceMember(n3.node.name, n4.node.name));
    await eventually(() => String(n4.status?.waits).includes('who is a member has changed'));
    assert.doesNotMatch(String(n4.status?.waits), /is a client|resize/);
    recordStorage.save = kept.save;
    await replaced;
    assert.deepEqual(await n4.ready(), { role: 'member' });
  }));
