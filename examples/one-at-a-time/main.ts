/**
 * A web handler that holds a lock for the life of a request: whichever of the three nodes is asked, one request at a
 * time is served, so that no two get the same ticket.
 *
 * `withLock`, not `lock`: all handlers of a server run in the context of whoever started it, and would have one lock
 * together.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { finished } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { kv, withLock } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

async function giveTicket(_request: IncomingMessage, response: ServerResponse): Promise<void> {
  // who goes away leaves the queue
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  await withLock('tickets', { signal: gone.signal }, async (lock) => {
    const last = (await kv.get<number>('last ticket')) ?? 0;
    await delay(20); // what takes its time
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
