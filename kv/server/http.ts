/** HTTP servers that strangers can reach: they take neither the node's file handles nor the place of those who ask. */
import type { RequestListener, Server } from 'node:http';
import type { Socket } from 'node:net';

const CONNECTIONS_MAX = 100;
const HEADERS_MS = 5000;

/** It does not keep a program alive that is done. When it is full, who has been silent for longest makes room. */
export async function createBoundedServer(onRequest: RequestListener): Promise<Server> {
  // loaded only where it is wanted
  const { createServer } = await import('node:http');
  const open = new Set<Socket>();
  const times = { headersTimeout: HEADERS_MS, requestTimeout: 2 * HEADERS_MS, connectionsCheckingInterval: 1000 };
  const server = createServer(times, (request, response) => {
    if (request.socket.destroyed) return;
    open.delete(request.socket);
    open.add(request.socket);
    onRequest(request, response);
  });
  server.on('connection', (socket: Socket) => {
    open.add(socket.unref());
    socket.once('close', () => open.delete(socket));
    const [longestSilent = socket] = open;
    if (open.size > CONNECTIONS_MAX) open.delete(longestSilent.destroy());
  });
  return server.unref();
}
