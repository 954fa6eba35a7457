/**
 * A chat whose answers stream from a slow model. The actor is in chats.ts. Start this in several terminals, and open
 * the printed addresses. Reload a page or kill an instance during an answer, or stop the answer from another page.
 * An instance listens on `PORT` or a free port. Set `QUORATE_POSTGRES` to share a Postgres database.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startQuorate } from 'quorate';
import { hasCode } from 'quorate/runtime';
import { chats } from './chats.ts';
import { PAGE } from './page.ts';

/** A browser that reconnects sends the id of its last event, so it gets each event once, from any instance. */
async function pushEvents(response: ServerResponse, signal: AbortSignal, chat: string, after = ''): Promise<void> {
  try {
    for await (const { cursor, event } of chats.events(chat, { after, signal }))
      response.write(`id: ${cursor}\ndata: ${JSON.stringify(event)}\n\n`);
  } catch (error) {
    if (!hasCode(error, 'cursor_too_old')) throw error;
    response.write('event: reset\nid:\ndata:\n\n');
    await pushEvents(response, signal, chat);
  }
}

async function serve({ method, url = '/', headers }: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams: query } = new URL(url, 'http://localhost');
  // A real application would check that the chat belongs to the user.
  const chat = query.get('chat') ?? 'demo';
  if (pathname === '/events') {
    const closed = new AbortController();
    response.once('close', () => closed.abort()).writeHead(200, { 'content-type': 'text/event-stream' });
    response.write('retry: 500\n\n');
    await pushEvents(response, closed.signal, chat, headers['last-event-id']?.toString());
    response.end();
  } else if (method === 'POST' && pathname === '/ask') {
    await chats.get(chat).ask((query.get('text') ?? '').slice(0, 500));
    response.writeHead(202).end();
  } else if (method === 'POST' && pathname === '/stop') {
    await chats.get(chat).stop(Number(query.get('turn')));
    response.writeHead(204).end();
  } else {
    response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(PAGE);
  }
}

function fail(response: ServerResponse, error: Error): void {
  if (response.headersSent) return void response.destroy();
  const isRefused = error.name === 'RangeError' || hasCode(error, 'invalid_value');
  response.writeHead(isRefused ? 400 : 503, { 'content-type': 'text/plain; charset=utf-8' }).end(error.message);
}

// On SIGTERM, the node hands its actors to the other instances and then ends the application.
const quorate = await startQuorate();
await quorate.ready();
const server = createServer((request, response) => {
  serve(request, response).catch((error: Error) => fail(response, error));
});
await once(server.listen(Number(process.env.PORT ?? 0), '127.0.0.1'), 'listening');
console.log(`chat at http://127.0.0.1:${(server.address() as AddressInfo).port}`);
