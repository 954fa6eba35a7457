/** HTTP servers for untrusted clients, with limits that protect the node's file descriptors and memory. */
import { once } from 'node:events';
import type { RequestListener, Server } from 'node:http';
import type { Socket } from 'node:net';
import { QuorateError } from '../../runtime/index.ts';
import { importHttp } from '../../runtime/internal.ts';

const CONNECTIONS_MAX = 100;
const HEADERS_MS = 5000;
/**
 * The limits on a connection's unanswered input. Lines are counted because each request and each body chunk has one.
 */
const UNANSWERED_MAX: Readonly<Input> = { requests: 10, lines: 128, bytes: 128 * 1024 };

const CODES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'port_in_use',
  EMFILE: 'system_limit',
  ENFILE: 'system_limit',
};

interface Input {
  requests: number;
  lines: number;
  bytes: number;
}

/**
 * Creates a server that does not keep the OS process alive. At the connection limit, it closes the connection that has
 * been idle the longest. Connections are kept alive, so that a node without free file descriptors can still be
 * inspected.
 */
export async function createBoundedServer(onRequest: RequestListener, bodyBytesMax: number = 0): Promise<Server> {
  const { createServer } = await importHttp();
  const open = new Map<Socket, Input>();
  const times = { headersTimeout: HEADERS_MS, requestTimeout: 2 * HEADERS_MS, connectionsCheckingInterval: 1000 };
  const server = createServer(times, (request, response) => {
    const { socket } = request;
    const input = open.get(socket);
    if (input === undefined || ++input.requests > UNANSWERED_MAX.requests) return void socket.destroy();
    open.delete(socket);
    open.set(socket, input);
    response.once('finish', () => {
      if (--input.requests === 0) input.lines = input.bytes = 0;
    });
    onRequest(request, response);
  });
  server.on('connection', (socket: Socket) => {
    open.set(socket.unref(), limitInput(socket, UNANSWERED_MAX.bytes + bodyBytesMax));
    socket.once('close', () => open.delete(socket));
    const [longestIdle = socket] = open.keys();
    if (open.size > CONNECTIONS_MAX) open.delete(longestIdle.destroy());
  });
  return server.unref();
}

/**
 * Starts listening. `what` names the option in error messages. Rejects with `port_in_use`, `system_limit` or `badarg`.
 */
export async function listenHttp(
  server: Server,
  what: string,
  { port, host }: { readonly port: number; readonly host: string | undefined },
): Promise<void> {
  const refuse = (error: NodeJS.ErrnoException): never => {
    const help = error.code === 'EADDRINUSE' ? 'the port is already in use; choose another port' : error.message;
    const text = `${what}: cannot listen on ${host ?? ''}:${port}: ${help}`;
    throw new QuorateError(CODES[error.code ?? ''] ?? 'badarg', text, { cause: error, details: { host, port } });
  };
  // Without `exclusive`, the workers of node:cluster would share the port.
  await once(server.listen({ port, host, exclusive: true }), 'listening').catch(refuse);
  // A failed accept loses one connection, and must not crash the application.
  server.on('error', () => undefined);
}

/**
 * Checks the limits before Node's HTTP parser sees the input. The parser can turn one read into thousands of requests,
 * and continues even after the first of them has closed the socket.
 */
function limitInput(socket: Socket, bytesMax: number): Input {
  const input = { requests: 0, lines: 0, bytes: 0 };
  const parsers = socket.listeners('data');
  socket.removeAllListeners('data').on('data', (bytes: Buffer) => {
    input.bytes += bytes.length;
    input.lines += bytes.toString('latin1').split('\n', UNANSWERED_MAX.lines + 2).length - 1;
    if (input.lines > UNANSWERED_MAX.lines || input.bytes > bytesMax) socket.destroy();
    if (!socket.destroyed) for (const parse of parsers) parse.call(socket, bytes);
  });
  return input;
}
