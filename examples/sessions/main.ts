/** Anna logs in on one node and uses her session on another. The session expires after three idle seconds. */
import { setTimeout as delay } from 'node:timers/promises';
import { kv, PaxosKV } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';
import { Sessions } from './sessions.ts';

const IDLE_MS = 3000;
const sessions = new Sessions(IDLE_MS);

/** Waits for the session cookie that Anna's browser received at login. */
async function cookie(): Promise<string> {
  for await (const event of PaxosKV.watch<string>('cookie')) if (event.kind === 'value') return event.value;
  throw new Error('the node was stopped');
}

await onThreeNodes(import.meta.url, async ({ node }, number) => {
  if (number === 1) await kv.set('cookie', await sessions.open('anna'));
  const id = await cookie();
  if (number === 2) {
    const since = Date.now();
    while (Date.now() - since < 1.5 * IDLE_MS) {
      await sessions.use(id);
      await delay(IDLE_MS / 6);
    }
    console.log(`${node.name}: ${await sessions.use(id)} has been here for ${(1.5 * IDLE_MS) / 1000} seconds`);
  }
  for await (const event of PaxosKV.watch(['session', id])) if (event.kind === 'erased') break;
  console.log(`${node.name}: her session has ended, ${await sessions.use(id)}`);
});
