/** Sends the proposer's requests to one acceptor. The requests of one turn of the event loop share one command. */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import type { ReplyHeader, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { decodeBallot, decodeEntry, encodeBallot, encodeContent } from './encoding.ts';

const BATCH_REQUESTS_MAX = 200;
const BATCH_BYTES_MAX = 1 << 20;
/** No operation waits for `chosen` and `purge`, so they wait this long to share an fsync with other requests. */
const LINGER_MS = 10;

interface Queued {
  readonly request: RegisterRequest;
  readonly args: readonly string[];
}

export class Outbox {
  readonly #env: Env;
  readonly #acceptor: RedisAcceptor;
  readonly #memberIndex: number;
  readonly #onReply: (reply: RegisterReply) => void;
  #queue: Queued[] = [];
  #bytes = 0;
  #isFlushDue = false;
  #linger: TimerHandle | null = null;

  constructor(env: Env, acceptor: RedisAcceptor, memberIndex: number, onReply: (reply: RegisterReply) => void) {
    this.#env = env;
    this.#acceptor = acceptor;
    this.#memberIndex = memberIndex;
    this.#onReply = onReply;
  }

  push(request: RegisterRequest, args: readonly string[]): void {
    if (this.#queue.length >= BATCH_REQUESTS_MAX || this.#bytes >= BATCH_BYTES_MAX) this.#flush();
    this.#queue.push({ request, args });
    for (const { length } of args) this.#bytes += length;
    if (request.kind === 'chosen' || request.kind === 'purge')
      this.#linger ??= this.#env.setTimer(LINGER_MS, this.#flush, true);
    else if (!this.#isFlushDue) {
      this.#isFlushDue = true;
      this.#env.endOfTurn(this.#flush);
    }
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    this.#linger?.cancel();
    this.#linger = null;
    this.#bytes = 0;
    // After an error the server counts as disconnected, and the proposer retries without it.
    this.#send(this.#queue.splice(0)).catch(() => undefined);
  };

  async #send(batch: Queued[]): Promise<void> {
    const [from, { epoch }] = [this.#memberIndex, this.#acceptor];
    // A reply that is full covers only the first requests. The server has not handled the others.
    while (batch.length > 0) {
      const args = batch.flatMap((queued) => queued.args);
      const answer = (await this.#acceptor.tryRun('vote', args)) as [string, string[][]] | null;
      const [clock, replies] = answer ?? [0, batch.map(() => ['inactive'])];
      for (const [i, { request }] of batch.splice(0, replies.length).entries()) {
        const reply = decodeReply(replies[i] ?? [], { from, epoch, ballot: request.ballot, clock: Number(clock) });
        if (reply !== null) this.#onReply(reply);
      }
    }
  }
}

/** The five arguments that the script `vote` takes for each request. Only a put offers a fast cell, so none is sent. */
export function encodeRequest(request: RegisterRequest): readonly string[] {
  const head = [request.kind, request.key, encodeBallot(request.ballot)];
  if (request.kind === 'accept')
    return [...head, encodeBallot(request.next ?? request.ballot), encodeContent(request.cell)];
  return [...head, request.kind === 'purge' ? encodeBallot(request.lowWater) : '', ''];
}

export function decodeReply(
  [kind, first = '', lowWater = '']: readonly string[],
  head: ReplyHeader,
): RegisterReply | null {
  switch (kind) {
    case 'accepted':
    case 'inactive':
      return { kind, ...head };
    case 'promise':
      return { kind, ...head, ...decodeEntry(first, lowWater), seen: null };
    case 'state':
      return { kind, ...head, ...decodeEntry(first, lowWater) };
    case 'nack':
      return { kind, ...head, promised: decodeBallot(first), lowWater: decodeBallot(lowWater) };
    default:
      return null;
  }
}
