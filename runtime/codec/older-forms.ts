/**
 * Rewrites control messages for peers that lack optional distribution flags. Without a flag, OTP sends the older form
 * of the message, or nothing if there is no older form. Signals are encoded before the peer's flags are known, so this
 * module works on encoded messages.
 */
import type { Signal } from '../term/signal.ts';
import { nameAtom } from '../term/atom.ts';
import { ByteWriter } from './byte-writer.ts';
import { readControl, writeControl, type EncodedMessage } from './control.ts';
import * as Op from './control-ops.ts';
import { flagBit } from './flags.ts';
import { TermReader } from './term-reader.ts';
import { TermWriter } from './term-writer.ts';

const SEND_SENDER = flagBit('SEND_SENDER');
const EXIT_PAYLOAD = flagBit('EXIT_PAYLOAD');
const UNLINK_ID = flagBit('UNLINK_ID');
const SPAWN = flagBit('SPAWN');
const ALIAS = flagBit('ALIAS');
/** OTP sends no monitor signals to a peer that lacks either of these flags. */
const MONITORS = flagBit('DIST_MONITOR') | flagBit('DIST_MONITOR_NAME');
const ALL = SEND_SENDER | EXIT_PAYLOAD | UNLINK_ID | SPAWN | ALIAS | MONITORS;

const OLDER_EXITS: ReadonlyMap<number, number> = new Map([
  [Op.PAYLOAD_EXIT, Op.EXIT],
  [Op.PAYLOAD_EXIT2, Op.EXIT2],
  [Op.PAYLOAD_MONITOR_P_EXIT, Op.MONITOR_P_EXIT],
]);

const NOTSUP = nameAtom('notsup');

export interface OlderForm {
  /** Null if the peer supports no form of this signal. */
  readonly message: EncodedMessage | null;
  /** The reply to deliver locally in place of the reply that the peer cannot send, or null. */
  readonly answer: Signal | null;
}

/** Whether a peer with these flags accepts all signals without rewriting. */
export function takesAllForms(flags: bigint): boolean {
  return (flags & ALL) === ALL;
}

export function toOlderForm(flags: bigint, message: EncodedMessage): OlderForm {
  const has = (flag: bigint): boolean => (flags & flag) === flag;
  const same: OlderForm = { message, answer: null };
  const nothing: OlderForm = { message: null, answer: null };
  const { signal } = readControl(new TermReader(message.control));
  switch (signal.kind) {
    case 'send':
      return has(SEND_SENDER) ? same : { ...same, message: rewritten({ ...signal, from: null }, message) };
    case 'sendAlias':
      return has(ALIAS) ? same : nothing;
    case 'linkExit':
    case 'exit':
      return has(EXIT_PAYLOAD) ? same : { ...same, message: withReasonInside(message) };
    case 'monitor':
    case 'demonitor':
      return has(MONITORS) ? same : nothing;
    case 'down':
      if (!has(MONITORS)) return nothing;
      return has(EXIT_PAYLOAD) ? same : { ...same, message: withReasonInside(message) };
    case 'unlink': {
      const { id, from, to } = signal;
      if (has(UNLINK_ID) || id === null) return same;
      const answer: Signal = { kind: 'unlinkAck', id, from: to, to: from };
      return { message: rewritten({ ...signal, id: null }, message), answer };
    }
    case 'unlinkAck':
      return has(UNLINK_ID) ? same : nothing;
    case 'spawnRequest': {
      if (has(SPAWN)) return same;
      const { ref, from } = signal;
      const answer: Signal = { kind: 'spawnReply', ref, to: from, linked: false, monitored: false, result: NOTSUP };
      return { message: null, answer };
    }
    default:
      return same;
  }
}

function rewritten(signal: Signal, { payload }: EncodedMessage): EncodedMessage {
  const writer = new TermWriter(256);
  writeControl(writer, signal);
  return { control: writer.copy(), payload };
}

/** Turns `{24, From, To}` and its payload into `{3, From, To, Reason}`, and likewise for operations 26 and 28. */
function withReasonInside({ control, payload }: EncodedMessage): EncodedMessage {
  const [tag = 0, size = 0, integer = 0, op = 0] = control;
  const older = OLDER_EXITS.get(op);
  if (older === undefined || payload === null) return { control, payload };
  const writer = new ByteWriter(control.length + payload.length);
  writer.bytes(new Uint8Array([tag, size + 1, integer, older]));
  writer.bytes(control.subarray(4));
  writer.bytes(payload);
  return { control: writer.take(), payload: null };
}
