/**
 * Five seats are left, and three nodes sell them. Whoever has the lock is alone with the seats; and if it stood still
 * in the middle, for longer than a lock can wait, what it writes afterwards is refused.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { kv, withLock } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

async function sellSeat(seller: string): Promise<boolean> {
  return withLock('seats', async (lock) => {
    await lock.fence('seats left'); // from here on nobody can write it who had the lock before
    const left = (await kv.get<number>('seats left')) ?? 5;
    if (left === 0) return false;
    await delay(20, null, { signal: lock.signal }); // the customer pays
    await kv.set('seats left', left - 1, { holding: lock });
    // a database keeps the token beside the row: UPDATE ... WHERE token <= $token
    console.log(`seat ${left} sold by ${seller}, token ${lock.token}`);
    return true;
  });
}

await onThreeNodes(import.meta.url, async ({ node }) => {
  while (await sellSeat(node.name));
});
