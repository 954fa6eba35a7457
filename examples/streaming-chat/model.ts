/** A slow mock of a language model. It counts to the first number in the question, or else to 100. */
import { setTimeout as delay } from 'node:timers/promises';

export interface Model {
  /** Yields the tokens of the answer that follow `textSoFar`. */
  stream(question: string, textSoFar: string, signal: AbortSignal): AsyncIterable<string>;
}

const TOKEN_MS = 100;

export const mockModel: Model = {
  async *stream(question, textSoFar, signal) {
    const numbers = Array.from({ length: Number(/\d{1,4}/.exec(question)?.[0] ?? 100) }, (_, i) => i + 1);
    const answer = `You wrote "${question}". I can only count: ${numbers.join(' ')}`;
    console.log(`the model starts at character ${textSoFar.length}`);
    try {
      for (const [token] of answer.slice(textSoFar.length).matchAll(/\s*\S+/g))
        yield await delay(TOKEN_MS, token, { signal });
    } finally {
      console.log(signal.aborted ? 'the model is aborted' : 'the model ends');
    }
  },
};
