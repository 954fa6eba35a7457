/**
 * What goes to one server: all that is asked in a turn as one command. Hints wait for company, as nobody waits for
 * them.
 */
import type { Env, TimerHandle } from '../../../runtime/env.ts';
import type { Ballot, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import type { RedisServer } from './client.ts';
import { readReply, stepOf } from './steps.ts';
import { epochText } from './texts.ts';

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
}

export class StepQueue {
  readonly #server: RedisServer;
  readonly #env: Env;
  readonly #listener: Listener;
  #seat: Seat | null = null;
  #args: string[] = [];
  #asked: Ballot[] = [];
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
    for (const part of stepOf(message)) {
      this.#args.push(part);
      this.#bytes += part.length;
    }
    this.#asked.push(message.ballot);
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
    const [seat, args, asked] = [this.#seat, this.#args, this.#asked];
    if (seat === null || asked.length === 0) return;
    this.#args = [];
    this.#asked = [];
    this.#bytes = 0;
    void this.#ask(seat, args, asked);
  };

  async #ask(seat: Seat, args: readonly string[], asked: readonly Ballot[]): Promise<void> {
    const { id, place: from, epoch } = seat;
    try {
      const [kind, ...answers] = await this.#server.run('steps', [id, epochText(epoch), ...args]);
      if (kind !== 'done') {
        this.#listener.doubt();
        for (const ballot of asked) this.#listener.hear({ kind: 'inactive', from, epoch, ballot, clock: 0 });
        return;
      }
      for (const [i, answer] of answers.entries()) {
        const reply = readReply(answer as readonly string[], { from, epoch, ballot: asked[i] as Ballot });
        if (reply !== null) this.#listener.hear(reply);
      }
      const { length } = answers;
      if (length < asked.length)
        void this.#ask(seat, args.slice((length * args.length) / asked.length), asked.slice(length));
    } catch (error) {
      this.#listener.lose((error as Error).message);
    }
  }
}
