/**
 * An HTTP handler that holds a lock until its response is sent. The three nodes together serve one request at a time,
 * so no two clients get the same ticket.
 *
 * It uses `withLock` instead of `Paxtor.lock`, because all handlers run in the context of the process that started the
 * server, and would share that process's lock.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { finished } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { kv, withLock } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

async function giveTicket(_request: IncomingMessage, response: ServerResponse): Promise<void> {
  // A client that disconnects leaves the lock's queue.
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  await withLock('tickets', { signal: gone.signal }, async (lock) => {
    const last = (await kv.get<number>('last ticket')) ?? 0;
    await delay(20); // Stands for slow work.
    await kv.set('last ticket', last + 1, { holding: lock });
    response.end(`${last + 1}\n`);
    await finished(response);
  });
}

await onThreeNodes(import.meta.url, async () => {
  const server = createServer((request, response) => {
    giveTicket(request, response).catch(() => response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  console.log(`tickets at http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(server, 'close');
});
