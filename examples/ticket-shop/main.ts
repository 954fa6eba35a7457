/**
 * A ticket shop that three nodes serve. Open the printed addresses in several tabs, and buy the same seat under two
 * names: one customer gets the ticket, and the other gets a refund. Kill one of the printed pids, and the other two
 * nodes continue. The actors are in shop.ts.
 *
 * If a variable such as QUORATE_LOCAL or QUORATE_POSTGRES selects a mode, the command starts one instance on PORT.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startQuorate } from 'quorate';
import { hasCode } from 'quorate/runtime';
import { onThreeNodes } from '../three-nodes.ts';
import { PAGE } from './page.ts';
import { customers, SHOW, shows } from './shop.ts';

async function pushSeats(response: ServerResponse, signal: AbortSignal): Promise<void> {
  for await (const _ of shows.watch(SHOW, { signal }))
    response.write(`event: seats\ndata: ${JSON.stringify(await shows.get(SHOW).soldSeats())}\n\n`);
}

/** A browser that reconnects sends the id of its last event, so it gets each event once. */
async function pushActivity(response: ServerResponse, signal: AbortSignal, name: string, after = ''): Promise<void> {
  try {
    for await (const { cursor, event } of customers.events(name, { after, signal }))
      response.write(`id: ${cursor}\ndata: ${JSON.stringify(event)}\n\n`);
  } catch (error) {
    if (!hasCode(error, 'cursor_too_old')) throw error;
    await pushActivity(response, signal, name);
  }
}

async function serve({ method, url = '/', headers }: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams: query } = new URL(url, 'http://localhost');
  // A real shop would take the customer from the session.
  const name = query.get('name') ?? '';
  if (pathname === '/events') {
    const closed = new AbortController();
    response.once('close', () => closed.abort()).writeHead(200, { 'content-type': 'text/event-stream' });
    const after = headers['last-event-id']?.toString();
    await Promise.all([pushSeats(response, closed.signal), pushActivity(response, closed.signal, name, after)]);
  } else if (method === 'POST') {
    await customers.get(name, { idempotencyKey: query.get('order') ?? '' }).buy(Number(query.get('seat')));
    response.writeHead(202).end();
  } else {
    response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(PAGE);
  }
}

function fail(response: ServerResponse, error: Error): void {
  if (response.headersSent) return void response.destroy();
  const isRefused = error.name === 'RangeError' || hasCode(error, 'invalid_value') || hasCode(error, 'key_reused');
  response.writeHead(isRefused ? 400 : 503, { 'content-type': 'text/plain; charset=utf-8' }).end(error.message);
}

async function openShop(port: number): Promise<void> {
  const server = createServer((request, response) => {
    serve(request, response).catch((error: Error) => fail(response, error));
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  console.log(`shop at http://127.0.0.1:${(server.address() as AddressInfo).port}, pid ${process.pid}`);
  await once(server, 'close');
}

if (['LOCAL', 'POSTGRES', 'REDIS', 'PEERS'].some((mode) => process.env[`QUORATE_${mode}`])) {
  const quorate = await startQuorate();
  await quorate.ready();
  await openShop(Number(process.env.PORT ?? 0));
} else {
  await onThreeNodes(import.meta.url, () => openShop(0));
}
