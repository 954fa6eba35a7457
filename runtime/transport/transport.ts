/**
 * Byte streams between nodes, as the distribution needs them: listen, dial, write, close. Everything above is the
 * same over TCP, inside one process and in simulation.
 *
 * Contract of every implementation:
 * - bytes of one connection arrive in order, cut anywhere;
 * - no event is called from inside `dial` or `write`; `onClose` comes exactly once and is the last event, also after
 *   `close` or `destroy` by our own side;
 * - reasons are stable lower-case words (see `CloseReason`), never a platform's message.
 */
import { QuorateError } from '../errors.ts';
import { RUNTIME_LOG, type ConnectionFields } from '../log-messages.ts';
import { logTextOf, type EventOf } from '../log-table.ts';
import { plainText } from '../plain-text.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/**
 * Why a connection ended: `closed` (in order, by either side), `refused`, `host_unknown`, `unreachable`, `reset`,
 * `timeout`, or another lower-case code of the system. Over TLS also `tls_no_certificate` and `tls_bad_certificate`
 * (what the other side showed), `tls_wrong_host`, `tls_refused` (the other side does not take our certificate),
 * `tls_failed`.
 */
export type CloseReason = string;

export type ConnectionFailure = EventOf<ConnectionFields>;

/** The error for the `refused` event and for `distChannel`. `node` is the name that the peer gave, if any. */
export function connectionError(failure: ConnectionFailure, remote: string, node: string | null = null): QuorateError {
  const peer = plainText(node ?? remote);
  const { code, ...fields } = failure;
  const message = plainText(logTextOf(RUNTIME_LOG, { ...failure, peer, remote }));
  return new QuorateError(code, message, { details: { ...fields, peer, remote } });
}

/** A dial that fails so says nothing of the other side. */
export function isOutOfHandles(reason: CloseReason): boolean {
  return reason === 'emfile' || reason === 'enfile';
}

/** Nor does one that this machine blocks: by a rule of its firewall, a route that forbids, a network that is down. */
export const BLOCKED_HERE: readonly CloseReason[] = ['eacces', 'eperm', 'einval', 'enetdown'];

export interface ConnectionEvents {
  /** A dialled connection is there. Not called for accepted ones. */
  onOpen(): void;
  /** The bytes are the receiver's to keep. */
  onBytes(bytes: Uint8Array): void;
  /** Everything that was buffered went out, after a `write` that answered false. */
  onDrain(): void;
  /** `error`: when there is more to say than the reason. */
  onClose(reason: CloseReason, error?: QuorateError): void;
}

/** For a connection that is closed at once. */
export const NO_EVENTS: ConnectionEvents = {
  onOpen: () => undefined,
  onBytes: () => undefined,
  onDrain: () => undefined,
  onClose: () => undefined,
};

export interface Connection {
  /** The other end, for messages only: `127.0.0.1:4369`. */
  readonly remote: string;
  /** Whether the other end is on this machine too; absent: nobody knows. */
  readonly isLocal?: boolean;
  /** The number of the user whose program the other end is; null, or no such function: nobody knows. */
  user?(): Promise<number | null>;
  /** Bytes taken by `write` that the system has not taken yet. */
  readonly bufferedBytes: number;
  /**
   * Takes bytes; they must not be changed until `onWritten` is called. False: the buffer is over its mark, `onDrain`
   * will follow. After the connection has ended it does nothing and `onWritten` may never be called.
   */
  write(bytes: Uint8Array, onWritten?: () => void): boolean;
  /**
   * Ends the connection when what was written has gone out. With `lingerMs` it reads on for so long, or until the other
   * side has ended too: what comes to a closed socket has the system drop all that it has not delivered yet.
   */
  close(lingerMs?: number): void;
  /** Ends the connection now; what was not sent is lost. */
  destroy(): void;
}

export interface Listener {
  /** The address that a name has turned out to be, where that is known. */
  readonly host?: string | undefined;
  /** The port in use, also when port 0 (any) was asked for. */
  readonly port: number;
  /** Stops accepting. Connections that exist go on. */
  close(): Promise<void>;
}

export interface Transport {
  /**
   * Bytes of the length before a message of the distribution handshake: 2, and 4 over TLS, as OTP has it. Default 2.
   */
  readonly handshakeLengthBytes?: 2 | 4;
  /**
   * @param onConnection gives back the events of an accepted connection.
   * @throws `port_in_use`, `port_forbidden`, `bad_address` or `listen_failed` (a rejected promise).
   */
  listen(address: Address, onConnection: (connection: Connection) => ConnectionEvents): Promise<Listener>;
  /** Starts a connection; `onOpen` or `onClose` follows. There is no timeout here: the caller has one. */
  dial(address: Address, events: ConnectionEvents): Connection;
}

/** Whether a host name or address refers to the loopback interface. */
export function isLoopback(host: string): boolean {
  return /^(?:(?:::ffff:)?127\.[\d.]+|::1|localhost)$/i.test(host);
}

/** `localhost` is 127.0.0.1 only, to who listens and who dials: at the same port of `::1` any other user may wait. */
export function addressOf(host: string): string {
  return host.toLowerCase() === 'localhost' ? '127.0.0.1' : host;
}

export const EVERYWHERE: readonly string[] = ['0.0.0.0', '::', ''];
