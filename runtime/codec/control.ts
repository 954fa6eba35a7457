/**
 * Converts between signals and control messages, the tuples that precede the payload in a frame between nodes.
 *
 * The writer uses the forms of OTP 25 and later, which keep reasons and arguments out of the tuple. The reader also
 * accepts the older forms, because a node uses them for signals that it queued before it was connected. The reader
 * drops OTP's trace tokens and keeps the trace context of quorate nodes (process/tracing.ts).
 *
 * An unknown operation, a wrong number of elements or a wrong type is a `WireError`, which closes the connection.
 */
import { WireError } from '../errors.ts';
import { Atom, isAtom, nameAtom } from '../term/atom.ts';
import { textOf } from '../term/describe-value.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isRef, type Ref } from '../term/ref.ts';
import type { MessageSignal, Signal, SpawnReplySignal, SpawnRequestSignal } from '../term/signal.ts';
import { Tuple } from '../term/tuple.ts';
import * as Op from './control-ops.ts';
import * as Tag from './tags.ts';
import { TermReader } from './term-reader.ts';
import { TermWriter, writeAtom, writeBigint, writePid, writeRef, writeTupleHeader } from './term-writer.ts';

/** The offset of the operation number, after the tuple's tag and size and the integer's tag. */
export const OPERATION_AT = 3;

/** The placeholder for the element that held the cookie in older protocol versions. */
const unused = nameAtom('');

/**
 * Writes the control tuple, without a version byte.
 *
 * @throws `not_sendable` if the spawn options or the group leader cannot be encoded.
 */
export function writeControl(writer: TermWriter, signal: Signal): void {
  switch (signal.kind) {
    case 'send':
    case 'sendName':
    case 'sendAlias':
      return writeMessage(writer, signal);
    case 'link':
      return writePair(writer, Op.LINK, signal.from, signal.to);
    case 'unlink':
      if (signal.id === null) return writePair(writer, Op.UNLINK, signal.from, signal.to);
      return writeWithId(writer, Op.UNLINK_ID, signal.id, signal.from, signal.to);
    case 'unlinkAck':
      return writeWithId(writer, Op.UNLINK_ID_ACK, signal.id, signal.from, signal.to);
    case 'linkExit':
      return writePair(writer, Op.PAYLOAD_EXIT, signal.from, signal.to);
    case 'exit':
      return writePair(writer, Op.PAYLOAD_EXIT2, signal.from, signal.to);
    case 'monitor':
    case 'demonitor':
      head(writer, 4, signal.kind === 'monitor' ? Op.MONITOR_P : Op.DEMONITOR_P);
      writePid(writer, signal.from);
      writePidOrAtom(writer, signal.to);
      return writeRef(writer, signal.ref);
    case 'down':
      head(writer, 4, Op.PAYLOAD_MONITOR_P_EXIT);
      writePidOrAtom(writer, signal.from);
      writePid(writer, signal.to);
      return writeRef(writer, signal.ref);
    case 'spawnRequest':
      return writeSpawnRequest(writer, signal);
    case 'spawnReply':
      return writeSpawnReply(writer, signal);
    case 'groupLeader':
      return writePair(writer, Op.GROUP_LEADER, signal.from, signal.to);
  }
}

/** A signal's encoded control tuple and payload, without version bytes. */
export interface EncodedMessage {
  readonly control: Uint8Array;
  readonly payload: Uint8Array | null;
}

/** @throws `not_sendable` */
export function encodeSignal(signal: Signal): EncodedMessage {
  const writer = new TermWriter(256);
  writeControl(writer, signal);
  const control = writer.position;
  const carried = signalPayload(signal);
  if (carried !== null) writer.term(carried.value);
  const payload = carried === null ? null : writer.buffer.subarray(control, writer.position);
  return { control: writer.buffer.subarray(0, control), payload };
}

/** The term that follows the control tuple in the frame, or null when nothing follows. */
export function signalPayload(signal: Signal): { readonly value: unknown } | null {
  switch (signal.kind) {
    case 'send':
    case 'sendName':
    case 'sendAlias':
      return { value: signal.message };
    case 'linkExit':
    case 'exit':
    case 'down':
      return { value: signal.reason };
    case 'spawnRequest':
      return { value: signal.args };
    default:
      return null;
  }
}

function head(writer: TermWriter, size: number, op: number): void {
  writer.reserve(4);
  const { buffer, position } = writer;
  buffer[position] = Tag.SMALL_TUPLE;
  buffer[position + 1] = size;
  buffer[position + 2] = Tag.SMALL_INTEGER;
  buffer[position + 3] = op;
  writer.position = position + 4;
}

/** The trace context takes the place of OTP's trace token. The legacy form without a sender carries no context. */
function writeMessage(writer: TermWriter, signal: MessageSignal): void {
  const { context } = signal;
  const more = context === undefined ? 0 : 1;
  if (signal.kind === 'sendName') {
    head(writer, 4 + more, more === 0 ? Op.REG_SEND : Op.REG_SEND_TT);
    writePid(writer, signal.from);
    writeAtom(writer, unused);
    writeAtom(writer, signal.name);
  } else if (signal.kind === 'sendAlias') {
    head(writer, 3 + more, more === 0 ? Op.ALIAS_SEND : Op.ALIAS_SEND_TT);
    writePid(writer, signal.from);
    writeRef(writer, signal.alias);
  } else if (signal.from === null) {
    head(writer, 3, Op.SEND);
    writeAtom(writer, unused);
    return writePid(writer, signal.to);
  } else {
    head(writer, 3 + more, more === 0 ? Op.SEND_SENDER : Op.SEND_SENDER_TT);
    writePid(writer, signal.from);
    writePid(writer, signal.to);
  }
  if (more === 1) writer.term(context, 'context');
}

/** Removes the trace context from a control message, for a peer that is not a quorate node. */
export function withoutContext(control: Uint8Array): Uint8Array {
  const op = control[OPERATION_AT];
  if (op !== Op.SEND_SENDER_TT && op !== Op.REG_SEND_TT && op !== Op.ALIAS_SEND_TT) return control;
  const writer = new TermWriter(256);
  writeControl(writer, { ...readControl(new TermReader(control)).signal, context: undefined } as Signal);
  return writer.copy();
}

function writePair(writer: TermWriter, op: number, from: Pid, to: Pid): void {
  head(writer, 3, op);
  writePid(writer, from);
  writePid(writer, to);
}

function writeWithId(writer: TermWriter, op: number, id: bigint, from: Pid, to: Pid): void {
  head(writer, 4, op);
  writeBigint(writer, id, true);
  writePid(writer, from);
  writePid(writer, to);
}

function writePidOrAtom(writer: TermWriter, value: Pid | Atom): void {
  if (isPid(value)) writePid(writer, value);
  else writeAtom(writer, value);
}

function writeSpawnRequest(writer: TermWriter, signal: SpawnRequestSignal): void {
  head(writer, 6, Op.SPAWN_REQUEST);
  writeRef(writer, signal.ref);
  writePid(writer, signal.from);
  writer.term(signal.groupLeader, 'groupLeader');
  writeTupleHeader(writer, 3);
  writeAtom(writer, signal.module);
  writeAtom(writer, signal.fn);
  writer.term(signal.arity, 'arity');
  writer.term(signal.options, 'options');
}

function writeSpawnReply(writer: TermWriter, signal: SpawnReplySignal): void {
  head(writer, 5, Op.SPAWN_REPLY);
  writeRef(writer, signal.ref);
  writePid(writer, signal.to);
  writer.u8(Tag.SMALL_INTEGER);
  writer.u8((signal.linked ? Op.SPAWN_LINKED : 0) | (signal.monitored ? Op.SPAWN_MONITORED : 0));
  writePidOrAtom(writer, signal.result);
}

/** A signal whose payload, if it has one, has not been decoded yet. The payload's field is undefined. */
export interface PendingSignal {
  readonly signal: Signal;
  /** The field of the signal that the payload belongs in. */
  readonly payload: 'message' | 'reason' | 'args' | null;
  /** The encoded control message, for forwarding to the receiver's thread. Absent if this node created the signal. */
  control?: Uint8Array;
  /** The memory budget that remains for the payload, if the control message could contain arbitrary terms. */
  memoryLeft?: number;
}

const UNLINK_ID_MAX = 2n ** 64n - 1n;

/** @throws `bad_frame` (WireError) */
export function readControl(reader: TermReader): PendingSignal {
  const common = readCommon(reader);
  if (common !== null) return common;
  const start = reader.position;
  const value = reader.term();
  if (!(value instanceof Tuple)) throw new WireError('a control message is not a tuple', start);
  const pending = new ControlFields(value, start).signal();
  pending.memoryLeft = reader.memoryLeft;
  return pending;
}

/**
 * The fast path: decodes the most common operations without building a tuple. For other operations and invalid fields
 * it returns null and leaves the cursor unchanged, so that the general path can report the error.
 */
function readCommon(reader: TermReader): PendingSignal | null {
  const { bytes, position } = reader;
  if (reader.end - position < 4 || bytes[position] !== Tag.SMALL_TUPLE || bytes[position + 2] !== Tag.SMALL_INTEGER) {
    return null;
  }
  reader.position = position + 4;
  const pending = readMessage(reader, bytes[position + 3] as number, bytes[position + 1] as number);
  if (pending === null) reader.position = position;
  return pending;
}

function readMessage(reader: TermReader, op: number, size: number): PendingSignal | null {
  const message = undefined;
  if (op === Op.SEND_SENDER && size === 3) {
    const from = reader.term();
    const to = reader.term();
    if (isPid(from) && isPid(to)) return { signal: { kind: 'send', from, to, message }, payload: 'message' };
  } else if (op === Op.ALIAS_SEND && size === 3) {
    const from = reader.term();
    const alias = reader.term();
    if (isPid(from) && isRef(alias)) {
      return { signal: { kind: 'sendAlias', from, alias, message }, payload: 'message' };
    }
  } else if (op === Op.REG_SEND && size === 4) {
    const from = reader.term();
    reader.term();
    const name = reader.term();
    if (isPid(from) && isAtom(name)) {
      return { signal: { kind: 'sendName', from, name, message }, payload: 'message' };
    }
  }
  return null;
}

/** Completes a signal from another node by decoding its payload, if it has one, from `reader`. */
export function readRemoteSignal(pending: PendingSignal, reader: TermReader): Signal {
  if (pending.payload === null) return pending.signal;
  reader.memoryLeft = pending.memoryLeft ?? reader.memoryLeft;
  return completeSignal(pending, reader.term());
}

/** Stores the payload in the pending signal and returns the complete signal. */
export function completeSignal(pending: PendingSignal, payload: unknown): Signal {
  // The signal is changed in place, which saves one allocation per message.
  const signal = pending.signal as { message?: unknown; reason?: unknown; args?: unknown };
  if (pending.payload === 'message') signal.message = payload;
  else if (pending.payload === 'reason') signal.reason = payload;
  else if (pending.payload === 'args') signal.args = payload;
  return pending.signal;
}

/** Converts a control tuple to a signal, and checks the type of each element. */
class ControlFields {
  readonly #fields: readonly unknown[];
  readonly #start: number;

  constructor(fields: readonly unknown[], start: number) {
    this.#fields = fields;
    this.#start = start;
  }

  signal(): PendingSignal {
    return this.#message() ?? this.#link() ?? this.#exit() ?? this.#monitor() ?? this.#spawn() ?? this.#unknown();
  }

  #message(): PendingSignal | null {
    const message = undefined;
    switch (this.#fields[0]) {
      case Op.SEND:
      case Op.SEND_TT:
        this.#size(3, Op.SEND_TT);
        return { signal: { kind: 'send', from: null, to: this.#pid(2), message }, payload: 'message' };
      case Op.SEND_SENDER:
      case Op.SEND_SENDER_TT:
        this.#size(3, Op.SEND_SENDER_TT);
        return this.#withContext({ kind: 'send', from: this.#pid(1), to: this.#pid(2), message }, 3);
      case Op.REG_SEND:
      case Op.REG_SEND_TT:
        this.#size(4, Op.REG_SEND_TT);
        return this.#withContext({ kind: 'sendName', from: this.#pid(1), name: this.#name(3), message }, 4);
      case Op.ALIAS_SEND:
      case Op.ALIAS_SEND_TT:
        this.#size(3, Op.ALIAS_SEND_TT);
        return this.#withContext({ kind: 'sendAlias', from: this.#pid(1), alias: this.#ref(2), message }, 3);
      default:
        return null;
    }
  }

  /** Adds the trace context at `index`, if there is one. A tuple there is an OTP trace token, which is dropped. */
  #withContext(signal: MessageSignal, index: number): PendingSignal {
    const context = this.#fields[index];
    const isOurs = context !== undefined && !(context instanceof Tuple);
    return { signal: isOurs ? { ...signal, context } : signal, payload: 'message' };
  }

  #link(): PendingSignal | null {
    switch (this.#fields[0]) {
      case Op.LINK:
        this.#size(3);
        return { signal: { kind: 'link', from: this.#pid(1), to: this.#pid(2) }, payload: null };
      case Op.UNLINK:
        this.#size(3);
        return { signal: { kind: 'unlink', id: null, from: this.#pid(1), to: this.#pid(2) }, payload: null };
      case Op.UNLINK_ID:
        this.#size(4);
        return { signal: { kind: 'unlink', id: this.#id(1), from: this.#pid(2), to: this.#pid(3) }, payload: null };
      case Op.UNLINK_ID_ACK:
        this.#size(4);
        return { signal: { kind: 'unlinkAck', id: this.#id(1), from: this.#pid(2), to: this.#pid(3) }, payload: null };
      case Op.GROUP_LEADER:
        this.#size(3);
        return { signal: { kind: 'groupLeader', from: this.#pid(1), to: this.#pid(2) }, payload: null };
      default:
        return null;
    }
  }

  #exit(): PendingSignal | null {
    switch (this.#fields[0]) {
      case Op.EXIT:
      case Op.EXIT_TT:
        this.#size(4, Op.EXIT_TT);
        return { signal: { kind: 'linkExit', ...this.#fromTo(), reason: this.#fields.at(-1) }, payload: null };
      case Op.EXIT2:
      case Op.EXIT2_TT:
        this.#size(4, Op.EXIT2_TT);
        return { signal: { kind: 'exit', ...this.#fromTo(), reason: this.#fields.at(-1) }, payload: null };
      case Op.PAYLOAD_EXIT:
      case Op.PAYLOAD_EXIT_TT:
        this.#size(3, Op.PAYLOAD_EXIT_TT);
        return { signal: { kind: 'linkExit', ...this.#fromTo(), reason: undefined }, payload: 'reason' };
      case Op.PAYLOAD_EXIT2:
      case Op.PAYLOAD_EXIT2_TT:
        this.#size(3, Op.PAYLOAD_EXIT2_TT);
        return { signal: { kind: 'exit', ...this.#fromTo(), reason: undefined }, payload: 'reason' };
      default:
        return null;
    }
  }

  #monitor(): PendingSignal | null {
    switch (this.#fields[0]) {
      case Op.MONITOR_P:
      case Op.DEMONITOR_P: {
        this.#size(4);
        const kind = this.#fields[0] === Op.MONITOR_P ? 'monitor' : 'demonitor';
        return { signal: { kind, from: this.#pid(1), to: this.#pidOrName(2), ref: this.#ref(3) }, payload: null };
      }
      case Op.MONITOR_P_EXIT:
        this.#size(5);
        return { signal: { kind: 'down', ...this.#downFields(), reason: this.#fields[4] }, payload: null };
      case Op.PAYLOAD_MONITOR_P_EXIT:
        this.#size(4);
        return { signal: { kind: 'down', ...this.#downFields(), reason: undefined }, payload: 'reason' };
      default:
        return null;
    }
  }

  #spawn(): PendingSignal | null {
    switch (this.#fields[0]) {
      case Op.SPAWN_REQUEST:
      case Op.SPAWN_REQUEST_TT:
        this.#size(6, Op.SPAWN_REQUEST_TT);
        return this.#spawnRequest();
      case Op.SPAWN_REPLY:
      case Op.SPAWN_REPLY_TT: {
        this.#size(5, Op.SPAWN_REPLY_TT);
        const flags = this.#integer(3, 0, 0xffff_ffff);
        const linked = (flags & Op.SPAWN_LINKED) !== 0;
        const monitored = (flags & Op.SPAWN_MONITORED) !== 0;
        const fields = { ref: this.#ref(1), to: this.#pid(2), linked, monitored, result: this.#pidOrName(4) };
        return { signal: { kind: 'spawnReply', ...fields }, payload: null };
      }
      default:
        return null;
    }
  }

  #spawnRequest(): PendingSignal {
    const mfa = this.#fields[4];
    const options = this.#fields[5];
    if (!(mfa instanceof Tuple) || mfa.length !== 3) this.#fail('element 5 is not {Module, Function, Arity}');
    if (!Array.isArray(options) || options instanceof Tuple) this.#fail('element 6 is not a list');
    const called = new ControlFields(mfa as readonly unknown[], this.#start);
    return {
      signal: {
        kind: 'spawnRequest',
        ref: this.#ref(1),
        from: this.#pid(2),
        groupLeader: this.#fields[3],
        module: called.#name(0),
        fn: called.#name(1),
        arity: called.#integer(2, 0, 255),
        options: options as readonly unknown[],
        args: undefined,
      },
      payload: 'args',
    };
  }

  #fromTo(): { readonly from: Pid; readonly to: Pid } {
    return { from: this.#pid(1), to: this.#pid(2) };
  }

  #downFields(): { readonly from: Pid | Atom; readonly to: Pid; readonly ref: Ref } {
    return { from: this.#pidOrName(1), to: this.#pid(2), ref: this.#ref(3) };
  }

  #size(size: number, traced?: number): void {
    const expected = this.#fields[0] === traced ? size + 1 : size;
    if (this.#fields.length !== expected) this.#fail(`it has ${this.#fields.length} elements, not ${expected}`);
  }

  #pid(index: number): Pid {
    const value = this.#fields[index];
    return isPid(value) ? value : this.#wrong(index, 'a pid');
  }

  #ref(index: number): Ref {
    const value = this.#fields[index];
    return isRef(value) ? value : this.#wrong(index, 'a reference');
  }

  #pidOrName(index: number): Pid | Atom {
    const value = this.#fields[index];
    return isPid(value) ? value : this.#name(index);
  }

  /**
   * Reads a name, which may be any atom. Four atoms decode to JavaScript values and cannot be registered here. They are
   * still valid input, and the reply must repeat the name, so they become atoms that are not interned.
   */
  #name(index: number): Atom {
    const value = this.#fields[index];
    if (isAtom(value)) return value;
    if (value === null) return new Atom('nil');
    if (value === undefined && index < this.#fields.length) return new Atom('undefined');
    return typeof value === 'boolean' ? new Atom(String(value)) : this.#wrong(index, 'an atom');
  }

  #id(index: number): bigint {
    const value = this.#fields[index];
    const id = typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : value;
    if (typeof id !== 'bigint' || id < 1n || id > UNLINK_ID_MAX)
      return this.#wrong(index, 'an integer from 1 to 2^64-1');
    return id;
  }

  #integer(index: number, min: number, max: number): number {
    const value = this.#fields[index];
    const isRight = typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
    return isRight ? value : this.#wrong(index, `an integer from ${min} to ${max}`);
  }

  #wrong(index: number, expected: string): never {
    return this.#fail(`element ${index + 1} is not ${expected}`);
  }

  #unknown(): never {
    return this.#fail('its operation is unknown');
  }

  #fail(what: string): never {
    throw new WireError(`control message ${textOf(this.#fields[0])}: ${what}`, this.#start);
  }
}
