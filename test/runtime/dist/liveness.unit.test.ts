/** Tests when a connection sends a tick, and when a silent peer times out. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkIntervalMs, checkPeer, createPeerLiveness } from '../../../runtime/dist/liveness.ts';

const TICKTIME_MS = 60_000;
const INTERVAL_MS = checkIntervalMs(TICKTIME_MS);

test('a connection is checked four times per tick time', () => {
  assert.equal(INTERVAL_MS, 15_000);
});

test('a tick is due exactly when nothing was sent since the last check', () => {
  const peer = createPeerLiveness(TICKTIME_MS, 0);
  assert.equal(checkPeer(peer, INTERVAL_MS, INTERVAL_MS, 1, 0), 'tick');
  assert.equal(checkPeer(peer, 2 * INTERVAL_MS, INTERVAL_MS, 2, 4), 'fine');
  assert.equal(checkPeer(peer, 3 * INTERVAL_MS, INTERVAL_MS, 3, 4), 'tick');
});

test('a silent peer times out after one tick time, and not earlier', () => {
  const peer = createPeerLiveness(TICKTIME_MS, 0);
  for (let check = 1; check <= 3; check++)
    assert.notEqual(checkPeer(peer, check * INTERVAL_MS, INTERVAL_MS, 0, check), 'silent');
  assert.equal(checkPeer(peer, 4 * INTERVAL_MS, INTERVAL_MS, 0, 4), 'silent');
});

test('one byte per tick time keeps a peer alive', () => {
  const peer = createPeerLiveness(TICKTIME_MS, 0);
  let received = 0;
  for (let check = 1; check <= 40; check++) {
    if (check % 4 === 0) received++;
    assert.notEqual(checkPeer(peer, check * INTERVAL_MS, INTERVAL_MS, received, check), 'silent', `check ${check}`);
  }
});

test('after a long local pause the peer gets one more interval before it times out', () => {
  const peer = createPeerLiveness(TICKTIME_MS, 0);
  assert.notEqual(checkPeer(peer, 10 * TICKTIME_MS, INTERVAL_MS, 0, 0), 'silent');
  assert.equal(checkPeer(peer, 10 * TICKTIME_MS + INTERVAL_MS, INTERVAL_MS, 0, 1), 'silent');
});

test('after a long local pause a peer stays connected if its bytes are read in the next interval', () => {
  const peer = createPeerLiveness(TICKTIME_MS, 0);
  assert.notEqual(checkPeer(peer, 10 * TICKTIME_MS, INTERVAL_MS, 0, 0), 'silent');
  assert.notEqual(checkPeer(peer, 10 * TICKTIME_MS + INTERVAL_MS, INTERVAL_MS, 4, 1), 'silent');
});
