/**
 * The HTTP server. It routes a request, checks its method, reads its body and writes the response. Requests that arrive
 * during startup wait for the node.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { answerFailure, HttpError, type Answer } from './answer.ts';
import { declaresOversizedBody, readJson, tooLarge } from './body.ts';
import { findResource, type ResourceOptions } from './resources.ts';

export interface ApiServer {
  /** Resolves to the port, and rejects if the server cannot listen on it. */
  listen(host: string, port: number): Promise<number>;
  /**
   * Stops accepting connections, and resolves when the requests in flight are answered. Connections that are still open
   * after `timeoutMs` are closed.
   */
  drain(timeoutMs: number): Promise<void>;
}

export function createApi(options: ResourceOptions): ApiServer {
  let draining = false;
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const answer = await handle(request, options).catch(answerFailure);
    if (draining) response.setHeader('connection', 'close');
    write(response, answer);
  };
  const server = createServer((request, response) => void serve(request, response));
  // A client that sends `Expect: 100-continue`, as curl does, is rejected before it uploads an oversized body.
  server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
    if (declaresOversizedBody(request))
      return write(response.setHeader('connection', 'close'), answerFailure(tooLarge()));
    response.writeContinue();
    void serve(request, response);
  });
  return {
    listen: (host, port) => listen(server, host, port),
    async drain(timeoutMs) {
      draining = true;
      const timer = setTimeout(() => server.closeAllConnections(), timeoutMs);
      await new Promise((resolve) => server.close(resolve));
      clearTimeout(timer);
    },
  };
}

async function handle(request: IncomingMessage, options: ResourceOptions): Promise<Answer> {
  const { method = 'GET', url = '/' } = request;
  const [path = '', query] = url.split('?', 2);
  if (query !== undefined)
    throw new HttpError(400, 'bad_url', 'query parameters are not supported; encode a ? in a key as %3F');
  const resource = findResource(path, options);
  if (resource === null) throw new HttpError(404, 'no_such_path', 'the valid paths are /kv/KEY, /cas/KEY and /healthz');
  switch (method) {
    case 'GET':
    case 'HEAD':
      await options.started;
      return resource.get();
    case 'PUT': {
      if (resource.put === undefined) throw notAllowed('GET, HEAD');
      const body = await readJson(request);
      await options.started;
      return resource.put(body);
    }
    default:
      throw notAllowed(resource.put === undefined ? 'GET, HEAD' : 'GET, HEAD, PUT');
  }
}

function notAllowed(allow: string): HttpError {
  return new HttpError(405, 'method_not_allowed', `the allowed methods are ${allow}`, { allow });
}

/** Node.js discards the response if the client has disconnected. */
function write(response: ServerResponse, { status, body, headers = {} }: Answer): void {
  const text = `${JSON.stringify(body)}\n`;
  response.writeHead(status, {
    ...headers,
    'content-type': 'application/json; charset=utf-8',
    'content-length': Buffer.byteLength(text),
    'cache-control': 'no-store',
  });
  response.end(text);
}

function listen(server: Server, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, host, () => {
      const address = server.address();
      resolve(typeof address === 'object' && address !== null ? address.port : port);
    });
  });
}
