/**
 * The order of what goes out while large messages go out in parts. Pure.
 *
 * Every large message is a stream of parts; each round sends one part of each stream, and ordinary frames go between.
 * No more streams are under way than the other side puts together at a time; the next begin when these are done. What a
 * process sends after its large message waits behind that stream, because signals between two processes keep their
 * order. A signal whose sender cannot be told (a DOWN by name, a spawn reply, an old SEND) must not overtake anything:
 * while streams are under way it and everything after it wait until all are done.
 */

import { PART_BYTES, splitFragments } from '../codec/fragments.ts';
import type { Fragment } from '../codec/fragments.ts';
import { Fifo } from '../fifo.ts';

/** As many messages at a time go out in parts; a peer of ours takes four times as many. */
const STREAMS_MAX = 1024;

/** A signal in bytes: the control tuple and its payload, both without a version byte. */
export interface EncodedSignal {
  readonly control: Uint8Array;
  readonly payload: Uint8Array | null;
  /** Key of the sending process, null when it cannot be told. */
  readonly sender: string | null;
}

/** Where a round puts what may go out, in this order. */
export interface PartSink {
  onPart(part: Fragment): void;
  onSignal(signal: EncodedSignal): void;
}

interface Stream {
  readonly sender: string | null;
  readonly parts: readonly Fragment[];
  readonly bytes: number;
  partsSent: number;
  behind: Fifo<EncodedSignal>;
}

export class PartQueue {
  /** Bytes that wait here. */
  bytes = 0;
  /** By sender: each has one at most. */
  readonly #streams = new Map<string | null, Stream>();
  /** Of those that have begun. They are the first ones. */
  #begun = 0;
  #begunBytes = 0;
  readonly #begunBytesMax: number;
  #barrier: Fifo<EncodedSignal> | null = null;
  #sequence = 0n;

  /** @param begunBytesMax what a peer takes of messages that are not whole yet: others begin when these are done */
  constructor(begunBytesMax: number = Infinity) {
    this.#begunBytesMax = begunBytesMax;
  }

  /** Nothing waits; small signals need not be shown to `admit`. */
  get idle(): boolean {
    return this.#streams.size === 0;
  }

  /** True: the signal waits here now. False: nothing stands in its way, send it as an ordinary frame. */
  admit(signal: EncodedSignal): boolean {
    const { payload } = signal;
    if (this.#barrier !== null) return this.#wait(this.#barrier, signal);
    if (signal.sender === null && this.#streams.size > 0) return this.#wait((this.#barrier = new Fifo()), signal);
    const ahead = this.#streams.get(signal.sender);
    if (ahead !== undefined) return this.#wait(ahead.behind, signal);
    const bytes = signalBytes(signal);
    if (payload === null || bytes <= PART_BYTES) return false;
    const parts = splitFragments(signal.control, payload, ++this.#sequence);
    this.#streams.set(signal.sender, { sender: signal.sender, parts, bytes, partsSent: 0, behind: new Fifo() });
    this.bytes += payload.length;
    if (signal.sender === null) this.#barrier = new Fifo();
    return true;
  }

  /** One part of each stream, and what became free by the last part of one. */
  round(sink: PartSink): void {
    const finished: Stream[] = [];
    for (const stream of this.#streams.values()) {
      if (stream.partsSent === 0 && !this.#begin(stream)) break;
      const part = stream.parts[stream.partsSent++] as Fragment;
      this.bytes -= part.part.length;
      sink.onPart(part);
      if (stream.partsSent === stream.parts.length) finished.push(stream);
    }
    if (finished.length === 0) return;
    for (const { sender, bytes } of finished) {
      this.#streams.delete(sender);
      this.#begun -= 1;
      this.#begunBytes -= bytes;
    }
    // What waited behind a stream was sent before a barrier that stands now, and goes out before it.
    const barrier = this.#barrier;
    this.#barrier = null;
    for (const stream of finished) this.#releaseBehind(stream, sink);
    if (this.#streams.size > 0) this.#barrier = barrier;
    else if (barrier !== null) this.#releaseBarrier(barrier, sink);
  }

  #begin({ bytes }: Stream): boolean {
    const hasRoom = this.#begun < STREAMS_MAX && this.#begunBytes + bytes <= this.#begunBytesMax;
    if (!hasRoom && this.#begun > 0) return false;
    this.#begun += 1;
    this.#begunBytes += bytes;
    return true;
  }

  /** Up to the sender's next large signal: the rest waits behind that as it is, and is not looked at. */
  #releaseBehind({ sender, behind }: Stream, sink: PartSink): void {
    while (behind.first !== undefined) {
      this.#releaseFirst(behind, sink);
      const next = this.#streams.get(sender);
      if (next !== undefined) return void (next.behind = behind);
    }
  }

  /** Likewise, up to what is the next barrier. */
  #releaseBarrier(waiting: Fifo<EncodedSignal>, sink: PartSink): void {
    while (waiting.first !== undefined) {
      const isBarred = this.#barrier !== null || (waiting.first.sender === null && this.#streams.size > 0);
      if (isBarred) return void (this.#barrier = waiting);
      this.#releaseFirst(waiting, sink);
    }
  }

  #releaseFirst(waiting: Fifo<EncodedSignal>, sink: PartSink): void {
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
