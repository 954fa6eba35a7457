/** Tests with Vitest that share one simulated cluster. */
import { kv } from 'quorate';
import { TestCluster } from 'quorate/test';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { bookSeat } from './seats.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await TestCluster.start({ nodes: 3 });
});
afterAll(() => cluster.close());

test('concurrent bookings get different seats', async () => {
  const booked = cluster.nodes.map((node) => node.run(() => bookSeat(`a passenger of ${node.name}`)));
  expect(new Set(await Promise.all(booked))).toEqual(new Set([1, 2, 3]));
});

test('bookings survive the restart of two of the three nodes', async () => {
  for (const name of ['n1', 'n2']) {
    cluster.crash(name);
    await cluster.restart(name);
  }
  expect(await cluster.node('n1').run(() => kv.get('passengers'))).toHaveLength(3);
});
