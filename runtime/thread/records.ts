/**
 * Encodes the records that the mesh sends between the threads of a node.
 *
 * A batch is a sequence of records. Each record starts with its kind (8 bits). Other numbers have 32 bits unless noted.
 *
 * - MESSAGE: the receiver's ID and serial, and the message.
 * - ALIAS: the three words of the alias, and the message. Nearly all records are MESSAGE or ALIAS, so these two omit
 *   the node name and the sender.
 * - CALL_MONITOR: the ID and serial of the caller and of the server, and the three words of the reference.
 * - SIGNAL: the control tuple and its payload, if any. It is used for all other signals and for traced messages.
 * - REMOTE (from the system thread): the length, the connection ID, a flag byte, the node name if the flag is 1, and
 *   then the control tuple and the payload from the other node. The payload has not been validated.
 * - REMOTE_FLOATS: like REMOTE, but decoded with `keepFloats`.
 * - FORWARD (to the system thread): the node name, the lengths of the control tuple and the payload, and their bytes.
 * - ACCEPTED, ACCEPTED_LARGE (from the system thread): the node name and the number of acknowledged bytes (flow.ts).
 * - WATCH (to the system thread): the node name.
 * - NODE_UP (from the system thread): the node name, and 1 if the node runs processes.
 * - NODE_LOST (from the system thread): the node name and the ID of the closed connection.
 * - LOSS_SEEN (the reply to NODE_LOST): the node name.
 * - MALFORMED (to the system thread): the connection ID, and the problem as a term.
 * - QUESTION, ANSWER: the request ID and a term.
 *
 * Messages, SIGNAL payloads, questions and answers are prefixed with their length (see `readSized`).
 */
import { reportFault } from '../channels.ts';
import { completeSignal, readControl, signalPayload, writeControl, type PendingSignal } from '../codec/control.ts';
import type { TermReader } from '../codec/term-reader.ts';
import type { TermWriter } from '../codec/term-writer.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { senderNode, type Signal } from '../term/signal.ts';
import * as Kind from './record-kinds.ts';

export function writeSignal(writer: TermWriter, signal: Signal): void {
  const isPlain = !('context' in signal);
  if (isPlain && signal.kind === 'send') {
    writer.u8(Kind.MESSAGE);
    writeOwnPid(writer, signal.to);
    writeSized(writer, signal.message);
  } else if (isPlain && signal.kind === 'sendAlias') {
    writer.u8(Kind.ALIAS);
    writeOwnRef(writer, signal.alias);
    writeSized(writer, signal.message);
  } else if (signal.kind === 'monitor' && signal.isCall === true) {
    writer.u8(Kind.CALL_MONITOR);
    writeOwnPid(writer, signal.from);
    writeOwnPid(writer, signal.to as Pid);
    writeOwnRef(writer, signal.ref);
  } else {
    writer.u8(Kind.SIGNAL);
    writeControl(writer, signal);
    const payload = signalPayload(signal);
    if (payload !== null) writeSized(writer, payload.value);
  }
}

function writeOwnPid(writer: TermWriter, pid: Pid): void {
  writer.u32(pid.id);
  writer.u32(pid.serial);
}

function writeOwnRef(writer: TermWriter, ref: Ref): void {
  writer.u32(ref.word0);
  writer.u32(ref.word1);
  writer.u32(ref.word2);
}

function writeSized(writer: TermWriter, term: unknown): void {
  writer.u32(0);
  const start = writer.position;
  writer.term(term);
  writer.putU32(start - 4, writer.position - start);
}

export const UNREADABLE: unique symbol = Symbol('unreadable');

/**
 * Reads a length-prefixed term. Only a codec bug can make this fail. Peers control the terms, so such a bug must drop
 * one term instead of crashing the thread.
 */
export function readSized(reader: TermReader, node: string): unknown {
  const end = reader.u32() + reader.position;
  try {
    return reader.term();
  } catch (error) {
    reportFault(node, error);
    return UNREADABLE;
  } finally {
    reader.position = end;
  }
}

/** Returns null if a message is unreadable. Exit signals and spawn requests are kept, with a placeholder payload. */
export function readSignal(reader: TermReader, node: string): Signal | null {
  const pending = readControl(reader);
  if (pending.payload === null) return pending.signal;
  const payload = readSized(reader, node);
  if (payload !== UNREADABLE) return completeSignal(pending, payload);
  if (pending.payload === 'message') return null;
  return completeSignal(pending, pending.payload === 'args' ? [] : 'the exit reason could not be read');
}

/** Writes the control tuple and its payload, and returns the position of the payload. */
function writeWhole(writer: TermWriter, signal: Signal): number {
  writeControl(writer, signal);
  const middle = writer.position;
  const payload = signalPayload(signal);
  if (payload !== null) writer.term(payload.value);
  return middle;
}

/** The connection that a signal arrived on. */
export interface Origin {
  readonly node: Atom;
  readonly connectionId: number;
}

/**
 * Writes a signal from another node, reusing the bytes of its control message. Older forms of EXIT and DOWN have the
 * reason inside the control message, so they are re-encoded with the reason as the payload.
 */
export function writeRemote(
  writer: TermWriter,
  { node, connectionId }: Origin,
  { signal, control }: PendingSignal,
  payload: Uint8Array | null,
): void {
  writer.u8(Kind.REMOTE);
  writer.u32(0);
  writer.u32(connectionId);
  const start = writer.position;
  // Most signals name their sender, which the connection has verified, so the node name can be omitted.
  if (senderNode(signal) === node) writer.u8(0);
  else {
    writer.u8(1);
    writer.term(node);
  }
  if (control === undefined || (payload === null && 'reason' in signal)) writeWhole(writer, signal);
  else writer.bytes(control);
  if (payload !== null) writer.bytes(payload);
  writer.putU32(start - 8, writer.position - start);
}

export function writeRemoteFloats(
  writer: TermWriter,
  origin: Origin,
  pending: PendingSignal,
  payload: Uint8Array | null,
): void {
  const start = writer.position;
  writeRemote(writer, origin, pending, payload);
  writer.buffer[start] = Kind.REMOTE_FLOATS;
}

export function writeForward(writer: TermWriter, node: Atom, signal: Signal): void {
  writer.u8(Kind.FORWARD);
  writer.term(node);
  writer.u32(0);
  writer.u32(0);
  const start = writer.position;
  const middle = writeWhole(writer, signal);
  writer.putU32(start - 8, middle - start);
  writer.putU32(start - 4, writer.position - middle);
}

export function writeNode(writer: TermWriter, kind: number, node: Atom): void {
  writer.u8(kind);
  writer.term(node);
}

export function writeNumbered(writer: TermWriter, kind: number, node: Atom, number: number): void {
  writeNode(writer, kind, node);
  writer.u32(number);
}

export function writeMalformed(writer: TermWriter, connectionId: number, why: string): void {
  writer.u8(Kind.MALFORMED);
  writer.u32(connectionId);
  writer.term(why);
}

export function writeQuestion(writer: TermWriter, id: number, question: unknown): void {
  writer.u8(Kind.QUESTION);
  writer.u32(id);
  writeSized(writer, question);
}

export function writeAnswer(writer: TermWriter, id: number, answer: unknown): void {
  writer.u8(Kind.ANSWER);
  writer.u32(id);
  writeSized(writer, answer);
}
