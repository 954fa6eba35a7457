/** Collects an acceptor's replies to one batch of requests into one message, up to a size limit. */
import { TermWriter } from '../../../runtime/internal.ts';
import type { RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import { malformed } from '../../storage/fields.ts';
import { HINTS_MAX, pushReply, readRequests, REQUESTS_MAX, type RequestBatch } from '../wire.ts';

/** A message ends with the first reply that reaches this size. */
const BYTES_MAX = 1 << 19;

export class Replies {
  readonly #writer: TermWriter = new TermWriter();

  readonly push = (reply: RegisterReply | null): void => {
    if (reply !== null) pushReply(this.#writer, reply);
  };

  /**
   * Passes the requests of a batch to `take`, which pushes their replies, and sends the replies as one message. If the
   * message is full, it returns the rest of the batch, which may be empty.
   *
   * @throws `bad_frame`, in which case no reply is sent
   */
  answer(
    batch: RequestBatch,
    take: (request: RegisterRequest) => void,
    send: (bytes: Uint8Array) => void,
  ): RequestBatch | undefined {
    const writer = this.#writer;
    writer.position = 0;
    let count = batch.taken ?? 0;
    let hints = 0;
    const isFull = (): boolean => writer.position >= BYTES_MAX;
    const counting = (request: RegisterRequest): void => {
      if (request.kind !== 'chosen' && ++count > REQUESTS_MAX) throw malformed('too many requests in a batch');
      if (request.kind === 'chosen' && ++hints > HINTS_MAX) return;
      take(request);
    };
    const end = readRequests(batch, counting, isFull);
    const rest = isFull() ? { ...batch, bytes: batch.bytes.subarray(end), taken: count } : undefined;
    if (writer.position > 0) send(writer.take());
    return rest;
  }
}
