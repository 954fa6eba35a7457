/**
 * Turns the frames of one connection into signals. It parses headers and control messages, reassembles fragments, and
 * checks that a peer sends signals only from its own processes. It does no I/O. Invalid input throws a `WireError`, and
 * the caller must then close the connection.
 */
import type { AtomBudget } from '../codec/atom-budget.ts';
import type { DecodeOptions } from '../codec/byte-reader.ts';
import { readControl, type PendingSignal } from '../codec/control.ts';
import { FRAGMENT_FIRST, FRAGMENT_NEXT, FragmentAssembler } from '../codec/fragments.ts';
import { TermReader } from '../codec/term-reader.ts';
import { WireError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { isPid, type Pid } from '../term/pid.ts';
import type { SendSignal, Signal } from '../term/signal.ts';

const VERSION = 131;
const PASS_THROUGH = 112;
const HEADER_NORMAL = 68;

interface InboxOptions {
  readonly node: Atom;
  /** Whether the FRAGMENTS flag was negotiated. If so, frames have a distribution header and may be fragments. */
  readonly fragments: boolean;
  /** The maximum total size of all incomplete messages. */
  readonly bytesMax: number;
  readonly atoms: AtomBudget;
}

type OnPending = (pending: PendingSignal, payload: Uint8Array | null) => void;

export class Inbox {
  readonly #options: InboxOptions;
  readonly #onPending: OnPending;
  readonly #decode: DecodeOptions;
  readonly #assembler: FragmentAssembler;
  readonly #sends = new SendCache();

  constructor(options: InboxOptions, onPending: OnPending) {
    this.#options = options;
    this.#onPending = onPending;
    this.#decode = { atoms: options.atoms };
    this.#assembler = new FragmentAssembler({ bytesMax: options.bytesMax });
  }

  /** Handles one non-empty frame. @throws `bad_frame` */
  take(frame: Uint8Array): void {
    if (!this.#options.fragments) {
      if (frame[0] !== PASS_THROUGH || frame[1] !== VERSION)
        throw new WireError('the frame type was not negotiated', 0);
      return this.#dispatch(frame, 2, true);
    }
    if (frame[0] !== VERSION) throw new WireError('the frame type was not negotiated', 0);
    switch (frame[1]) {
      case HEADER_NORMAL:
        if (frame[2] !== 0) throw new WireError('the frame uses the atom cache, which was not negotiated', 2);
        return this.#dispatch(frame, 3, false);
      case FRAGMENT_FIRST:
      case FRAGMENT_NEXT: {
        const whole = this.#assembler.add(frame);
        return whole === null ? undefined : this.#dispatch(whole, 0, false);
      }
      default:
        throw new WireError('the frame has an unknown header', 1);
    }
  }

  #dispatch(bytes: Uint8Array, start: number, versioned: boolean): void {
    const cached = this.#sends.find(bytes, start);
    if (cached !== null) return this.#deliver(cached, bytes, this.#sends.end, versioned);
    const reader = new TermReader(bytes, start, bytes.length, this.#decode);
    const pending = readControl(reader);
    const { signal } = pending;
    const sender = signal.kind === 'spawnReply' ? signal.result : 'from' in signal ? signal.from : null;
    if (signal.kind !== 'groupLeader' && !isFrom(sender, this.#options.node)) {
      throw new WireError(`the sender of a ${signal.kind} signal does not belong to ${this.#options.node.name}`, start);
    }
    if (!isKnownByOwnRef(signal, this.#options.node)) {
      throw new WireError(
        `the reference of a ${signal.kind} signal does not belong to ${this.#options.node.name}`,
        start,
      );
    }
    if (signal.kind === 'send') this.#sends.keep(bytes, start, signal);
    pending.control = bytes.subarray(start, reader.position);
    this.#deliver(pending, bytes, reader.position, versioned);
  }

  /**
   * Completes a signal with its payload and delivers it. `controlEnd` is the offset of the payload, if there is one.
   */
  #deliver(pending: PendingSignal, bytes: Uint8Array, controlEnd: number, versioned: boolean): void {
    if (pending.payload === null) return this.#onPending(pending, null);
    const at = versioned ? controlEnd + 1 : controlEnd;
    if (at >= bytes.length) throw new WireError('the payload is missing', at);
    if (versioned && bytes[at - 1] !== VERSION) throw new WireError('the payload has no version byte', at - 1);
    this.#onPending(pending, bytes.subarray(at));
  }
}

/**
 * Whether the sender belongs to `node`. Only pids can be checked. A legacy send has no sender, and a `down` signal may
 * carry a registered name instead.
 */
function isFrom(sender: Pid | Atom | null, node: Atom): boolean {
  return !isPid(sender) || sender.nodeAtom === node;
}

/**
 * Whether the signal's reference belongs to the peer. Monitors are identified by their reference, so a peer could
 * otherwise cancel or replace the monitors of a third node.
 */
function isKnownByOwnRef(signal: Signal, node: Atom): boolean {
  switch (signal.kind) {
    case 'monitor':
    case 'demonitor':
    case 'spawnRequest':
      return signal.ref.nodeAtom === node;
    default:
      return true;
  }
}

const SLOTS = 512;
const SMALL_TUPLE = 104;
const SMALL_INTEGER = 97;
const SEND_SENDER = 22;
const PID = 88;
const SMALL_ATOM = 119;
/** The size of the id, serial and creation that follow the node name in a pid. */
const PID_NUMBERS_BYTES = 12;

interface CachedSend extends Pick<SendSignal, 'from' | 'to'> {
  readonly bytes: Uint8Array;
}

/**
 * Caches the decoded control messages of ordinary sends (SEND_SENDER). Two processes repeat the same control message
 * with every payload, and decoding it costs as much as decoding a small payload.
 *
 * The cache is direct-mapped by the two pids and verified byte by byte, so a flood of pids costs time but no memory. It
 * stores only the pids, because a cached signal would keep its message alive.
 */
class SendCache {
  readonly #slots: (CachedSend | undefined)[] = Array.from({ length: SLOTS });
  /** The end offset of the control message that `find` last matched. */
  end = 0;

  /** Returns the signal for the control message at `start`, or null if it is not cached. */
  find(bytes: Uint8Array, start: number): PendingSignal | null {
    const end = sendEnd(bytes, start);
    if (end < 0) return null;
    const cached = this.#slots[slotOf(bytes, start, end)];
    if (cached === undefined || cached.bytes.length !== end - start) return null;
    const known = cached.bytes;
    for (let i = 0; i < known.length; i++) if (known[i] !== bytes[start + i]) return null;
    this.end = end;
    const signal = { kind: 'send', from: cached.from, to: cached.to, message: undefined } as const;
    return { signal, payload: 'message', control: known };
  }

  /** Caches the signal that was decoded from `start`, if it is an ordinary send. */
  keep(bytes: Uint8Array, start: number, { from, to }: SendSignal): void {
    const end = sendEnd(bytes, start);
    if (end < 0) return;
    // The copy is a Buffer, so that the comparison loop in `find` sees only one array type and stays fast.
    this.#slots[slotOf(bytes, start, end)] = { bytes: Buffer.from(bytes.subarray(start, end)), from, to };
  }
}

/** Returns the end offset of a `{22, Pid, Pid}` tuple in its usual encoding, or -1 for anything else. */
function sendEnd(bytes: Uint8Array, start: number): number {
  const isSend =
    bytes[start] === SMALL_TUPLE &&
    bytes[start + 1] === 3 &&
    bytes[start + 2] === SMALL_INTEGER &&
    bytes[start + 3] === SEND_SENDER;
  if (!isSend) return -1;
  const second = pidEnd(bytes, start + 4);
  const end = second < 0 ? -1 : pidEnd(bytes, second);
  return end > bytes.length ? -1 : end;
}

function pidEnd(bytes: Uint8Array, start: number): number {
  if (start + 2 >= bytes.length || bytes[start] !== PID || bytes[start + 1] !== SMALL_ATOM) return -1;
  return start + 3 + (bytes[start + 2] as number) + PID_NUMBERS_BYTES;
}

/** Hashes the low bytes of both pids' ids to a cache slot. */
function slotOf(bytes: Uint8Array, start: number, end: number): number {
  const first = start + 7 + (bytes[start + 6] as number) + 2;
  const second = end - PID_NUMBERS_BYTES + 2;
  const from = ((bytes[first] as number) << 8) | (bytes[first + 1] as number);
  const to = ((bytes[second] as number) << 8) | (bytes[second + 1] as number);
  return (Math.imul(from, 31) + to) & (SLOTS - 1);
}
