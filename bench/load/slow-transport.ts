/** A TCP transport with added latency. */
import { tcpTransport } from '../../runtime/transport/tcp.ts';
import type { ConnectionEvents, Transport } from '../../runtime/transport/transport.ts';

/** Delays all incoming data by `delayMs`, and keeps its order. */
export function slowTransport(delayMs: number): Transport {
  const late = (events: ConnectionEvents): ConnectionEvents => ({
    onOpen: () => events.onOpen(),
    onDrain: () => events.onDrain(),
    onBytes: (bytes) => void setTimeout(() => events.onBytes(bytes), delayMs),
    onClose: (reason) => void setTimeout(() => events.onClose(reason), delayMs),
  });
  return {
    listen: (address, onConnection) => tcpTransport.listen(address, (connection) => late(onConnection(connection))),
    dial: (address, events) => tcpTransport.dial(address, late(events)),
  };
}
