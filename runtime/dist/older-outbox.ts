/**
 * The outbox of a connection to a peer that has not offered all optional flags: every signal takes the form that this
 * one understands.
 */
import { encodeSignal, withoutContext } from '../codec/control.ts';
import { toOlderForm } from '../codec/older-forms.ts';
import type { Signal } from '../term/signal.ts';
import { Outbox, type OutboxOptions } from './outbox.ts';

export class OlderOutbox extends Outbox {
  readonly #flags: bigint;
  readonly #onAnswer: (signal: Signal) => void;

  /** @param onAnswer takes what the peer would answer if it understood */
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
