/**
 * A chat room as a durable actor, served by three nodes. Open the printed addresses in several tabs. Each node follows
 * the room with `watch` and sends its state as server-sent events, so all tabs show the messages in the same order.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { Actor, actors } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';
import { PAGE } from './page.ts';

class Room extends Actor {
  state = { messages: [] as { name: string; text: string }[] };

  say(name: string, text: string): void {
    // The state is rewritten whole, so the room keeps only the latest messages.
    this.state.messages = [...this.state.messages.slice(-49), { name: name.slice(0, 40), text: text.slice(0, 500) }];
  }
}

const rooms = actors('room', Room);

async function* events(room: string, signal: AbortSignal): AsyncGenerator<string> {
  for await (const { messages } of rooms.watch(room, { signal })) yield `data: ${JSON.stringify(messages)}\n\n`;
}

async function serve({ method, url = '/' }: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams: query } = new URL(url, 'http://localhost');
  const room = query.get('room') ?? 'lobby';
  if (pathname === '/events') {
    const closed = new AbortController();
    response.once('close', () => closed.abort());
    await pipeline(events(room, closed.signal), response.writeHead(200, { 'content-type': 'text/event-stream' }));
  } else if (method === 'POST') {
    await rooms.get(room).say(query.get('name') ?? '', query.get('text') ?? '');
    response.writeHead(204).end();
  } else {
    response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(PAGE);
  }
}

await onThreeNodes(import.meta.url, async () => {
  const server = createServer((request, response) => void serve(request, response).catch(() => response.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  console.log(`chat at http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(server, 'close');
});
