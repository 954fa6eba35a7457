/** Sends the proposer's requests to one acceptor. The requests of one turn of the event loop share one command. */
import type { Env } from '../../../runtime/index.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { newestChange } from '../../paxos/change.ts';
import type { ReplyHeader, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { decodeBallot, decodeEntry, encodeBallot, encodeContent } from './encoding.ts';
import { recentPositionOf } from './key-index.ts';
import type { Progress } from './progress.ts';

const BATCH_REQUESTS_MAX = 200;
const BATCH_BYTES_MAX = 1 << 20;

interface Queued {
  readonly request: RegisterRequest;
  readonly encoded: string;
}

export interface OutboxContext {
  readonly env: Env;
  readonly progress: Progress;
  /** Returns the progress of all members, which the server stores with its next write. */
  witness(): string;
  onReply(reply: RegisterReply): void;
}

export class Outbox {
  readonly #context: OutboxContext;
  readonly #acceptor: RedisAcceptor;
  readonly #memberIndex: number;
  #queue: Queued[] = [];
  #bytes = 0;
  #isFlushDue = false;

  constructor(context: OutboxContext, acceptor: RedisAcceptor, memberIndex: number) {
    this.#context = context;
    this.#acceptor = acceptor;
    this.#memberIndex = memberIndex;
  }

  push(request: RegisterRequest, encoded: string): void {
    if (this.#queue.length >= BATCH_REQUESTS_MAX || this.#bytes >= BATCH_BYTES_MAX) this.#flush();
    this.#queue.push({ request, encoded });
    this.#bytes += encoded.length;
    if (!this.#isFlushDue) this.#context.env.endOfTurn(this.#flush);
    this.#isFlushDue = true;
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    this.#bytes = 0;
    // After an error the server counts as disconnected, and the proposer retries without it.
    this.#send(this.#queue.splice(0)).catch(() => undefined);
  };

  async #send(batch: Queued[]): Promise<void> {
    const [from, epoch, { address }] = [this.#memberIndex, Number(this.#acceptor.term), this.#acceptor.server];
    const { progress } = this.#context;
    // A reply that is full covers only the first requests. The server has not handled the others.
    while (batch.length > 0) {
      const requests = batch.map(({ encoded }) => encoded).join('');
      const witness = batch.every(({ request }) => request.kind === 'read') ? '' : this.#context.witness();
      const args = [progress.expectedOf(address), witness, requests];
      const answer = (await this.#acceptor.tryRun('vote', args)) as [string, string[][], string, string] | null;
      if (answer !== null) progress.onVote(address, answer[2]);
      if (answer?.[3]) this.#acceptor.server.noteLackOfRoom(answer[3]);
      const [clock, replies] = answer ?? [0, batch.map(() => ['inactive'])];
      for (const [i, { request }] of batch.splice(0, replies.length).entries()) {
        const reply = decodeReply(replies[i] ?? [], { from, epoch, ballot: request.ballot, clock: Number(clock) });
        if (reply !== null) this.#context.onReply(reply);
      }
    }
  }
}

/** A request as the script `vote` takes it. Only a put and a voter offer fast cells, so none is sent. */
export function encodeRequest(request: RegisterRequest): string {
  const { kind, key, ballot } = request;
  const second = kind === 'accept' ? (request.next ?? ballot) : kind === 'purge' ? request.lowWater : null;
  const position = kind === 'read' || kind === 'prepare' ? '' : recentPositionOf(key);
  const reservation = kind === 'prepare' ? request.reservation : undefined;
  const reserves = reservation === undefined ? '' : `${reservation.waitedMs} ${reservation.forMs}`;
  const content = kind === 'accept' ? encodeContent(request.cell) : reserves;
  const name = kind === 'accept' && sameBallot(newestChange(request.cell), ballot) ? 'change' : kind;
  const sizes = `${Buffer.byteLength(key)} ${Buffer.byteLength(position)} ${Buffer.byteLength(content)}`;
  return `${name} ${encodeBallot(ballot)} ${second ? encodeBallot(second) : ''} ${sizes} ${key}${position}${content}`;
}

export function decodeReply(
  [kind, first = '', lowWater = '']: readonly string[],
  { from, epoch, ballot, clock }: ReplyHeader,
): RegisterReply | null {
  switch (kind) {
    case 'accepted':
    case 'inactive':
      return { kind, from, epoch, ballot, clock };
    case 'promise':
      return { kind, from, epoch, ballot, clock, seen: null, ...decodeEntry(first, lowWater) };
    case 'state':
      return { kind, from, epoch, ballot, clock, ...decodeEntry(first, lowWater) };
    case 'nack':
      return { kind, from, epoch, ballot, clock, promised: decodeBallot(first), lowWater: decodeBallot(lowWater) };
    default:
      return null;
  }
}
