/**
 * The dashboard: an HTTP server on one node that shows the whole cluster. The browser code in page/ polls its JSON API,
 * and the server gets the data from the store and from the reporter process of each node.
 *
 * Invariants:
 * - By default, the server listens on loopback, requires a token in the URL, and is read-only.
 * - Except for each node's event log, data is collected only when a browser requests it.
 * - The header `age-ms` says how long ago the data of a response was true.
 * - The control characters of every string in a JSON response are escaped. All but whole values are truncated.
 */
import { isUtf8 } from 'node:buffer';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { gunzipSync } from 'node:zlib';
import { hasCode, type LocalNode } from '../../../runtime/index.ts';
import {
  assertFlags,
  assertFreeDescriptors,
  assertHost,
  assertKnown,
  BadArgumentError,
  describeValue,
  messageOf,
  plainText,
} from '../../../runtime/internal.ts';
import type { Dashboard, DashboardOptions } from '../../node/observer.ts';
import { createBoundedServer, listenHttp } from '../../node/http.ts';
import { StoreError } from '../../errors.ts';
import { checkAccess, type AccessRules } from './access.ts';
import { DashboardApi } from './api.ts';
import { importPage } from './imports.ts';

const NAMES: Readonly<Record<keyof DashboardOptions, true>> = {
  port: true,
  host: true,
  hosts: true,
  token: true,
  actions: true,
  signal: true,
};
const TOKEN = /^[\w-]{16,200}$/;

/** @throws `badarg` */
function assertDashboardOptions(options: DashboardOptions): void {
  const refuse = (text: string): never => {
    throw new BadArgumentError(`observe: ${text}`);
  };
  assertKnown(options, NAMES, 'observe');
  assertFlags(options, ['actions'], 'observe');
  const { port = 0, host, hosts = [], token, signal } = options;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    refuse(`port must be an integer from 0 to 65535, not ${describeValue(port)}`);
  assertHost('observe', 'host', host);
  if (!Array.isArray(hosts) || hosts.some((name) => typeof name !== 'string'))
    refuse("hosts must be an array of host names, such as ['ops.example.com']");
  if (token !== undefined && token !== false && !(typeof token === 'string' && TOKEN.test(token)))
    refuse('token must be false, or a string of 16 to 200 letters, digits, "-" and "_"');
  if (signal !== undefined && !(signal instanceof AbortSignal)) refuse('signal must be an AbortSignal');
}

const LOOPBACK = '127.0.0.1';
/** The maximum length of a string in a response. It exceeds that of a key id. */
const TEXT_MAX = 32_000;
const WHOLE_FIELDS: readonly string[] = ['fullText', 'json'];
const TOKEN_BYTES = 18;
/** The state of an actor as indented JSON must fit. */
const BODY_BYTES_MAX = 2 * 1024 * 1024;

const TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  json: 'application/json; charset=utf-8',
  text: 'text/plain; charset=utf-8',
};
/** The page may not load from or connect to other origins, and other sites may not embed it. */
const HEADERS: Readonly<Record<string, string>> = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'cache-control': 'no-store',
};

/**
 * Starts a dashboard server. `first` returns the node whose view of the cluster is shown by default. Rejects with
 * `badarg`, `port_in_use` or `aborted`.
 */
export async function startDashboard(
  node: LocalNode,
  first: () => string,
  options: DashboardOptions = {},
): Promise<Dashboard> {
  assertDashboardOptions(options);
  const { port = 0, host = LOOPBACK, hosts = [], token, actions: mayAct = false, signal } = options;
  assertNotAborted(signal);
  const secret = token ?? Buffer.from(node.scheduler.env.randomBytes(TOKEN_BYTES)).toString('base64url');
  const rules: AccessRules = {
    token: secret === false ? null : secret,
    hosts: [...hosts, host].map((name) => name.toLowerCase()),
    mayAct,
  };
  assertFreeDescriptors('observe');
  const { PAGE_FILES } = await importPage();
  const answers = new DashboardApi(node, first, mayAct);
  const server = await createBoundedServer((request, response) => {
    serve(request, response, { rules, answers, files: PAGE_FILES }).catch((error: unknown) =>
      respondToError(response, error),
    );
  }, BODY_BYTES_MAX);
  await listenHttp(server, 'observe', { port, host });
  const { port: actual } = server.address() as { readonly port: number };
  const stop = (): Promise<void> =>
    new Promise((resolve) => {
      signal?.removeEventListener('abort', stop);
      server.close(() => resolve());
      server.closeAllConnections();
    });
  if (signal?.aborted === true) await stop();
  assertNotAborted(signal);
  signal?.addEventListener('abort', stop, { once: true });
  const at = host.includes(':') ? `[${host}]` : host;
  const url = `http://${WILDCARD_HOSTS.has(host) ? LOOPBACK : at}:${actual}/${secret === false ? '' : `${secret}/`}`;
  return { url, stop, [Symbol.asyncDispose]: stop };
}

function assertNotAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw new StoreError('aborted', 'not-applied', 'observe: the signal was aborted');
}

const WILDCARD_HOSTS: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

interface ServerContext {
  readonly rules: AccessRules;
  readonly answers: DashboardApi;
  readonly files: Readonly<Record<string, string>>;
}

async function serve(
  request: IncomingMessage,
  response: ServerResponse,
  { rules, answers, files }: ServerContext,
): Promise<void> {
  const access = checkAccess(request, rules);
  if (!access.ok) return respond(response, access.status, 'text', `${access.text}\n`);
  const { path, query } = access;
  // The location is relative, so that it keeps the prefix of a reverse proxy.
  if (path === null) return respond(response.setHeader('location', `${rules.token}/`), 308, 'text', '');
  // The page asks whether the last part of its URL is the token, which a proxy may have added instead.
  if (path === 'data/is-token') return respond(response, 200, 'json', String(query.get('part') === rules.token));
  if (request.method === 'POST') {
    const done = path === 'do' ? await answers.act(await readJson(request)) : null;
    if (done === null) return respond(response, 400, 'text', 'Unknown action.\n');
    return respond(response, 200, 'json', JSON.stringify(done, sanitize));
  }
  const file = files[path === '' ? 'index.html' : path];
  if (typeof file === 'string') return sendFile(request, response, path === '' ? 'html' : path, file);
  const found = path.startsWith('data/') ? await answers.find(path.slice('data/'.length), query) : undefined;
  if (found === undefined) return respond(response, 404, 'text', 'Not found.\n');
  respond(response.setHeader('age-ms', found.ageMs), 200, 'json', JSON.stringify(found.value, sanitize));
}

function respondToError(response: ServerResponse, error: unknown): void {
  if (hasCode(error, 'bad_frame')) return respond(response, 400, 'text', 'Invalid key id.\n');
  const status =
    hasCode(error, 'badarg') || hasCode(error, 'invalid_value') ? 400 : error instanceof StoreError ? 503 : 500;
  respond(response, status, 'text', `${plainText(messageOf(error), TEXT_MAX)}\n`);
}

/**
 * Truncates untrusted strings and escapes control characters, so that a string cannot flood or reorder the page's text.
 */
function sanitize(name: string, value: unknown): unknown {
  if (typeof value !== 'string') return value;
  const lines = (
    value.length > TEXT_MAX && !WHOLE_FIELDS.includes(name) ? `${value.slice(0, TEXT_MAX)}…` : value
  ).split('\n');
  return lines.map((line) => plainText(line, Infinity)).join('\n');
}

function respond(response: ServerResponse, status: number, type: string, body: string | Uint8Array): void {
  if (!response.headersSent) response.writeHead(status, { ...HEADERS, 'content-type': TYPES[type] }).end(body);
}

function sendFile({ headers }: IncomingMessage, response: ServerResponse, path: string, file: string): void {
  const packed = Buffer.from(file, 'base64');
  const type = path.slice(path.lastIndexOf('.') + 1);
  const acceptsGzip = String(headers['accept-encoding']).includes('gzip');
  if (acceptsGzip) response.setHeader('content-encoding', 'gzip');
  respond(response, 200, type, acceptsGzip ? packed : gunzipSync(packed));
}

/** Resolves to undefined if the body is not JSON or is too long. Rejects with `invalid_value` if it is not UTF-8. */
async function readJson(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    if ((size += chunk.length) > BODY_BYTES_MAX) return undefined;
  }
  const body = Buffer.concat(chunks);
  if (!isUtf8(body)) throw new StoreError('invalid_value', 'not-applied', 'The request is not UTF-8 text.');
  try {
    return JSON.parse(new TextDecoder().decode(body));
  } catch {
    return undefined;
  }
}
