/** Runs the proposer of Paxos buckets against Redis servers. */
import type { Env, Self } from '../../../runtime/index.ts';
import { ProposerEngine } from '../../bucket/proposer/proposer-engine.ts';
import type { Settled } from '../../bucket/requests.ts';
import { withFirstRound } from '../../membership/config.ts';
import { putChange } from '../../paxos/change.ts';
import type { Config, Member, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import { createChange, type Operation } from '../../paxos/operation.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { NEXT_CONFIG_KEY } from './config.ts';
import type { MembershipListener } from './membership.ts';
import { encodeRequest, Outbox } from './outbox.ts';

const DECIDE_MS = 5000;

export class RedisProposer implements MembershipListener {
  readonly #env: Env;
  readonly #onRefused: () => void;
  readonly #engine: ProposerEngine;
  #config: Config | null = null;
  /** The outboxes, by member index. */
  #outboxes: readonly Outbox[] = [];
  #deciding: Operation | null = null;

  /** `onRefused` is called when a server that was believed to vote replies that it does not. */
  constructor(env: Env, self: Self, onRefused: () => void) {
    this.#env = env;
    this.#onRefused = onRefused;
    this.#engine = new ProposerEngine({ bucket: 'redis', env, acceptor: null }, self, this.#send);
  }

  run(operation: Operation): Promise<Settled> {
    return new Promise((tag) => this.#engine.run(Object.assign(operation, { tag })));
  }

  close(): void {
    this.#engine.close();
  }

  onView(config: Config, present: readonly Member[], acceptors: readonly RedisAcceptor[]): void {
    if (config !== this.#config) {
      // The register starts empty in the new epoch, where a retry would get an outdated proposal chosen.
      if (this.#deciding !== null) this.#engine.cancel(this.#deciding);
      this.#config = config;
      this.#outboxes = acceptors.map(
        (acceptor, memberIndex) => new Outbox(this.#env, acceptor, memberIndex, this.#onReply),
      );
    }
    // The servers may have been emptied, so each instance continues the versions from its own system time (7.11).
    const seeded = withFirstRound(config, this.#env.systemTime());
    const view = { bucket: 'redis', me: null, revision: 0, isSettled: true, waits: null };
    this.#engine.onView({ ...view, config: seeded, present });
  }

  async decide(proposal: Config): Promise<Config | null> {
    const change = putChange(JSON.stringify(proposal), null);
    this.#deciding = createChange(NEXT_CONFIG_KEY, change, { deadlineMs: this.#env.now() + DECIDE_MS, isUrgent: true });
    const settled = await this.run(this.#deciding);
    this.#deciding = null;
    return settled.kind === 'ok' ? (JSON.parse(settled.result as string) as Config) : null;
  }

  readonly #send = (members: number, request: RegisterRequest): void => {
    if (request.epoch !== this.#config?.epoch) return;
    const args = encodeRequest(request);
    for (const [memberIndex, outbox] of this.#outboxes.entries())
      if (members & (1 << memberIndex)) outbox.push(request, args);
  };

  readonly #onReply = (reply: RegisterReply): void => {
    if (reply.kind === 'inactive') this.#onRefused();
    this.#engine.onReply(reply);
  };
}
