/**
 * The sending side of one established connection. Signals are encoded directly into a buffer, which is written to the
 * socket once per event loop turn or when it reaches 64 KiB. Many small messages therefore cost one system call.
 *
 * With the FRAGMENTS flag, a frame is `<<Length:32, 131, 68, 0, Control, Payload>>`. Without it, a frame is
 * `<<Length:32, 112, 131, Control, 131, Payload>>`. With the flag, messages over 64 KiB are fragmented and interleaved
 * with other frames, because OTP considers a peer dead if no complete frame arrives for a long time. `FragmentQueue`
 * determines the order.
 *
 * Nothing is dropped unless the connection ends. Above the high-water mark, `send` returns false and the sender should
 * await `drained`. Queued fragments do not count against small messages that can overtake them.
 */
import {
  encodeSignal,
  readControl,
  signalPayload,
  withoutContext,
  writeControl,
  type EncodedMessage,
} from '../codec/control.ts';
import { FRAGMENT_BYTES, type Fragment } from '../codec/fragments.ts';
import { toOlderForm } from '../codec/older-forms.ts';
import { TermReader } from '../codec/term-reader.ts';
import { TermWriter } from '../codec/term-writer.ts';
import type { Env } from '../env.ts';
import { isPid } from '../term/pid.ts';
import type { Signal } from '../term/signal.ts';
import type { Connection } from '../transport/transport.ts';
import { FragmentQueue, type EncodedSignal, type FragmentSink } from './fragment-queue.ts';

const FLUSH_BYTES = 65_536;
const BUFFER_BYTES = 131_072;
/** The buffer is replaced if a large frame has grown it beyond this size. */
const BUFFER_KEPT_BYTES = 1_048_576;
/** No more fragments are written while the socket buffers this many bytes, so that other frames can be interleaved. */
const FRAGMENT_WINDOW_BYTES = 262_144;

const VERSION = 131;
const PASS_THROUGH = 112;
const HEADER_NORMAL = 68;
const TICK = new Uint8Array(4);

export interface OutboxOptions {
  readonly connection: Connection;
  readonly env: Env;
  /** Whether the FRAGMENTS flag was negotiated. */
  readonly fragments: boolean;
  /** Whether to send trace contexts. Only quorate nodes understand them. */
  readonly contexts: boolean;
  readonly highWaterBytes: number;
  /** The total size of incomplete messages that the peer is assumed to accept. */
  readonly frameBytesMax: number;
  /** When more than this many bytes are unsent, `onOverload` is called and should close the connection. */
  readonly backlogBytesMax: number;
  readonly onOverload: () => void;
}

/** A sender that waits for the socket to drain, and optionally for the queued fragments as well. */
interface Waiter {
  readonly forFragments: boolean;
  readonly resolve: () => void;
}

/** A socket emits `drain` only if it has buffered about this many bytes. */
const DRAIN_BYTES = 64 * 1024;

export class Outbox {
  /**
   * The number of bytes written to the socket. Ticks are excluded, so an idle connection gets a tick at every check.
   */
  sentBytes = 0;
  readonly #options: OutboxOptions;
  readonly #fragments: FragmentQueue;
  readonly #sink: FragmentSink = {
    onFragment: (part) => this.#writeFragment(part),
    onSignal: (signal) => void this.#writeFrame(signal.control, signal.payload),
  };
  readonly #flush = (): void => this.flush();
  #writer = new TermWriter(BUFFER_BYTES);
  #scheduled = false;
  #closed = false;
  /** Closing an overloaded connection takes one event loop turn. Signals are discarded meanwhile, to bound memory. */
  #isOverloaded = false;
  /** True while a frame is half written. Signals that a getter in the message sends meanwhile wait in `#nested`. */
  #isWriting = false;
  readonly #nested: EncodedMessage[] = [];
  /** The number of bytes that the socket had buffered at the last check. */
  #socketBytes = 0;
  #waiters: Waiter[] = [];

  constructor(options: OutboxOptions) {
    this.#options = options;
    this.#fragments = new FragmentQueue(options.frameBytesMax);
  }

  /** The number of bytes that have not been passed to the operating system yet. */
  get pendingBytes(): number {
    return this.#options.connection.bufferedBytes + this.#fragments.bytes + this.#writer.position;
  }

  /** @throws `not_sendable`. In that case nothing is sent. */
  send(signal: Signal): boolean {
    if (this.#closed || this.#isOverloaded) return this.#closed;
    if (this.#isWriting) return this.#nested.push(encodeSignal(signal)) > 0;
    try {
      return this.#write(signal);
    } finally {
      if (this.#nested.length > 0)
        for (const { control, payload } of this.#nested.splice(0)) this.sendEncoded(control, payload);
    }
  }

  #write(signal: Signal): boolean {
    const writer = this.#writer;
    const start = writer.position;
    let controlEnd = 0;
    this.#isWriting = true;
    try {
      this.#beginFrame();
      const isPlain = this.#options.contexts || !('context' in signal);
      writeControl(writer, isPlain ? signal : { ...signal, context: undefined });
      controlEnd = writer.position;
      const carried = signalPayload(signal);
      if (carried !== null) {
        if (!this.#options.fragments) writer.u8(VERSION);
        writer.term(carried.value);
      }
    } catch (error) {
      writer.position = start;
      throw error;
    } finally {
      this.#isWriting = false;
    }
    if (this.#mustQueue(writer.position - start)) return this.#moveToQueue(start, controlEnd, senderOf(signal));
    return this.#endFrame(start);
  }

  /** Like `send`, for a control tuple and payload that are already encoded, without version bytes. */
  sendEncoded(encoded: Uint8Array, payload: Uint8Array | null): boolean {
    return this.sendAs(encoded, this.#options.contexts ? encoded : withoutContext(encoded), payload);
  }

  /** Sends `control`, but decodes `original` to find the sender. A rewritten form may embed a term that is too deep. */
  protected sendAs(original: Uint8Array, control: Uint8Array, payload: Uint8Array | null): boolean {
    if (this.#closed || this.#isOverloaded) return this.#closed;
    if (!this.#mustQueue(control.length + (payload?.length ?? 0))) return this.#writeFrame(control, payload);
    return this.#queue({ control, payload, sender: senderOf(readControl(new TermReader(original)).signal) });
  }

  /** Sends a heartbeat, unless other data is already waiting to be sent. */
  tick(): void {
    if (this.#closed || this.#writer.position > 0 || this.#options.connection.bufferedBytes > 0) return;
    this.#options.connection.write(TICK);
  }

  /**
   * Resolves when the unsent data has dropped to half of the high-water mark, or the connection has ended. If the
   * socket itself is over the mark, queued fragments are ignored, because small messages overtake them.
   */
  drained(): Promise<void> {
    const { highWaterBytes } = this.#options;
    if (this.#closed || (this.pendingBytes <= highWaterBytes && !this.#isOverloaded)) return Promise.resolve();
    const forFragments = this.#frontBytes <= highWaterBytes;
    return new Promise((resolve) => this.#waiters.push({ forFragments, resolve }));
  }

  flush(): void {
    if (this.#isWriting) return;
    this.#scheduled = false;
    if (this.#closed) return;
    while (!this.#fragments.idle && this.#hasWindow()) this.#fragments.round(this.#sink);
    this.#writeToSocket();
  }

  /** Called when the socket's buffer is empty. */
  onDrain(): void {
    if (this.#closed) return;
    if (this.#fragments.idle) this.#settle();
    else this.flush();
  }

  /** Writes everything to the socket, including queued fragments, and accepts no more signals. */
  end(): void {
    if (this.#closed) return;
    while (!this.#fragments.idle) this.#fragments.round(this.#sink);
    this.#writeToSocket();
    this.drop();
  }

  /** Accepts no more signals, and leaves unwritten data unsent. */
  drop(): void {
    this.#closed = true;
    for (const { resolve } of this.#waiters.splice(0)) resolve();
  }

  #beginFrame(): void {
    const writer = this.#writer;
    writer.reserve(7);
    const { buffer, position } = writer;
    if (this.#options.fragments) {
      buffer[position + 4] = VERSION;
      buffer[position + 5] = HEADER_NORMAL;
      buffer[position + 6] = 0;
      writer.position = position + 7;
    } else {
      buffer[position + 4] = PASS_THROUGH;
      buffer[position + 5] = VERSION;
      writer.position = position + 6;
    }
  }

  /** Fills in the length prefix, and writes the buffer or schedules the write. */
  #endFrame(start: number): boolean {
    const { buffer, position } = this.#writer;
    const size = position - start - 4;
    buffer[start] = size >>> 24;
    buffer[start + 1] = size >>> 16;
    buffer[start + 2] = size >>> 8;
    buffer[start + 3] = size;
    if (position >= FLUSH_BYTES) this.#writeToSocket();
    else this.#schedule();
    return this.#socketBytes + this.#writer.position <= this.#options.highWaterBytes;
  }

  #writeFrame(control: Uint8Array, payload: Uint8Array | null): boolean {
    const writer = this.#writer;
    const start = writer.position;
    this.#beginFrame();
    writer.bytes(control);
    if (payload !== null) {
      if (!this.#options.fragments) writer.u8(VERSION);
      writer.bytes(payload);
    }
    return this.#endFrame(start);
  }

  #writeFragment({ head, part }: Fragment): void {
    const writer = this.#writer;
    writer.u32(head.length + part.length);
    writer.bytes(head);
    writer.bytes(part);
    if (writer.position >= FLUSH_BYTES) this.#writeToSocket();
  }

  #mustQueue(size: number): boolean {
    return this.#options.fragments && (size > FRAGMENT_BYTES || !this.#fragments.idle);
  }

  /** Moves the frame that was just encoded from the buffer to the fragment queue. */
  #moveToQueue(start: number, controlEnd: number, sender: string | null): boolean {
    const writer = this.#writer;
    const control = copyOf(writer.buffer, start + 7, controlEnd);
    const payload = writer.position > controlEnd ? copyOf(writer.buffer, controlEnd, writer.position) : null;
    writer.position = start;
    if (writer.buffer.length > BUFFER_KEPT_BYTES) {
      this.#writeToSocket();
      this.#writer = new TermWriter(BUFFER_BYTES);
    }
    return this.#queue({ control, payload, sender });
  }

  #queue(signal: EncodedSignal): boolean {
    if (!this.#fragments.admit(signal)) return this.#writeFrame(signal.control, signal.payload);
    this.#schedule();
    this.#checkBacklog();
    return this.pendingBytes <= this.#options.highWaterBytes;
  }

  #writeToSocket(): void {
    const writer = this.#writer;
    if (writer.position > 0) {
      this.sentBytes += writer.position;
      const { connection, highWaterBytes } = this.#options;
      connection.write(writer.take(), highWaterBytes < DRAIN_BYTES ? () => this.#settle() : undefined);
    }
    if (!this.#fragments.idle && this.#hasWindow()) this.#schedule();
    this.#settle();
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#options.env.endOfTurn(this.#flush);
  }

  #hasWindow(): boolean {
    return this.#options.connection.bufferedBytes + this.#writer.position < FRAGMENT_WINDOW_BYTES;
  }

  /** The number of unsent bytes that precede the next small message. */
  get #frontBytes(): number {
    return this.#options.connection.bufferedBytes + this.#writer.position;
  }

  #checkBacklog(): void {
    if (this.#closed || this.#isOverloaded || this.pendingBytes <= this.#options.backlogBytesMax) return;
    this.#isOverloaded = true;
    this.#options.onOverload();
  }

  /** Checks the backlog, and either wakes waiting senders or reports an overload. */
  #settle(): void {
    const { connection, highWaterBytes } = this.#options;
    this.#socketBytes = connection.bufferedBytes;
    this.#checkBacklog();
    if (this.#waiters.length === 0 || this.#frontBytes > highWaterBytes / 2) return;
    const fragmentsWait = this.pendingBytes > highWaterBytes / 2;
    const released = this.#waiters.filter(({ forFragments }) => !(forFragments && fragmentsWait));
    this.#waiters = this.#waiters.filter(({ forFragments }) => forFragments && fragmentsWait);
    for (const { resolve } of released) resolve();
  }
}

/** Returns the key of the sending process, or null if the signal does not identify it. */
function senderOf(signal: Signal): string | null {
  return 'from' in signal && isPid(signal.from) ? signal.from.key : null;
}

/** Copies a range of bytes. `slice` cannot be used, because it returns a view for a Buffer. */
function copyOf(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return new Uint8Array(bytes.subarray(start, end));
}

/** The outbox for a peer that lacks some optional flags. It writes each signal in a form that the peer understands. */
export class OlderOutbox extends Outbox {
  readonly #flags: bigint;
  readonly #onAnswer: (signal: Signal) => void;

  /** @param onAnswer Receives the replies that are generated locally for signals that the peer does not support. */
  constructor(options: OutboxOptions, flags: bigint, onAnswer: (signal: Signal) => void) {
    super(options);
    this.#flags = flags;
    this.#onAnswer = onAnswer;
  }

  override send(signal: Signal): boolean {
    const { control, payload } = encodeSignal(signal);
    return this.sendEncoded(control, payload);
  }

  override sendEncoded(control: Uint8Array, payload: Uint8Array | null): boolean {
    const { message, answer } = toOlderForm(this.#flags, { control: withoutContext(control), payload });
    if (answer !== null) this.#onAnswer(answer);
    return message === null || this.sendAs(control, message.control, message.payload);
  }
}
