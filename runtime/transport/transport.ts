/**
 * The interface for byte streams between nodes. The layers above work the same over TCP, TLS and simulated networks.
 *
 * Every implementation guarantees:
 *
 * - The bytes of a connection arrive in order, in chunks of any size.
 * - No event is emitted synchronously from `dial` or `write`.
 * - `onClose` is called exactly once and is the last event, even after a local `close` or `destroy`.
 * - Close reasons are stable lowercase codes (see `CloseReason`), never platform-specific messages.
 */
import { QuorateError } from '../errors.ts';
import { RUNTIME_LOG, type ConnectionFields } from '../log-messages.ts';
import { logTextOf, type EventOf } from '../log-table.ts';
import { plainText } from '../plain-text.ts';

/** The host and TCP port of a node. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/**
 * Why a connection ended: `closed` (gracefully, by either side), `refused`, `host_unknown`, `unreachable`, `reset`,
 * `timeout`, or another system error code in lowercase. TLS adds these reasons:
 *
 * - `tls_no_certificate`, `tls_bad_certificate` and `tls_wrong_host`: this node rejected the peer's certificate.
 * - `tls_refused`: the peer rejected this node's certificate.
 * - `tls_failed`: the TLS handshake failed for another reason.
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

/**
 * Whether a dial failed because this machine ran out of file descriptors. Such a failure says nothing about the peer.
 */
export function isOutOfDescriptors(reason: CloseReason): boolean {
  return reason === 'emfile' || reason === 'enfile';
}

/**
 * The reasons for a dial that this machine blocked, through a firewall rule, a route or a network that is down. Such a
 * failure says nothing about the peer.
 */
export const LOCALLY_BLOCKED: readonly CloseReason[] = ['eacces', 'eperm', 'einval', 'enetdown'];

/** The handlers that a `Transport` calls for the events of one connection. */
export interface ConnectionEvents {
  /** Called when a dialed connection is established. It is not called for accepted connections. */
  onOpen(): void;
  /** Called with incoming bytes. The receiver may keep them. */
  onBytes(bytes: Uint8Array): void;
  /** Called when the write buffer is empty again after `write` has returned false. */
  onDrain(): void;
  /** Called when the connection has ended. `error` has the details of a failure, if any. */
  onClose(reason: CloseReason, error?: QuorateError): void;
}

/** Event handlers that do nothing, for a connection that is closed immediately. */
export const NO_EVENTS: ConnectionEvents = {
  onOpen: () => undefined,
  onBytes: () => undefined,
  onDrain: () => undefined,
  onClose: () => undefined,
};

/** A byte stream to another node, as `Transport.dial` returns it. */
export interface Connection {
  /** The peer's address for use in messages, such as `127.0.0.1:4369`. */
  readonly remote: string;
  /** Whether the peer is on this machine. Absent if that is unknown. */
  readonly isLocal?: boolean;
  /** Set on the connections of a `Relay`. */
  readonly isRelayed?: true;
  /** Returns the id of the OS user that runs the peer, or null if it is unknown. */
  user?(): Promise<number | null>;
  /** The number of written bytes that have not been passed to the operating system yet. */
  readonly bufferedBytes: number;
  /**
   * Queues bytes, which must not be modified until `onWritten` is called. Returns false if the buffer is full, and
   * `onDrain` follows. After the connection has ended, it does nothing and `onWritten` may never be called.
   */
  write(bytes: Uint8Array, onWritten?: () => void): boolean;
  /**
   * Closes the connection after the written bytes have been sent. With `lingerMs`, it keeps reading for that long or
   * until the peer closes. Otherwise data that arrives at the closed socket makes the operating system discard
   * undelivered bytes.
   */
  close(lingerMs?: number): void;
  /** Closes the connection immediately and discards unsent bytes. */
  destroy(): void;
}

/** A listening socket, as `Transport.listen` returns it. */
export interface Listener {
  /** The IP address that the listener is bound to, if it is known. */
  readonly host?: string | undefined;
  /** The bound port. If port 0 was requested, this is the port that was assigned. */
  readonly port: number;
  /** Stops accepting connections. Existing connections stay open. */
  close(): Promise<void>;
}

/** Carries ordered byte streams between nodes. The library provides TCP and TLS, and simulations provide their own. */
export interface Transport {
  /** The size of the length prefix of handshake messages. As in OTP, it is 2 over TCP and 4 over TLS. Default 2. */
  readonly handshakeLengthBytes?: 2 | 4;
  /**
   * Listens on an address. Rejects with `port_in_use`, `port_forbidden`, `bad_address` or `listen_failed`.
   *
   * @param onConnection Returns the event handlers for an accepted connection.
   */
  listen(address: Address, onConnection: (connection: Connection) => ConnectionEvents): Promise<Listener>;
  /** Starts to connect, and later calls `onOpen` or `onClose`. The caller is responsible for a timeout. */
  dial(address: Address, events: ConnectionEvents): Connection;
}

/** Whether a host name or address refers to the loopback interface. */
export function isLoopback(host: string): boolean {
  return /^(?:(?:::ffff:)?127\.[\d.]+|::1|localhost)$/i.test(host);
}

/**
 * Maps `localhost` to 127.0.0.1 for both listening and dialing. Another user could listen on the same port of `::1`.
 */
export function addressOf(host: string): string {
  return host.toLowerCase() === 'localhost' ? '127.0.0.1' : host;
}

export const WILDCARD_HOSTS: readonly string[] = ['0.0.0.0', '::', ''];
