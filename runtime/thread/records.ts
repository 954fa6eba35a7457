/**
 * The records that go between the threads of a node, as the mesh writes them.
 *
 * A batch is a sequence of records: kind (8 bits), then
 * - MESSAGE: id and serial of the receiver (32 bits each), the message; ALIAS: the alias's three words (32 bits each),
 *   the message. Nearly all records are these; their pids and references are of this node, and
 *   whoever sent does not matter to the receiver;
 * - CALL_MONITOR: id and serial of the caller and of the server, then the three words of the reference;
 * - SIGNAL, for all other signals, and for messages with which something goes along (process/tracing.ts): the control
 *   tuple, and its payload if it has one;
 * - REMOTE (from the system thread, of another node): length and number of the connection (32 bits each), 0, or 1
 *   and the name of that node, then as SIGNAL; its payload has not been looked at by anybody yet;
 * - REMOTE_FLOATS: the same from a node where whole floats are marked (`keepFloats`);
 * - FORWARD (to the system thread, for another node): node name as a term, lengths of control and payload (32 bits
 *   each), the bytes of both;
 * - ACCEPTED and, for large messages, ACCEPTED_LARGE (from the system thread): node name, and how many bytes of what
 *   this thread forwarded to it its connection has taken (32 bits);
 * - WATCH (to the system thread): node name; NODE_UP (from it): node name, and 1 if it runs processes;
 * - NODE_LOST: node name and number of the connection that
 *   ended (32 bits); LOSS_SEEN (the answer to that): node name;
 * - MALFORMED (to the system thread): number of the connection (32 bits), then why, as a term;
 * - QUESTION, ANSWER: number of the question (32 bits), then a term.
 *
 * Messages, payloads of SIGNAL, questions and answers have their length before them (32 bits): see `readSized`.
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
 * What one thread writes the next can read, unless the codec has a fault. Peers choose the terms, so such a fault must
 * cost the term, and not the thread with all that is on it.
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

/** Null: it is dropped. An end is told, and a spawn answered, whatever came with them. */
export function readSignal(reader: TermReader, node: string): Signal | null {
  const pending = readControl(reader);
  if (pending.payload === null) return pending.signal;
  const payload = readSized(reader, node);
  if (payload !== UNREADABLE) return completeSignal(pending, payload);
  if (pending.payload === 'message') return null;
  return completeSignal(pending, pending.payload === 'args' ? [] : 'a reason that could not be read');
}

/** The control tuple and its payload; returns where the payload begins. */
function writeWhole(writer: TermWriter, signal: Signal): number {
  writeControl(writer, signal);
  const middle = writer.position;
  const payload = signalPayload(signal);
  if (payload !== null) writer.term(payload.value);
  return middle;
}

/** The connection that a signal came over. */
export interface Origin {
  readonly node: Atom;
  readonly connectionId: number;
}

/**
 * The control message goes on as it came. Only older forms of exits and DOWNs have their reason in it: there that is
 * written behind, where the newer ones have it.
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
  // nearly all name their sender, which the connection has checked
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
