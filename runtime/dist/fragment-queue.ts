/**
 * Orders outgoing signals while large messages are being sent in fragments. It does no I/O.
 *
 * - Each large message is a stream of fragments. A round sends one fragment of each stream, and ordinary frames are
 *   sent between rounds.
 * - Streams start only as far as the peer can reassemble them concurrently.
 * - Later signals from the same process wait behind its stream, which preserves the order between two processes.
 * - A signal without a known sender (a DOWN for a name, a spawn reply, a legacy SEND) is a barrier. It waits until all
 *   streams are done, and so does every signal after it.
 */

import { FRAGMENT_BYTES, splitFragments } from '../codec/fragments.ts';
import type { Fragment } from '../codec/fragments.ts';
import { Fifo } from '../fifo.ts';

/** The maximum number of concurrent streams. A quorate peer accepts four times as many. */
const STREAMS_MAX = 1024;

/** An encoded control tuple and payload, without version bytes. */
export interface EncodedSignal {
  readonly control: Uint8Array;
  readonly payload: Uint8Array | null;
  /** The key of the sending process, or null if it is unknown. */
  readonly sender: string | null;
}

/** Receives the output of a round, in the order in which it must be sent. */
export interface FragmentSink {
  onFragment(part: Fragment): void;
  onSignal(signal: EncodedSignal): void;
}

interface Stream {
  readonly sender: string | null;
  readonly fragments: readonly Fragment[];
  readonly bytes: number;
  fragmentsSent: number;
  behind: Fifo<EncodedSignal>;
}

export class FragmentQueue {
  /** The number of queued bytes. */
  bytes = 0;
  /** The streams by sender. Each sender has at most one. */
  readonly #streams = new Map<string | null, Stream>();
  /** The number and total size of the streams that have started. They come first in `#streams`. */
  #begun = 0;
  #begunBytes = 0;
  readonly #begunBytesMax: number;
  #barrier: Fifo<EncodedSignal> | null = null;
  #sequence = 0n;

  /** @param begunBytesMax The total size of incomplete messages that the peer accepts. */
  constructor(begunBytesMax: number = Infinity) {
    this.#begunBytesMax = begunBytesMax;
  }

  /** Whether the queue is empty. If so, small signals can bypass `admit`. */
  get idle(): boolean {
    return this.#streams.size === 0;
  }

  /** Returns true if the signal was queued, or false if the caller should send it as an ordinary frame. */
  admit(signal: EncodedSignal): boolean {
    const { payload } = signal;
    if (this.#barrier !== null) return this.#wait(this.#barrier, signal);
    if (signal.sender === null && this.#streams.size > 0) return this.#wait((this.#barrier = new Fifo()), signal);
    const ahead = this.#streams.get(signal.sender);
    if (ahead !== undefined) return this.#wait(ahead.behind, signal);
    const bytes = signalBytes(signal);
    if (payload === null || bytes <= FRAGMENT_BYTES) return false;
    const fragments = splitFragments(signal.control, payload, ++this.#sequence);
    this.#streams.set(signal.sender, { sender: signal.sender, fragments, bytes, fragmentsSent: 0, behind: new Fifo() });
    this.bytes += payload.length;
    if (signal.sender === null) this.#barrier = new Fifo();
    return true;
  }

  /** Emits one fragment of each stream, and then the signals that waited behind the streams that finished. */
  round(sink: FragmentSink): void {
    const finished: Stream[] = [];
    for (const stream of this.#streams.values()) {
      if (stream.fragmentsSent === 0 && !this.#begin(stream)) break;
      const part = stream.fragments[stream.fragmentsSent++] as Fragment;
      this.bytes -= part.part.length;
      sink.onFragment(part);
      if (stream.fragmentsSent === stream.fragments.length) finished.push(stream);
    }
    if (finished.length === 0) return;
    for (const { sender, bytes } of finished) {
      this.#streams.delete(sender);
      this.#begun -= 1;
      this.#begunBytes -= bytes;
    }
    // Signals that waited behind a stream are older than the current barrier, so they must not be held by it.
    const barrier = this.#barrier;
    this.#barrier = null;
    for (const stream of finished) this.#releaseBehind(stream, sink);
    if (this.#streams.size > 0) this.#barrier = barrier;
    else if (barrier !== null) this.#releaseBarrier(barrier, sink);
  }

  #begin({ bytes }: Stream): boolean {
    const fits = this.#begun < STREAMS_MAX && this.#begunBytes + bytes <= this.#begunBytesMax;
    if (!fits && this.#begun > 0) return false;
    this.#begun += 1;
    this.#begunBytes += bytes;
    return true;
  }

  /** Releases a sender's signals up to its next large message. The rest of the queue moves behind that message. */
  #releaseBehind({ sender, behind }: Stream, sink: FragmentSink): void {
    while (behind.first !== undefined) {
      this.#releaseFirst(behind, sink);
      const next = this.#streams.get(sender);
      if (next !== undefined) return void (next.behind = behind);
    }
  }

  /** Releases the signals behind a barrier, up to the next barrier. */
  #releaseBarrier(waiting: Fifo<EncodedSignal>, sink: FragmentSink): void {
    while (waiting.first !== undefined) {
      const isBarred = this.#barrier !== null || (waiting.first.sender === null && this.#streams.size > 0);
      if (isBarred) return void (this.#barrier = waiting);
      this.#releaseFirst(waiting, sink);
    }
  }

  #releaseFirst(waiting: Fifo<EncodedSignal>, sink: FragmentSink): void {
    const signal = waiting.shift() as EncodedSignal;
    this.bytes -= signalBytes(signal);
    if (!this.admit(signal)) sink.onSignal(signal);
  }

  #wait(queue: Fifo<EncodedSignal>, signal: EncodedSignal): true {
    queue.push(signal);
    this.bytes += signalBytes(signal);
    return true;
  }
}

function signalBytes(signal: EncodedSignal): number {
  return signal.control.length + (signal.payload?.length ?? 0);
}
