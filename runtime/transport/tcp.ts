/**
 * The TCP transport. Nagle's algorithm is disabled, because the layer above already batches its frames into one write
 * per turn.
 */
import { readFile as readFileThen } from 'node:fs';
import { createConnection, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { promisify } from 'node:util';
import { realEnv } from '../env.ts';
import { runtimeError, type QuorateError } from '../errors.ts';
import {
  addressOf,
  isLoopback,
  type Address,
  type CloseReason,
  type Connection,
  type ConnectionEvents,
  type Listener,
  type Transport,
} from './transport.ts';

const REASONS: Readonly<Record<string, CloseReason>> = {
  ECONNREFUSED: 'refused',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  ENOTFOUND: 'host_unknown',
  EAI_AGAIN: 'host_unknown',
  EHOSTDOWN: 'unreachable',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
  ETIMEDOUT: 'timeout',
};

/** A `Connection` over a socket that is connected or still connecting. */
export class SocketConnection implements Connection {
  readonly remote: string;
  readonly #socket: Socket;

  constructor(socket: Socket, remote: string, events: ConnectionEvents) {
    this.#socket = socket;
    this.remote = remote;
    let reason: CloseReason = 'closed';
    // Each frame becomes a view of this chunk, and views of a Uint8Array are cheaper to create than views of a Buffer.
    socket.on('data', ({ buffer, byteOffset, length }: Buffer) =>
      events.onBytes(new Uint8Array(buffer, byteOffset, length)),
    );
    socket.on('drain', () => events.onDrain());
    socket.on('error', (error) => (reason = closeReason(error)));
    socket.on('close', () => events.onClose(reason));
  }

  get isLocal(): boolean {
    const { remoteAddress, localAddress } = this.#socket;
    return remoteAddress !== undefined && (remoteAddress === localAddress || isLoopback(remoteAddress));
  }

  user(): Promise<number | null> {
    return userOfSocket(this.#socket);
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  write(bytes: Uint8Array, onWritten?: () => void): boolean {
    if (!this.#socket.writable) return true;
    return this.#socket.write(bytes, onWritten);
  }

  close(lingerMs = 0): void {
    if (lingerMs === 0) this.#socket.destroySoon();
    else this.#socket.end(() => realEnv.setTimer(lingerMs, () => this.destroy(), true));
  }

  destroy(): void {
    this.#socket.destroy();
  }
}

export const tcpTransport: Transport = {
  async listen(address, onConnection): Promise<Listener> {
    const server = createServer({ noDelay: true, keepAlive: true }, (socket) => {
      const remote = `${socket.remoteAddress ?? '?'}:${socket.remotePort ?? 0}`;
      const events: { to: ConnectionEvents | null } = { to: null };
      const connection = new SocketConnection(socket, remote, forwardEvents(events));
      events.to = onConnection(connection);
    });
    await listenOn(server, address);
    return {
      host: (server.address() as AddressInfo).address,
      port: (server.address() as AddressInfo).port,
      close: () => new Promise((resolve) => server.close(() => resolve())),
    };
  },

  dial(address, events): Connection {
    const socket = createConnection({
      host: addressOf(address.host),
      port: address.port,
      noDelay: true,
      keepAlive: true,
    });
    socket.on('connect', () => events.onOpen());
    return new SocketConnection(socket, `${address.host}:${address.port}`, events);
  },
};

/**
 * Forwards events to a handler that is assigned after the connection is created. None is lost, because sockets emit
 * nothing in the same event loop turn.
 */
function forwardEvents(events: { to: ConnectionEvents | null }): ConnectionEvents {
  return {
    onOpen: () => undefined,
    onBytes: (bytes) => events.to?.onBytes(bytes),
    onDrain: () => events.to?.onDrain(),
    onClose: (reason) => events.to?.onClose(reason),
  };
}

/** @throws `port_in_use`, `port_forbidden`, `bad_address` or `listen_failed` */
export function listenOn(server: Server, address: Address): Promise<void> {
  return new Promise((resolve, reject) => {
    const onFailure = (error: Error): void => reject(listenError(error, address));
    server.once('error', onFailure);
    server.listen({ host: addressOf(address.host), port: address.port, exclusive: true }, () => {
      server.off('error', onFailure);
      // A failed accept (no file descriptors left, for example) loses that connection, not the node.
      server.on('error', () => undefined);
      resolve();
    });
  });
}

function listenError(cause: Error, { host, port }: Address): QuorateError {
  const details = { host, port };
  switch (errorCode(cause)) {
    case 'EADDRINUSE':
      return runtimeError('port_in_use', details, cause);
    case 'EACCES':
      return runtimeError('port_forbidden', details, cause);
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
      return runtimeError('bad_address', details, cause);
    default:
      return runtimeError('listen_failed', { ...details, why: cause.message }, cause);
  }
}

export function closeReason(error: Error): CloseReason {
  const code = errorCode(error);
  return REASONS[code] ?? (code === '' ? 'error' : code.toLowerCase());
}

/** Dialing a host with several addresses fails with an AggregateError, in which case the first cause is used. */
function errorCode(error: Error): string {
  const code = (error as { code?: unknown }).code;
  if (typeof code === 'string') return code;
  const first = (error as { errors?: readonly unknown[] }).errors?.[0];
  return first instanceof Error ? errorCode(first) : '';
}

// Linux lists the owner of each socket in a kernel table, which identifies the user at the other end of a local
// connection. On other systems the user is unknown.

/**
 * The `readFile` of `fs/promises` stops at the first short read in Node.js 20.12, and /proc returns one page per read.
 */
const readFile = promisify(readFileThen);
const TABLES: readonly string[] = ['/proc/net/tcp', '/proc/net/tcp6'];
const LOOPBACK_6 = '01000000'.padStart(32, '0');
/** The prefix of an IPv4-mapped address in the IPv6 table. */
const MAPPED = 'FFFF0000'.padStart(24, '0');
/** Captures both endpoints and the user id of an established socket (state 01). Closed sockets are listed as root's. */
const ROW = new RegExp(`: (?:${MAPPED})?(\\S+) (?:${MAPPED})?(\\S+) 01 \\S+ \\S+ \\S+ +(\\d+)`, 'g');

/** User ids, keyed by the two endpoints of a socket. */
type Users = ReadonlyMap<string, number>;

let reading: Promise<Users> | null = null;
let next: Promise<Users> | null = null;

/** Returns the id of the OS user at the other end of a local socket, or null if it is unknown. */
export async function userOfSocket(socket: Socket): Promise<number | null> {
  const [other, own] = [
    endText(socket.remoteAddress, socket.remotePort),
    endText(socket.localAddress, socket.localPort),
  ];
  if (other === null || own === null) return null;
  return (await readTables()).get(`${other} ${own}`) ?? null;
}

function endText(address = '', port = 0): string | null {
  const bytes = /(?:\d+\.){3}\d+$/.exec(address)?.[0].split('.').map(Number).reverse();
  const host = address === '::1' ? LOOPBACK_6 : bytes && Buffer.from(bytes).toString('hex');
  return host === undefined ? null : `${host}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}

/**
 * Returns a snapshot that is taken after this call. Concurrent callers share one read, because other users can make the
 * tables arbitrarily long.
 */
function readTables(): Promise<Users> {
  next ??= (reading ?? Promise.resolve()).then(() => {
    next = null;
    reading = Promise.all(TABLES.map((path) => readFile(path, 'latin1').catch(() => ''))).then(
      (texts) =>
        new Map(Array.from(texts.join('').matchAll(ROW), ([, one, other, user]) => [`${one} ${other}`, Number(user)])),
    );
    return reading;
  });
  return next;
}
