/**
 * Three nodes sell the last five seats, one sale at a time under a lock. If a holder pauses for so long that it loses
 * the lock, its later writes are rejected.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { kv, withLock } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

async function sellSeat(seller: string): Promise<boolean> {
  return withLock('seats', async (lock) => {
    await lock.fence('seats left'); // From now on, earlier holders cannot write this key.
    const left = (await kv.get<number>('seats left')) ?? 5;
    if (left === 0) return false;
    await delay(20, null, { signal: lock.signal }); // The customer pays.
    await kv.set('seats left', left - 1, { holding: lock });
    // With a database, store the fencing token in the row: UPDATE ... WHERE token <= $token
    console.log(`seat ${left} sold by ${seller}, token ${lock.token}`);
    return true;
  });
}

await onThreeNodes(import.meta.url, async ({ node }) => {
  while (await sellSeat(node.name));
});
