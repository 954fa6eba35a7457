/**
 * Accepts connections for the embedded EPMD and the EPMD proxy. Each connection carries one request.
 *
 * Clients are untrusted, so the request size, the duration of a request and the number of pending requests are limited.
 * At the limit, the oldest pending connection is closed.
 */
import { ByteFields, joinBytes } from './byte-fields.ts';
import { EPMD_REQUEST_BYTES_MAX, parseEpmdRequest, type EpmdRequest } from './epmd-messages.ts';
import type { Address, Connection, ConnectionEvents, Listener, Transport } from '../transport/transport.ts';
import type { Env } from '../env.ts';

const REQUEST_TIMEOUT_MS = 5_000;
const PENDING_MAX = 250;

export interface EpmdReply {
  readonly bytes: Uint8Array;
  /** If set, the connection stays open after the reply, and this function is called when it ends. */
  readonly onEnd?: () => void;
}

export type EpmdAnswerer = (request: EpmdRequest, connection: Connection) => EpmdReply | Promise<EpmdReply>;

/** @throws `port_in_use` and the other codes of `Transport.listen` */
export async function listenForRequests(
  transport: Transport,
  env: Env,
  address: Address,
  answer: EpmdAnswerer,
): Promise<Listener> {
  const open = new Set<Connection>();
  const pending = new Set<Connection>();
  const listener = await transport.listen(address, (connection) => {
    const [oldest] = pending;
    if (oldest !== undefined && pending.size >= PENDING_MAX) {
      pending.delete(oldest);
      oldest.destroy();
    }
    open.add(connection);
    pending.add(connection);
    return serve(env, connection, answer, {
      onKept: () => pending.delete(connection),
      onEnd: () => {
        pending.delete(connection);
        open.delete(connection);
      },
    });
  });
  return {
    host: listener.host,
    port: listener.port,
    close: () => {
      const closed = listener.close();
      for (const connection of open) connection.destroy();
      return closed;
    },
  };
}

function serve(
  env: Env,
  connection: Connection,
  answer: EpmdAnswerer,
  { onKept, onEnd }: { onKept(): void; onEnd(): void },
): ConnectionEvents {
  let received: Uint8Array = new Uint8Array(0);
  let isDone = false;
  let hasEnded = false;
  let release: (() => void) | undefined;
  const timer = env.setTimer(REQUEST_TIMEOUT_MS, () => connection.destroy(), true);
  const reply = (given: EpmdReply): void => {
    if (hasEnded) return given.onEnd?.();
    release = given.onEnd;
    connection.write(given.bytes);
    if (release === undefined) return connection.close();
    timer.cancel();
    onKept();
  };
  return {
    onOpen: () => undefined,
    onDrain: () => undefined,
    onBytes: (bytes) => {
      if (isDone) return connection.destroy();
      received = joinBytes(received, bytes.subarray(0, EPMD_REQUEST_BYTES_MAX + 2));
      const fields = new ByteFields(received);
      const size = fields.u16();
      if (fields.ok && size > EPMD_REQUEST_BYTES_MAX) return connection.destroy();
      if (!fields.ok || fields.left < size) return;
      isDone = true;
      const request = parseEpmdRequest(fields.bytes(size));
      if (request === null) return connection.destroy();
      Promise.resolve(answer(request, connection)).then(reply, () => connection.destroy());
    },
    onClose: () => {
      hasEnded = true;
      timer.cancel();
      onEnd();
      release?.();
    },
  };
}
