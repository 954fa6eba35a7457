/**
 * The transport over TLS: the streams of TCP, encrypted, with a certificate on both sides. Each side shows its own and
 * takes only one that the given authorities signed; the dialling side also looks whether it is for the host it dialled.
 * Nothing that came before that is decided reaches the distribution. Nodes of OTP with `-proto_dist inet_tls` speak the
 * same; as clients they compare a node's host with the DNS names in its certificate only, so nodes that they dial need
 * names with a host name, not an address.
 *
 * An accepted connection counts from its first byte on: whoever never finishes the TLS handshake is subject to the
 * limits of the distribution on silent connections, like everybody else.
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

/** While it listens, renewed files are taken up. */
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

/** No session is resumed: every connection shows a certificate, and that it has the key. */
function serverContextOf(pems: Pems): SecureContextOptions {
  return { ...contextOf(pems), secureOptions: constants.SSL_OP_NO_TICKET };
}

function createTlsServer(pems: Pems, onConnection: (connection: Connection) => ConnectionEvents): Server {
  // Certificates are judged by `whatIsWrong`: a server that rejects by itself does not say why.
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
    // Also one that is refused, or was reset, has errors yet; before 20.20 Node leaves them to end the program.
    socket.on('error', () => undefined);
    accepted.get(endsOf(socket))?.onSecure(socket);
  });
  server.on('tlsClientError', (error, socket) => accepted.get(endsOf(socket))?.onFailure(error));
  return server;
}

/** From the first byte on: what comes before the other side is known to be trusted goes nowhere. */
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
    const wrong = whatIsWrong(socket);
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
    this.#refuse({ code: 'tls_failed', detail: lastLine(error) });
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

function whatIsWrong(socket: TLSSocket): ConnectionFailure | null {
  // Asked first: of a resumed session Node says `authorized` also when there was no certificate.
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

/** What about TLS made a dialled connection end; null when it was not TLS. */
function dialFailure(
  failure: Error | null,
  secured: boolean,
  answered: boolean,
  distrusted: boolean,
): ConnectionFailure | null {
  const code = failure === null ? '' : String((failure as { code?: unknown }).code);
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return { code: 'tls_wrong_host' };
  if (code.includes('ALERT') || (secured && !answered))
    return { code: 'tls_refused', alert: failure && lastLine(failure) };
  if (code.startsWith('ERR_SSL') || (code === 'ECONNRESET' && !secured))
    return { code: 'tls_failed', detail: lastLine(failure as Error) };
  return distrusted ? { code: 'tls_bad_certificate', verifyError: code } : null;
}

/** OpenSSL's messages are long lists with colons; the reason is the last part. */
function lastLine(error: Error): string {
  const { reason } = error as { reason?: unknown };
  return typeof reason === 'string' ? reason : error.message;
}

function endOf(socket: Socket): string {
  return `${socket.remoteAddress ?? '?'}:${socket.remotePort ?? 0}`;
}

/** One port over there can be connected to several addresses here at once. */
function endsOf(socket: Socket): string {
  return `${endOf(socket)} ${socket.localAddress ?? '?'}`;
}
