/** Requests of one node that share a change of their queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withWorld } from '../../kit/lease-world.ts';

test('requests and steals that are made in one turn take effect in their order', () =>
  withWorld({}, async (world) => {
    const claims = [{}, { steal: true }, { steal: true }].map((options) => world.request(1, 'key', options));
    await world.advance(1000);
    assert.deepEqual(
      claims.map(({ hold }) => hold?.state),
      ['lost', 'lost', 'held'],
    );
  }));
