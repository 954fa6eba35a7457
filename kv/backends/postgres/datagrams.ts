/**
 * Datagrams between instances. Each instance follows a key with its name, which is never written. A datagram is a hint
 * for the follower of that key, so it is unlogged, is deleted when it is fetched, and is purged if it is not.
 */
import type { Env } from '../../../runtime/index.ts';
import type { Inbox } from '../backend.ts';
import { registerKey } from '../registers.ts';
import { topicOf, type Topic } from '../subscriptions.ts';
import type { Post } from './exchange.ts';

/** Without notifications, the time between polls is this part of the time since the last datagram. */
const POLL_SHARE = 0.25;
const POLL_MS_MIN = 1;

export function inboxTopic(node: string): Topic {
  return topicOf({ kind: 'key', key: registerKey('relay', '$node', 'inbox', node) });
}

export class Datagrams {
  readonly #env: Env;
  readonly #inbox: Inbox | undefined;
  readonly #outgoing = new Map<string, string[]>();
  #activeAtMs = -Infinity;

  constructor(env: Env, inbox: Inbox | undefined) {
    this.#env = env;
    this.#inbox = inbox;
  }

  get hasOutgoing(): boolean {
    return this.#outgoing.size > 0;
  }

  /** How soon to look for an answer if no notification would announce it. */
  get pollMs(): number {
    return Math.max(POLL_MS_MIN, POLL_SHARE * (this.#env.now() - this.#activeAtMs));
  }

  add(node: string, datagram: string): void {
    this.#activeAtMs = this.#env.now();
    if (this.#outgoing.get(node)?.push(datagram) === undefined) this.#outgoing.set(node, [datagram]);
  }

  take(): Post[] {
    const posts = Array.from(this.#outgoing, ([node, datagrams]) => ({ to: inboxTopic(node).prefix, datagrams }));
    this.#outgoing.clear();
    return posts;
  }

  deliver(datagrams: readonly string[]): void {
    if (datagrams.length > 0) this.#activeAtMs = this.#env.now();
    for (const datagram of datagrams) this.#inbox?.receive(datagram);
  }
}
