/**
 * Every message of the simulation travels as the term that the real shells send, and is read from it again. Its values
 * are lists of numbers, which are encoded on the way as those of callers are.
 */
import { fieldsOf } from '../../kv/storage/fields.ts';
import { pushReply, pushRequest, readRequests, readRequestTerm, replyTerm, requestTerm } from '../../kv/bucket/wire.ts';
import { decodeKey } from '../../kv/key.ts';
import type { Cell, RegisterReply, RegisterRequest } from '../../kv/paxos/messages.ts';
import { canonicalKey } from '../../runtime/codec/canonical.ts';
import type { Pid } from '../../runtime/term/pid.ts';

export function encodeRequest(from: Pid, message: RegisterRequest): unknown {
  const bytes = fieldsOf((writer) => pushRequest(writer, withCell(message, encoded)));
  return requestTerm(from, { seal: 0, ticket: 0 }, message.epoch, message.ballot.proposer, bytes);
}

export function encodeReply(message: RegisterReply): unknown {
  const bytes = fieldsOf((writer) => pushReply(writer, withCell(message, encoded)));
  return replyTerm(0, message.from, message.epoch, message.clock, bytes);
}

export function decodeRequest(term: unknown, take: (message: RegisterRequest) => void): void {
  const batch = readRequestTerm(term);
  if (batch === null) throw new Error('a request is not one on the wire');
  readRequests(batch, (message) => take(withCell(message, decoded)));
}

/** Of a reply as `readReplies` gives it. */
export function decodeReply(reply: RegisterReply): RegisterReply {
  return withCell(reply, decoded);
}

/** The message with the values of its cells in another form. */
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

/** Keys are plain texts here, which a cell in a reply must not name. */
function withBoundKey(cell: Cell, form: (key: string) => string): Cell {
  const { bind } = cell;
  return bind?.key ? { ...cell, bind: { ...bind, key: { ...bind.key, key: form(bind.key.key) } } } : cell;
}
