/**
 * The actor of the streaming chat. An answer is a task, so it runs outside the actor's turn and needs no open browser.
 * The event log is the transcript. By default, it keeps the latest 10,000 events for 7 days.
 */
import { Actor, actors, type ParkedMessage, type SentMessage } from 'quorate';
import { mockModel, type Model } from './model.ts';

type Ending = 'done' | 'stopped' | 'failed';

export type ChatEvent =
  | { type: 'question'; turn: number; text: string }
  | { type: 'token'; turn: number; text: string }
  | { type: 'end'; turn: number; ending: Ending };

class Chat extends Actor<ChatEvent> {
  declare progress: string | undefined;
  state = { turn: 0, task: null as SentMessage | null };
  readonly #model: Model;

  constructor(model: Model) {
    super();
    this.#model = model;
  }

  ask(question: string): void {
    if (this.state.task !== null) throw new RangeError('Wait for the answer, or stop it.');
    const turn = ++this.state.turn;
    this.emit({ type: 'question', turn, text: question });
    this.state.task = this.send(chats, this.key, { follow: true }).answer(turn, question);
  }

  /** After a deploy or a crash, another instance runs this task again, and continues from the saved text. */
  async answer(turn: number, question: string): Promise<void> {
    let text = this.progress ?? '';
    for await (const token of this.#model.stream(question, text, this.signal)) {
      text += token;
      // With no await between them, the event and the progress commit together, so no token is lost or repeated.
      this.emit({ type: 'token', turn, text: token });
      await this.saveProgress(text);
    }
    await chats.get(this.key).finish(turn, 'done');
  }

  async stop(turn: number): Promise<void> {
    if (turn === this.state.turn && this.state.task !== null) await chats.cancel(this.state.task);
    this.finish(turn, 'stopped');
  }

  reportFailure({ args: [turn] }: ParkedMessage): void {
    this.finish(turn as number, 'failed');
  }

  /** Only the first ending of a turn counts, because the user may press Stop just as the answer is done. */
  finish(turn: number, ending: Ending): void {
    if (turn !== this.state.turn || this.state.task === null) return;
    this.state.task = null;
    this.emit({ type: 'end', turn, ending });
  }
}

export const chats = actors('chat', Chat, {
  create: () => new Chat(mockModel),
  readOnly: ['answer'],
  taskTimeoutMs: 3_600_000,
  attemptsMax: 5,
  onParked: 'reportFailure',
});
