/** Passes each change hint to the listeners whose topics contain its key. */
import { addTo, removeFrom } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { sortPrefixOf, type SortKey } from '../order.ts';
import type { Selector } from '../selector.ts';
import { sortKeyOfRegister } from './register-order.ts';
import type { ChangeHint, HintListener } from './registers.ts';

/** The registers whose sort keys begin with `prefix`. With `isKey`, that is a whole sort key. */
export interface Topic {
  readonly prefix: SortKey;
  readonly isKey: boolean;
}

interface Subscriber {
  readonly topic: Topic;
  readonly listener: HintListener;
}

export function topicOf(selector: Selector): Topic {
  return { prefix: sortPrefixOf(selector), isKey: selector.kind === 'key' };
}

export class Subscriptions {
  readonly #onTopic: (topic: Topic, isFollowed: boolean) => void;
  readonly #subscribers: Map<SortKey, Set<Subscriber>> = new KeyMap();
  /** The subscribers to prefixes, by the length of the prefix. */
  readonly #lengths = new Map<number, Set<Subscriber>>();

  /** `onTopic` is called when a topic gets its first listener, and when it loses its last. */
  constructor(onTopic: (topic: Topic, isFollowed: boolean) => void = () => undefined) {
    this.#onTopic = onTopic;
  }

  get isEmpty(): boolean {
    return this.#subscribers.size === 0;
  }

  *topics(): Generator<Topic> {
    for (const [first] of this.#subscribers.values()) yield (first as Subscriber).topic;
  }

  add(topic: Topic, listener: HintListener): () => void {
    const { prefix, isKey } = topic;
    const subscriber = { topic, listener };
    const isFirst = !this.#subscribers.has(prefix);
    addTo(this.#subscribers, prefix, subscriber);
    if (!isKey) addTo(this.#lengths, prefix.length, subscriber);
    if (isFirst) this.#onTopic(topic, true);
    return () => {
      if (this.#subscribers.get(prefix)?.has(subscriber) !== true) return;
      removeFrom(this.#subscribers, prefix, subscriber);
      removeFrom(this.#lengths, prefix.length, subscriber);
      if (!this.#subscribers.has(prefix)) this.#onTopic(topic, false);
    };
  }

  /** A function that listens to several topics is called once. */
  deliver(hint: ChangeHint, sortKey?: SortKey): void {
    if (this.isEmpty) return;
    const whole = sortKey ?? sortKeyOfRegister(hint.key);
    let groups: Set<Subscriber>[] | null = null;
    for (const length of [whole.length, ...this.#lengths.keys()]) {
      const group = this.#subscribers.get(whole.slice(0, length));
      if (group !== undefined) (groups ??= []).push(group);
    }
    if (groups !== null) notify(groups, hint);
  }

  reportGap(): void {
    notify([...this.#subscribers.values()], null);
  }
}

function notify(groups: readonly Set<Subscriber>[], hint: ChangeHint | null): void {
  const listeners = new Set(groups.flatMap((group) => Array.from(group, ({ listener }) => listener)));
  for (const listener of listeners) listener(hint);
}
