/**
 * Frames of one established connection to signals: headers, reassembly of parts, control messages, and the rule that a
 * peer speaks for its own processes only, whatever it does. Pure; everything wrong is a `WireError`, and
 * the connection it came from is to be closed.
 */
import type { AtomBudget } from '../codec/atom-budget.ts';
import { FRAGMENT_FIRST, FRAGMENT_NEXT, FragmentAssembler } from '../codec/fragments.ts';
import { readControl } from '../codec/control.ts';
import type { PendingSignal } from '../codec/control.ts';
import { TermReader } from '../codec/term-reader.ts';
import type { DecodeOptions } from '../codec/byte-reader.ts';
import { SendCache } from './send-cache.ts';
import { WireError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { isPid, type Pid } from '../term/pid.ts';
import type { Signal } from '../term/signal.ts';

const VERSION = 131;
const PASS_THROUGH = 112;
const HEADER_NORMAL = 68;

export interface InboxOptions {
  readonly node: Atom;
  /** FRAGMENTS was agreed: frames have a header, and parts may come. */
  readonly fragments: boolean;
  /** All parts under way together may have that many bytes. */
  readonly bytesMax: number;
  readonly atoms: AtomBudget;
}

export type OnPending = (pending: PendingSignal, payload: Uint8Array | null) => void;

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

  /** One frame that is not empty. @throws `bad_frame` */
  take(frame: Uint8Array): void {
    if (!this.#options.fragments) {
      if (frame[0] !== PASS_THROUGH || frame[1] !== VERSION) throw new WireError('a frame of a kind not agreed', 0);
      return this.#dispatch(frame, 2, true);
    }
    if (frame[0] !== VERSION) throw new WireError('a frame of a kind not agreed', 0);
    switch (frame[1]) {
      case HEADER_NORMAL:
        if (frame[2] !== 0) throw new WireError('a frame with references to cached atoms, which were not agreed', 2);
        return this.#dispatch(frame, 3, false);
      case FRAGMENT_FIRST:
      case FRAGMENT_NEXT: {
        const whole = this.#assembler.add(frame);
        return whole === null ? undefined : this.#dispatch(whole, 0, false);
      }
      default:
        throw new WireError('a frame with an unknown header', 1);
    }
  }

  #dispatch(bytes: Uint8Array, start: number, versioned: boolean): void {
    const kept = this.#sends.find(bytes, start);
    if (kept !== null) return this.#deliver(kept, bytes, this.#sends.end, versioned);
    const reader = new TermReader(bytes, start, bytes.length, this.#decode);
    const pending = readControl(reader);
    const { signal } = pending;
    const speaker = signal.kind === 'spawnReply' ? signal.result : 'from' in signal ? signal.from : null;
    if (signal.kind !== 'groupLeader' && !isFrom(speaker, this.#options.node)) {
      throw new WireError(`a ${signal.kind} of a process that is not of ${this.#options.node.name}`, start);
    }
    if (!isKnownByOwnRef(signal, this.#options.node)) {
      throw new WireError(`a ${signal.kind} with a reference that is not of ${this.#options.node.name}`, start);
    }
    if (signal.kind === 'send') this.#sends.keep(bytes, start, signal);
    pending.control = bytes.subarray(start, reader.position);
    this.#deliver(pending, bytes, reader.position, versioned);
  }

  /** `controlEnd`: where the payload begins, if there is one. */
  #deliver(pending: PendingSignal, bytes: Uint8Array, controlEnd: number, versioned: boolean): void {
    if (pending.payload === null) return this.#onPending(pending, null);
    const at = versioned ? controlEnd + 1 : controlEnd;
    if (at >= bytes.length) throw new WireError('the payload is missing', at);
    if (versioned && bytes[at - 1] !== VERSION) throw new WireError('a payload without its version', at - 1);
    this.#onPending(pending, bytes.subarray(at));
  }
}

/** An old kind of send names no sender; what ended may be named as it was asked for. */
function isFrom(sender: Pid | Atom | null, node: Atom): boolean {
  return !isPid(sender) || sender.nodeAtom === node;
}

/**
 * A monitor is known by its reference: with that of another node a peer could end that one's monitors, or take their
 * place.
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
