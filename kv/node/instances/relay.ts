/**
 * Connects instances that cannot dial each other, through the datagrams of the backend. The distribution protocol runs
 * over these connections unchanged, including its handshake.
 *
 * Leases take the place of heartbeats. When a lease ends, both its owner and the other instances drop their streams.
 */
import type { Env } from '../../../runtime/index.ts';
import type { Connection, ConnectionEvents, Relay } from '../../../runtime/internal.ts';
import { randomId } from '../../random-id.ts';
import { RelayStream, type Packet } from './relay-stream.ts';

export interface RelayHost {
  readonly env: Env;
  readonly node: string;
  /** The instances that may be dialed. */
  nodes(): readonly string[];
  post(node: string, datagram: string): void;
  accept(connection: Connection): ConnectionEvents;
}

/** A datagram is `SENDER STREAM KIND ACK NUMBER BYTES`. Node names contain no spaces. */
const HEADER = /^(\S+) (\w+) (segment|ack|reset) (\d+) (\d+) /;

/** An instance may dial this long before its lease is known here. */
const STRANGER_MS = 5000;

interface Open {
  readonly peer: string;
  readonly stream: RelayStream;
  readonly sinceMs: number;
}

export class BackendRelay implements Relay {
  readonly #host: RelayHost;
  /** By the random id that the dialing side has chosen. */
  readonly #streams = new Map<string, Open>();

  constructor(host: RelayHost) {
    this.#host = host;
  }

  nodes(): readonly string[] {
    return this.#host.nodes();
  }

  dial(node: string, events: ConnectionEvents): Connection {
    const stream = this.#open(node, randomId(this.#host.env));
    stream.events = events;
    this.#host.env.defer(() => events.onOpen());
    return stream;
  }

  receive(datagram: string): void {
    const [header, peer = '', id = '', kind, ack, number] = HEADER.exec(datagram) ?? [];
    if (header === undefined) return;
    const packet = { kind, ack: Number(ack), number: Number(number), bytes: datagram.slice(header.length) } as Packet;
    const known = this.#streams.get(id)?.stream;
    if (known !== undefined) return known.onPacket(packet);
    if (packet.kind === 'segment' && packet.number === 0 && packet.ack === 0) {
      const stream = this.#open(peer, id);
      stream.events = this.#host.accept(stream);
      stream.onPacket(packet);
    } else if (kind !== 'reset') this.#send(peer, id, { kind: 'reset' });
  }

  /** Drops the streams to an instance whose lease has ended. For this node, it drops those to all instances. */
  drop(node: string, openedBeforeMs: number = Infinity): void {
    for (const [id, { peer, stream, sinceMs }] of this.#streams) {
      if (sinceMs >= openedBeforeMs || (node !== peer && node !== this.#host.node)) continue;
      this.#send(peer, id, { kind: 'reset' });
      stream.abort('net_tick_timeout');
    }
  }

  /** Drops the streams to nodes that have no lease. */
  keepOnly(nodes: readonly string[]): void {
    const beforeMs = this.#host.env.now() - STRANGER_MS;
    for (const { peer, sinceMs } of this.#streams.values())
      if (sinceMs < beforeMs && !nodes.includes(peer)) this.drop(peer);
  }

  #open(peer: string, id: string): RelayStream {
    const stream = new RelayStream(peer, {
      env: this.#host.env,
      send: (packet) => this.#send(peer, id, packet),
      forget: () => this.#streams.delete(id),
    });
    this.#streams.set(id, { peer, stream, sinceMs: this.#host.env.now() });
    return stream;
  }

  #send(peer: string, id: string, packet: Packet): void {
    const { kind, ack, number, bytes } = { ack: 0, number: 0, bytes: '', ...packet };
    this.#host.post(peer, `${this.#host.node} ${id} ${kind} ${ack} ${number} ${bytes}`);
  }
}
