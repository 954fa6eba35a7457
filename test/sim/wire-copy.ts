/**
 * Passes every message of the core simulation through the real wire format. The simulation's values are lists of
 * numbers, which are encoded in transit like the values of real callers.
 */
import { fieldsOf } from '../../kv/storage/fields.ts';
import { pushReply, pushRequest, readRequests, readRequestTerm, replyTerm, requestTerm } from '../../kv/bucket/wire.ts';
import { decodeKey } from '../../kv/key.ts';
import type { Cell, RegisterReply, RegisterRequest } from '../../kv/paxos/messages.ts';
import { canonicalKey } from '../../runtime/codec/canonical.ts';
import type { Pid } from '../../runtime/term/pid.ts';

export function encodeRequest(from: Pid, message: RegisterRequest): unknown {
  const bytes = fieldsOf((writer) => pushRequest(writer, withCell(message, encoded)));
  return requestTerm(from, { recipientId: 0, nonce: 0 }, message.epoch, message.ballot.proposer, bytes);
}

export function encodeReply(message: RegisterReply): unknown {
  const bytes = fieldsOf((writer) => pushReply(writer, withCell(message, encoded)));
  return replyTerm(0, message.from, message.epoch, message.clock, bytes);
}

export function decodeRequest(term: unknown, take: (message: RegisterRequest) => void): void {
  const batch = readRequestTerm(term);
  if (batch === null) throw new Error('A request does not match the wire format.');
  readRequests(batch, (message) => take(withCell(message, decoded)));
}

/** Decodes the cell of a reply that `readReplies` has produced. */
export function decodeReply(reply: RegisterReply): RegisterReply {
  return withCell(reply, decoded);
}

/** Returns the message with its cell converted by `form`. */
function withCell<T extends object>(message: T, form: (cell: Cell) => Cell): T {
  const { cell, fast } = message as { readonly cell?: Cell | null; readonly fast?: Cell | boolean | null };
  if (cell) return { ...message, cell: form(cell) };
  return typeof fast === 'object' && fast !== null ? { ...message, fast: form(fast) } : message;
}

function encoded(cell: Cell): Cell {
  return withBoundKey(cell.value === null ? cell : { ...cell, value: JSON.stringify(cell.value) }, canonicalKey);
}

function decoded(cell: Cell): Cell {
  const plain = typeof cell.value === 'string' ? { ...cell, value: JSON.parse(cell.value) as unknown } : cell;
  return withBoundKey(plain, (key) => decodeKey(key) as string);
}

/**
 * Converts the key that a cell is bound to. The simulation uses plain strings, but the wire format needs encoded keys.
 */
function withBoundKey(cell: Cell, form: (key: string) => string): Cell {
  const { bind } = cell;
  return bind?.key ? { ...cell, bind: { ...bind, key: { ...bind.key, key: form(bind.key.key) } } } : cell;
}
