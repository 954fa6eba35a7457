/**
 * What goes to one server: all that is asked in a turn as one command. Hints wait for company, as nobody waits for
 * them.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import type { Ballot, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import type { RedisServer } from './client.ts';
import type { Reply } from './replies.ts';
import { readReply, stepOf } from './steps.ts';
import { epochText, malformed } from './texts.ts';

/** A server does nothing else meanwhile. */
const STEPS_MAX = 200;
const BYTES_MAX = 1 << 20;
const HINT_MS = 10;

/** Where the server stands in the configuration under which it is asked. */
export interface Seat {
  readonly id: string;
  readonly place: number;
  readonly epoch: number;
}

export interface Listener {
  hear(reply: RegisterReply): void;
  /** It is not the member that was meant, or does not vote. */
  doubt(): void;
  lose(why: string): void;
  /** Does an attempt still wait for what is asked at that ballot? */
  isAwaited(ballot: Ballot): boolean;
}

interface Asked {
  readonly message: RegisterRequest;
  readonly args: readonly string[];
}

export class StepQueue {
  readonly #server: RedisServer;
  readonly #env: Env;
  readonly #listener: Listener;
  #seat: Seat | null = null;
  #asked: Asked[] = [];
  #bytes = 0;
  #isArmed = false;
  #timer: TimerHandle | null = null;

  constructor(server: RedisServer, env: Env, listener: Listener) {
    this.#server = server;
    this.#env = env;
    this.#listener = listener;
  }

  push(seat: Seat, message: RegisterRequest): void {
    const isFull = this.#asked.length >= STEPS_MAX || this.#bytes >= BYTES_MAX;
    if (isFull || seat.id !== this.#seat?.id || seat.epoch !== this.#seat.epoch) this.flush();
    this.#seat = seat;
    const args = stepOf(message);
    this.#asked.push({ message, args });
    for (const { length } of args) this.#bytes += length;
    const isHint = message.kind === 'chosen' || message.kind === 'forget';
    if (isHint) this.#timer ??= this.#env.setTimer(HINT_MS, this.flush, true);
    else if (!this.#isArmed) {
      this.#isArmed = true;
      this.#env.endOfTurn(this.flush);
    }
  }

  readonly flush = (): void => {
    this.#isArmed = false;
    this.#timer?.cancel();
    this.#timer = null;
    const [seat, asked] = [this.#seat, this.#asked];
    if (seat === null || asked.length === 0) return;
    this.#asked = [];
    this.#bytes = 0;
    void this.#ask(seat, asked);
  };

  async #ask(seat: Seat, asked: readonly Asked[]): Promise<void> {
    const { id, place: from, epoch } = seat;
    try {
      const args = [id, epochText(epoch), ...asked.flatMap((one) => one.args)];
      const answers = await this.#server.run('steps', args, (reply) => readAnswers(reply, seat, asked));
      if (answers === null) {
        this.#listener.doubt();
        for (const { message } of asked)
          this.#listener.hear({ kind: 'inactive', from, epoch, ballot: message.ballot, clock: 0 });
        return;
      }
      for (const answer of answers) if (answer !== null) this.#listener.hear(answer);
      // its answer was full; values that nobody waits for any more would only hold up the others
      const rest = asked
        .slice(answers.length)
        .filter(
          ({ message }) => !['read', 'prepare'].includes(message.kind) || this.#listener.isAwaited(message.ballot),
        );
      if (rest.length > 0) void this.#ask(seat, rest);
    } catch (error) {
      this.#listener.lose((error as Error).message);
    }
  }
}

/** To the first of those asked, in their order. Null: it is not the member that was meant, or does not vote. */
function readAnswers(reply: Reply, seat: Seat, asked: readonly Asked[]): readonly (RegisterReply | null)[] | null {
  const [kind, ...answers] = reply;
  if (kind !== 'done') return null;
  return answers.map((answer, i) => {
    const message = asked[i]?.message;
    if (message === undefined || typeof answer === 'string') throw malformed("the answer of a Redis server to 'steps'");
    return readReply(answer, message.kind, { from: seat.place, epoch: seat.epoch, ballot: message.ballot });
  });
}
