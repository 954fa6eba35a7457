/** Tests with node:test. Each test runs its own simulated cluster of three nodes, with virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulate } from 'quorate/test';
import { bookSeat, startTrains } from './seats.ts';

// Each seed delivers the messages between the nodes in a different order.
test('concurrent bookings get different seats', () =>
  simulate({ seeds: 10 }, async ({ nodes: [n1, n2, n3] }) => {
    const booked = [n1, n2, n3].map((node) => node.run(() => bookSeat(`a passenger of ${node.name}`)));
    assert.deepEqual(new Set(await Promise.all(booked)), new Set([1, 2, 3]));
  }));

test('a restarted node sees the bookings that were made while it was down', () =>
  simulate({}, async (cluster) => {
    const [n1, , n3] = cluster.nodes;
    cluster.crash(n3);
    assert.equal(await n1.run(() => bookSeat('anna')), 1);
    await cluster.restart(n3);
    assert.equal(await n3.run(() => bookSeat('ben')), 2);
  }));

test('a partitioned node cannot book a seat', () =>
  simulate({}, async (cluster) => {
    const [n1, , n3] = cluster.nodes;
    cluster.cut(n3);
    await assert.rejects(
      n3.run(() => bookSeat('carl')),
      { code: 'timeout' },
    );
    assert.equal(await n1.run(() => bookSeat('anna')), 1);
    cluster.heal();
    await cluster.advance(10_000);
    assert.equal(await n3.run(() => bookSeat('carl')), 2);
  }));

test('the passenger list is cleared at midnight', () =>
  simulate({ startsAt: '2025-05-01T23:59:00Z', program: startTrains }, async (cluster) => {
    const [n1] = cluster.nodes;
    assert.equal(await n1.run(() => bookSeat('anna')), 1);
    await cluster.advance(2 * 60_000);
    assert.equal(await n1.run(() => bookSeat('ben')), 1);
  }));
