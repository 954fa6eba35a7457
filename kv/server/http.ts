/** HTTP servers that strangers can reach: they take neither the node's file handles, nor its memory, nor its thread. */
import type { RequestListener, Server } from 'node:http';
import type { Socket } from 'node:net';

const CONNECTIONS_MAX = 100;
const HEADERS_MS = 5000;
/** Of a connection. Each request has a line, and so has each chunk of a body. */
const LINES_MAX = 128;
const BYTES_MAX = 128 * 1024;

/**
 * It answers one request on each connection, and does not keep a program alive that is done. When it is full, who has
 * been silent for longest makes room.
 */
export async function createBoundedServer(onRequest: RequestListener): Promise<Server> {
  // loaded only where it is wanted
  const { createServer } = await import('node:http');
  const open = new Set<Socket>();
  const asked = new WeakSet<Socket>();
  const times = { headersTimeout: HEADERS_MS, requestTimeout: 2 * HEADERS_MS, connectionsCheckingInterval: 1000 };
  const server = createServer(times, (request, response) => {
    const { socket } = request;
    if (asked.has(socket) || !open.delete(socket)) return;
    asked.add(socket);
    open.add(socket);
    onRequest(request, response.setHeader('connection', 'close'));
  });
  server.on('connection', (socket: Socket) => {
    limitInput(socket);
    open.add(socket.unref());
    socket.once('close', () => open.delete(socket));
    const [longestSilent = socket] = open;
    if (open.size > CONNECTIONS_MAX) open.delete(longestSilent.destroy());
  });
  return server.unref();
}

/** Before Node's parser: that makes thousands of requests of one read, also when the first has closed the socket. */
function limitInput(socket: Socket): void {
  const parsers = socket.listeners('data');
  let lines = 0;
  socket.removeAllListeners('data').on('data', (bytes: Buffer) => {
    for (let at = 0; lines <= LINES_MAX && (at = bytes.indexOf('\n', at) + 1) > 0;) lines += 1;
    if (lines > LINES_MAX || socket.bytesRead > BYTES_MAX) socket.destroy();
    if (!socket.destroyed) for (const parse of parsers) parse.call(socket, bytes);
  });
}
