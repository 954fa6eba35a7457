/**
 * The mutual TLS transport. Each side presents a certificate and accepts only certificates from the configured CAs. The
 * dialing side also verifies the host. No data reaches the distribution before the peer is verified.
 *
 * It is compatible with Erlang nodes that run with `-proto_dist inet_tls`. Those nodes match the host only against the
 * DNS names in a certificate, so a node that they dial needs a host name rather than an IP address in its name.
 *
 * An incoming connection is passed to the distribution before the TLS handshake. A client that never completes the
 * handshake is therefore subject to the same limits as any other silent client.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, createServer } from 'node:tls';
import type { SecureContextOptions, Server, TLSSocket } from 'node:tls';
import type { QuorateError } from '../errors.ts';
import { contextOf, watchPems, type Pems, type Report } from './certificates.ts';
import {
  addressOf,
  connectionError,
  type Address,
  type CloseReason,
  type Connection,
  type ConnectionEvents,
  type ConnectionFailure,
  type Transport,
} from './transport.ts';
import { closeReason, listenOn, SocketConnection } from './tcp.ts';

const HANDSHAKE_TIMEOUT_MS = 7_000;

/** Creates the transport. While it listens, it reloads renewed certificate files. */
export function createTlsTransport(first: Pems, report: Report): Transport {
  let pems = first;
  return {
    handshakeLengthBytes: 4,
    async listen(address, onConnection) {
      const server = createTlsServer(pems, onConnection);
      await listenOn(server, address);
      const watch = watchPems(pems, (renewed) => server.setSecureContext(serverContextOf((pems = renewed))), report);
      return {
        port: (server.address() as { port: number }).port,
        close() {
          watch.cancel();
          return new Promise((resolve) => server.close(() => resolve()));
        },
      };
    },
    dial: (address, events) => dialTls(contextOf(pems), address, events, pems.verifyHost ?? true),
  };
}

/** Disables session resumption, so that every connection must present a certificate and prove that it has the key. */
function serverContextOf(pems: Pems): SecureContextOptions {
  return { ...contextOf(pems), secureOptions: constants.SSL_OP_NO_TICKET };
}

function createTlsServer(pems: Pems, onConnection: (connection: Connection) => ConnectionEvents): Server {
  // `verifyClient` checks the certificates, because `rejectUnauthorized` would not report why a client was rejected.
  const server = createServer({
    ...serverContextOf(pems),
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    noDelay: true,
    keepAlive: true,
  });
  const accepted = new Map<string, AcceptedConnection>();
  server.on('connection', (raw: Socket) => {
    const key = endsOf(raw);
    const connection = new AcceptedConnection(raw, endOf(raw));
    accepted.set(key, connection);
    raw.once('close', () => {
      if (accepted.get(key) === connection) accepted.delete(key);
    });
    connection.events = onConnection(connection);
  });
  server.on('secureConnection', (socket) => {
    // A refused or reset socket can still emit errors. Before Node.js 20.20, they would crash the application.
    socket.on('error', () => undefined);
    accepted.get(endsOf(socket))?.onSecure(socket);
  });
  server.on('tlsClientError', (error, socket) => accepted.get(endsOf(socket))?.onFailure(error));
  return server;
}

/** An incoming connection. It exists before the TLS handshake, but carries no data until the client is verified. */
class AcceptedConnection implements Connection {
  readonly remote: string;
  events: ConnectionEvents | null = null;
  readonly #raw: Socket;
  #secure: SocketConnection | null = null;
  #reason: CloseReason = 'closed';
  #error: QuorateError | undefined;

  constructor(raw: Socket, remote: string) {
    this.#raw = raw;
    this.remote = remote;
    raw.on('error', (error) => (this.#reason = closeReason(error)));
    raw.on('close', () => {
      if (this.#secure === null) this.events?.onClose(this.#reason, this.#error);
    });
  }

  get bufferedBytes(): number {
    return this.#secure?.bufferedBytes ?? 0;
  }

  onSecure(socket: TLSSocket): void {
    const wrong = verifyClient(socket);
    if (wrong === null) {
      this.#secure = new SocketConnection(socket, this.remote, {
        onOpen: () => undefined,
        onBytes: (bytes) => this.events?.onBytes(bytes),
        onDrain: () => this.events?.onDrain(),
        onClose: (reason) => this.events?.onClose(reason),
      });
      return;
    }
    this.#refuse(wrong);
    socket.destroy();
  }

  onFailure(error: Error): void {
    this.#refuse({ code: 'tls_failed', detail: reasonOf(error) });
  }

  write(bytes: Uint8Array, onWritten?: () => void): boolean {
    return this.#secure?.write(bytes, onWritten) ?? true;
  }

  close(lingerMs?: number): void {
    if (this.#secure === null) this.#raw.destroy();
    else this.#secure.close(lingerMs);
  }

  destroy(): void {
    if (this.#secure === null) this.#raw.destroy();
    else this.#secure.destroy();
  }

  #refuse(failure: ConnectionFailure): void {
    this.#reason = failure.code;
    this.#error = connectionError(failure, this.remote);
  }
}

function verifyClient(socket: TLSSocket): ConnectionFailure | null {
  // This check comes first because Node.js reports a resumed session as `authorized` even without a certificate.
  if (Object.keys(socket.getPeerCertificate()).length === 0) return { code: 'tls_no_certificate' };
  return socket.authorized ? null : { code: 'tls_bad_certificate', verifyError: String(socket.authorizationError) };
}

function dialTls(
  secure: SecureContextOptions,
  address: Address,
  events: ConnectionEvents,
  verifyHost: boolean,
): Connection {
  const { host, port } = address;
  const remote = `${host}:${port}`;
  const socket = connect({
    ...secure,
    host: addressOf(host),
    ...(addressOf(host) === host ? {} : { servername: host }),
    port,
    rejectUnauthorized: true,
    ...(verifyHost ? {} : { checkServerIdentity: () => undefined }),
  });
  socket.setNoDelay(true).setKeepAlive(true);
  const seen = { secure: false, bytes: false };
  let failure: Error | null = null;
  socket.on('secureConnect', () => {
    seen.secure = true;
    events.onOpen();
  });
  socket.on('error', (error) => (failure = error));
  return new SocketConnection(socket, remote, {
    onOpen: () => undefined,
    onBytes(bytes) {
      seen.bytes = true;
      events.onBytes(bytes);
    },
    onDrain: () => events.onDrain(),
    onClose(reason) {
      const tls = dialFailure(failure, seen.secure, seen.bytes, Boolean(socket.authorizationError));
      if (tls === null) return events.onClose(reason);
      events.onClose(tls.code, connectionError(tls, remote));
    },
  });
}

/** Returns the TLS failure that ended a dialed connection, or null if the cause was not TLS. */
function dialFailure(
  failure: Error | null,
  secured: boolean,
  answered: boolean,
  distrusted: boolean,
): ConnectionFailure | null {
  const code = failure === null ? '' : String((failure as { code?: unknown }).code);
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return { code: 'tls_wrong_host' };
  if (code.includes('ALERT') || (secured && !answered))
    return { code: 'tls_refused', alert: failure && reasonOf(failure) };
  if (code.startsWith('ERR_SSL') || (code === 'ECONNRESET' && !secured))
    return { code: 'tls_failed', detail: reasonOf(failure as Error) };
  return distrusted ? { code: 'tls_bad_certificate', verifyError: code } : null;
}

/** OpenSSL's messages are long, colon-separated lists, so the short `reason` is preferred. */
function reasonOf(error: Error): string {
  const { reason } = error as { reason?: unknown };
  return typeof reason === 'string' ? reason : error.message;
}

function endOf(socket: Socket): string {
  return `${socket.remoteAddress ?? '?'}:${socket.remotePort ?? 0}`;
}

/** Identifies a connection. The local address is included because one remote port can connect to several of them. */
function endsOf(socket: Socket): string {
  return `${endOf(socket)} ${socket.localAddress ?? '?'}`;
}
