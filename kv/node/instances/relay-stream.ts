/**
 * An ordered byte stream over datagrams that may be lost, repeated or reordered. Each side numbers its segments, and
 * repeats them until the other side has acknowledged them. An idle stream sends nothing.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { NO_EVENTS, type Connection, type ConnectionEvents } from '../../../runtime/internal.ts';

/** `ack` is the number of segments that the sender has received in order. A segment without bytes ends the stream. */
export type Packet =
  | { readonly kind: 'segment'; readonly ack: number; readonly number: number; readonly bytes: string }
  | { readonly kind: 'ack'; readonly ack: number }
  /** The sender does not know the stream. This also acknowledges the end of a stream. */
  | { readonly kind: 'reset' };

export interface StreamHost {
  readonly env: Env;
  send(packet: Packet): void;
  /** The stream needs no more packets. */
  forget(): void;
}

const SEGMENT_BYTES = 256 * 1024;
/** The most bytes that are in the backend for one stream. */
const WINDOW_BYTES = 4 * SEGMENT_BYTES;
/** An acknowledgment waits this long for a segment that can carry it. */
const ACK_MS = 100;
/** Behind a pooler, an idle instance fetches its datagrams after up to 500 ms. */
const RESEND_MS = 1000;
const RESEND_MS_MAX = 4000;
/** A peer that has not answered at all by the third attempt counts as gone, although its lease is live. */
const OPENING_ATTEMPTS = 3;

export class RelayStream implements Connection {
  readonly remote: string;
  readonly isRelayed = true;
  bufferedBytes = 0;
  events: ConnectionEvents = NO_EVENTS;
  readonly #host: StreamHost;
  /** The segments that wait for room in the window. */
  #unsent: string[] = [];
  /** The segments from number `#acked` on. */
  readonly #unacked: string[] = [];
  #acked = 0;
  #received = 0;
  readonly #early = new Map<number, string>();
  #owedBytes = 0;
  #attempts = 1;
  #ackTimer: TimerHandle | null = null;
  #resendTimer: TimerHandle | null = null;
  #isClosed = false;
  #onWritten: (() => void)[] = [];

  constructor(peer: string, host: StreamHost) {
    this.remote = `${peer} (relay)`;
    this.#host = host;
  }

  write(bytes: Uint8Array, onWritten?: () => void): boolean {
    if (this.#isClosed) return true;
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at < bytes.length; at += SEGMENT_BYTES)
      this.#unsent.push(buffer.toString('latin1', at, at + SEGMENT_BYTES));
    this.bufferedBytes += bytes.length;
    this.#fillWindow();
    if (onWritten !== undefined && this.bufferedBytes > 0) this.#onWritten.push(onWritten);
    else if (onWritten !== undefined) this.#host.env.defer(onWritten);
    return this.bufferedBytes === 0;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#report('closed');
    this.#unsent.push('');
    this.#fillWindow();
  }

  destroy(): void {
    this.#unsent = this.#unsent.filter((bytes) => bytes === '');
    this.bufferedBytes = 0;
    this.close();
    this.#fillWindow();
  }

  /** Ends the stream without telling the peer. */
  abort(reason: string): void {
    this.#report(reason);
    this.#ackTimer?.cancel();
    this.#resendTimer?.cancel();
    this.#host.forget();
  }

  onPacket(packet: Packet): void {
    if (packet.kind === 'reset') return this.abort('reset');
    this.#onAck(packet.ack);
    if (packet.kind === 'segment') this.#onSegment(packet.number, packet.bytes);
  }

  #onSegment(number: number, segment: string): void {
    if (number >= this.#received) this.#early.set(number, segment);
    this.#ackTimer ??= this.#host.env.setTimer(ACK_MS, () => this.#send({ kind: 'ack', ack: this.#received }), true);
    for (let bytes; (bytes = this.#early.get(this.#received)) !== undefined;) {
      this.#early.delete(this.#received++);
      if (bytes === '') {
        this.#host.send({ kind: 'reset' });
        return this.abort('closed');
      }
      this.#owedBytes += bytes.length;
      if (!this.#isClosed) this.events.onBytes(Buffer.from(bytes, 'latin1'));
    }
    if (this.#owedBytes >= SEGMENT_BYTES) this.#send({ kind: 'ack', ack: this.#received });
  }

  #onAck(ack: number): void {
    if (ack <= this.#acked) return;
    this.#unacked.splice(0, ack - this.#acked);
    this.#acked = ack;
    this.#attempts = 1;
    this.#resendTimer?.cancel();
    this.#resendTimer = null;
    const wasFull = this.bufferedBytes > 0;
    this.#fillWindow();
    if (!wasFull || this.bufferedBytes > 0 || this.#isClosed) return;
    for (const onWritten of this.#onWritten.splice(0)) onWritten();
    this.events.onDrain();
  }

  #fillWindow(): void {
    let room = this.#unacked.reduce((left, { length }) => left - length, WINDOW_BYTES);
    for (let bytes; room > 0 && (bytes = this.#unsent.shift()) !== undefined; room -= bytes.length) {
      this.bufferedBytes -= bytes.length;
      this.#sendSegment(this.#unacked.push(bytes) - 1);
    }
    const waitMs = this.#acked === 0 ? RESEND_MS : Math.min(this.#attempts * RESEND_MS, RESEND_MS_MAX);
    if (this.#unacked.length > 0) this.#resendTimer ??= this.#host.env.setTimer(waitMs, this.#resend, true);
  }

  readonly #resend = (): void => {
    this.#resendTimer = null;
    if (++this.#attempts > OPENING_ATTEMPTS && this.#received === 0) return this.abort('timeout');
    for (const index of this.#unacked.keys()) this.#sendSegment(index);
    this.#fillWindow();
  };

  #sendSegment(index: number): void {
    const bytes = this.#unacked[index] as string;
    this.#send({ kind: 'segment', ack: this.#received, number: this.#acked + index, bytes });
  }

  #send(packet: Packet): void {
    this.#ackTimer?.cancel();
    this.#ackTimer = null;
    this.#owedBytes = 0;
    this.#host.send(packet);
  }

  #report(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#host.env.defer(() => this.events.onClose(reason));
  }
}
