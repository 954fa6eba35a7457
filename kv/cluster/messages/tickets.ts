/**
 * Ties answers about membership to whom they were asked of. The connection alone does not: any process on a member's
 * node that sends on what it is given could be made to answer for it. So a question carries a secret that only its
 * receiver is told, and an answer counts only with that.
 */
import type { Env } from '../../../runtime/index.ts';
import type { NodeName } from '../../paxos/messages.ts';
import { randomSecret } from '../random-id.ts';
import type { SystemMessage } from './system-messages.ts';

export class Tickets {
  readonly #env: Env;
  /** Only founders and members are asked. */
  readonly #given: Map<NodeName, string> = new Map();

  constructor(env: Env) {
    this.#env = env;
  }

  /** The message as it is sent to that node. */
  stamp(to: NodeName, message: SystemMessage): SystemMessage {
    if (message.kind !== 'vote' && message.kind !== 'snapshotAsk') return message;
    const ticket = this.#given.get(to) ?? randomSecret(this.#env);
    this.#given.set(to, ticket);
    return { ...message, ticket };
  }

  /** Not so a forged answer; nor a true one to a former process of this node, which is why nobody is blamed. */
  admits(from: NodeName, message: SystemMessage): boolean {
    if (message.kind !== 'voted' && message.kind !== 'snapshotGiven') return true;
    return message.ticket !== undefined && message.ticket === this.#given.get(from);
  }
}
