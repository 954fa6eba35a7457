/** Turns the feed of changes into hints for the subscribers of `onChange`. */
import { decodeValue } from '../../key.ts';
import type { HintListener, RegisterKey } from '../registers.ts';
import { ROWS_MAX, type Exchange, type Reply } from './exchange.ts';

export class Feed {
  /** Whether there may be changes that have not been fetched. */
  isDue = false;
  readonly #subscribers = new Set<{ readonly prefix: RegisterKey; readonly listener: HintListener }>();
  /** Null until the first reply. */
  #afterVersion: number | null = null;

  subscribe(prefix: RegisterKey, listener: HintListener): () => void {
    const subscriber = { prefix, listener };
    this.#subscribers.add(subscriber);
    return () => void this.#subscribers.delete(subscriber);
  }

  onNotify(changed: RegisterKey): void {
    for (const { prefix } of this.#subscribers) this.isDue ||= changed.startsWith(prefix) || prefix.startsWith(changed);
  }

  request(): Exchange['feed'] {
    const prefixes = [...new Set(Array.from(this.#subscribers, ({ prefix }) => prefix))];
    this.isDue = false;
    return this.#afterVersion === null || prefixes.length === 0 ? null : { prefixes, afterVersion: this.#afterVersion };
  }

  onReply({ counter, feed }: Reply): void {
    const last = feed[ROWS_MAX - 1];
    this.isDue ||= last !== undefined;
    this.#afterVersion = last?.version ?? counter;
    for (const { key, version, value } of feed) {
      for (const { prefix, listener } of this.#subscribers)
        if (key.startsWith(prefix)) listener({ key, version, value: value === undefined ? value : decodeValue(value) });
    }
  }

  reportGap(): void {
    for (const { listener } of this.#subscribers) listener(null);
  }
}
