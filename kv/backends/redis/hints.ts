/** Change hints over Redis pub/sub. An instance subscribes on all servers, and publishes each hint on one of them. */
import type { Env } from '../../../runtime/index.ts';
import { versionOf } from '../../paxos/change.ts';
import type { Cell } from '../../paxos/messages.ts';
import type { RegisterKey } from '../registers.ts';
import { Subscriptions } from '../subscriptions.ts';

/** Every instance receives every hint, so larger values are left out. */
const VALUE_BYTES_MAX = 4096;

/** The bytes are null after a deletion, and missing if they are many. */
type Published = readonly [key: RegisterKey, version: number, bytes?: string | null];

export interface Channel {
  /** The id of the store, with which each message begins. */
  cluster(): string;
  publish(message: string): void;
}

export class Hints {
  readonly subscriptions: Subscriptions = new Subscriptions();
  readonly #env: Env;
  readonly #channel: Channel;
  readonly #outgoing: Published[] = [];

  constructor(env: Env, channel: Channel) {
    this.#env = env;
    this.#channel = channel;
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
    if (message === null) return this.subscriptions.reportGap();
    const head = `${this.#channel.cluster()} `;
    if (!message.startsWith(head)) return;
    for (const [key, version, bytes] of JSON.parse(message.slice(head.length)) as Published[])
      this.subscriptions.deliver({ key, version, bytes });
  }
}
