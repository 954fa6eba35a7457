/** Change hints over Redis pub/sub. An instance subscribes on all servers, and publishes each hint on one of them. */
import type { Env } from '../../../runtime/index.ts';
import { decodeValue } from '../../key.ts';
import { versionOf } from '../../paxos/change.ts';
import type { Cell } from '../../paxos/messages.ts';
import type { ChangeHint, HintListener, RegisterKey } from '../registers.ts';

/** Every instance receives every hint, so larger values are left out. */
const VALUE_BYTES_MAX = 4096;

/** The value is encoded, null after a deletion, or missing. */
type Published = readonly [key: RegisterKey, version: number, value?: unknown];

export interface Channel {
  /** The id of the store. Each message begins with it, because all databases of a server share their channels. */
  cluster(): string;
  publish(message: string): void;
}

export class Hints {
  readonly #env: Env;
  readonly #channel: Channel;
  readonly #subscriptions: Set<{ readonly prefix: RegisterKey; readonly listener: HintListener }> = new Set();
  readonly #outgoing: Published[] = [];

  constructor(env: Env, channel: Channel) {
    this.#env = env;
    this.#channel = channel;
  }

  subscribe(prefix: RegisterKey, listener: HintListener): () => void {
    const subscription = { prefix, listener };
    this.#subscriptions.add(subscription);
    return () => void this.#subscriptions.delete(subscription);
  }

  /** The writes of one turn of the event loop share one message. */
  announce(key: RegisterKey, cell: Cell): void {
    if (this.#outgoing.length === 0) this.#env.endOfTurn(this.#flush);
    const value = cell.live ? (cell.value as string) : null;
    const isSmall = value === null || value.length <= VALUE_BYTES_MAX;
    this.#outgoing.push(isSmall ? [key, versionOf(cell), value] : [key, versionOf(cell)]);
  }

  readonly #flush = (): void =>
    this.#channel.publish(`${this.#channel.cluster()} ${JSON.stringify(this.#outgoing.splice(0))}`);

  /** Passes the hints in a published message to the subscribers. Null means that messages may have been missed. */
  receive(message: string | null): void {
    if (message === null) return this.#subscriptions.forEach(({ listener }) => listener(null));
    const head = `${this.#channel.cluster()} `;
    if (!message.startsWith(head)) return;
    for (const published of JSON.parse(message.slice(head.length)) as Published[]) {
      for (const { prefix, listener } of this.#subscriptions)
        if (published[0].startsWith(prefix)) listener(decodeHint(published));
    }
  }
}

function decodeHint([key, version, value]: Published): ChangeHint {
  return { key, version, value: typeof value === 'string' ? decodeValue(value) : value };
}
