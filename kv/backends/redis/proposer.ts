/** Runs the proposer of Paxos buckets against Redis servers. */
import type { Env, Self, TimerHandle } from '../../../runtime/index.ts';
import { ProposerEngine } from '../../bucket/proposer/proposer-engine.ts';
import type { Settled } from '../../bucket/requests.ts';
import { KeyMap } from '../../key-map.ts';
import { withFirstRound } from '../../membership/config.ts';
import { putChange } from '../../paxos/change.ts';
import type { Config, Member, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import { createChange, type Operation } from '../../paxos/operation.ts';
import { stepClock } from '../../paxos/proposer.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { NEXT_CONFIG_KEY } from './config.ts';
import type { MembershipListener } from './membership.ts';
import { encodeRequest, Outbox } from './outbox.ts';
import type { ServerPool } from './server-pool.ts';

const DECIDE_MS = 5000;
/**
 * No operation waits for `chosen` and `purge`, but each makes the servers write. They wait this long, so that they
 * share an fsync, and so that only the last one of a key is sent.
 */
const LINGER_MS = 50;

export class RedisProposer implements MembershipListener {
  readonly #env: Env;
  readonly #pool: ServerPool;
  readonly #onRefused: () => void;
  readonly #engine: ProposerEngine;
  #config: Config | null = null;
  /** The outboxes, by member index. */
  #outboxes: readonly Outbox[] = [];
  readonly #lingering = new KeyMap<readonly [members: number, request: RegisterRequest]>();
  #linger: TimerHandle | null = null;
  #deciding: Operation | null = null;
  #rollbacks = 0;

  /** `onRefused` is called when a server that was believed to vote replies that it does not. */
  constructor(env: Env, self: Self, pool: ServerPool, onRefused: () => void) {
    this.#env = env;
    this.#pool = pool;
    this.#onRefused = onRefused;
    this.#engine = new ProposerEngine({ bucket: 'redis', env, acceptor: null }, self, this.#send);
  }

  run(operation: Operation): Promise<Settled> {
    return new Promise((tag) => this.#engine.run(Object.assign(operation, { tag })));
  }

  skipRounds(count: number): void {
    this.#engine.core.clock += count;
  }

  close(): void {
    this.#engine.close();
    this.#linger?.cancel();
  }

  onView(config: Config, present: readonly Member[], acceptors: readonly RedisAcceptor[]): void {
    if (config !== this.#config) {
      // The register starts empty in the new epoch, where a retry would get an outdated proposal chosen.
      if (this.#deciding !== null) this.#engine.cancel(this.#deciding);
      this.#config = config;
      const witness = (): string => this.#pool.witness(config);
      const context = { env: this.#env, progress: this.#pool.progress, witness, onReply: this.#onReply };
      this.#outboxes = acceptors.map((acceptor, memberIndex) => new Outbox(context, acceptor, memberIndex));
    }
    // The servers may have been emptied, so each instance continues the versions from its own system time (7.11).
    const seeded = withFirstRound(config, this.#env.systemTime());
    const view = { bucket: 'redis', me: null, revision: 0, isSettled: true, waits: null };
    // After a rollback the engine must drop its cached values and its offers, as it does for a new cluster.
    const cluster = `${config.cluster} ${this.#rollbacks}`;
    this.#engine.onView({ ...view, config: { ...seeded, cluster }, present });
  }

  onRollback(): void {
    this.#rollbacks += 1;
  }

  /** The servers may have lost versions that this instance has never seen. */
  onRecovery(config: Config): void {
    stepClock(this.#engine.core, withFirstRound(config, this.#env.systemTime()).firstRound);
  }

  async decide(proposal: Config): Promise<Config | null> {
    const change = putChange(JSON.stringify(proposal), null);
    this.#deciding = createChange(NEXT_CONFIG_KEY, change, { deadlineMs: this.#env.now() + DECIDE_MS, isUrgent: true });
    const settled = await this.run(this.#deciding);
    this.#deciding = null;
    return settled.kind === 'ok' ? (JSON.parse(settled.result as string) as Config) : null;
  }

  readonly #send = (members: number, request: RegisterRequest): void => {
    if (request.kind !== 'chosen' && request.kind !== 'purge') return this.#push(members, request);
    this.#lingering.set(request.key, [members, request]);
    this.#linger ??= this.#env.setTimer(LINGER_MS, this.#pushLingering, true);
  };

  readonly #pushLingering = (): void => {
    for (const [members, request] of this.#lingering.values()) this.#push(members, request);
    this.#lingering.clear();
    this.#linger = null;
  };

  #push(members: number, request: RegisterRequest): void {
    if (request.epoch !== this.#config?.epoch) return;
    const encoded = encodeRequest(request);
    for (const [memberIndex, outbox] of this.#outboxes.entries())
      if (members & (1 << memberIndex)) outbox.push(request, encoded);
  }

  readonly #onReply = (reply: RegisterReply): void => {
    if (reply.kind === 'inactive') this.#onRefused();
    this.#engine.onReply(reply);
  };
}
