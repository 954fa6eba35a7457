/**
 * Simulates a faulty process that sends forged replies to the proposers of other nodes. It claims that every member has
 * accepted every running ballot. It knows everything except the random number that a proposer sends only to the
 * members.
 */
import { fieldsOf } from '../../../kv/storage/fields.ts';
import type { RegisterReply } from '../../../kv/paxos/messages.ts';
import type { BucketContext } from './system.ts';
import type { Site, World } from './world.ts';

const INTERVAL_MS = 0.3;

export class Forger {
  readonly counts = { forged: 0 };
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  forge(untilMs: number): void {
    const { clockwork, sites } = this.#world;
    for (const [place, to] of sites.entries()) this.#answer(sites[(place + 1) % sites.length] as Site, to);
    if (clockwork.nowMs < untilMs) clockwork.after(INTERVAL_MS, () => this.forge(untilMs));
  }

  #answer(from: Site, to: Site): void {
    const { DEFAULT_BUCKET } = this.#world.system;
    const core = this.#world.bucketOf(to)?.proposer?.core;
    const proposer = to.quorate?.node.whereis(`${DEFAULT_BUCKET}.Proposer`);
    const node = from.life?.isFrozen === false ? from.quorate?.node : undefined;
    if (core === undefined || core.running.size === 0 || proposer === undefined || node === undefined) return;
    for (const term of this.#forged(core)) node.send(proposer, term);
    this.counts.forged += 1;
  }

  #forged({ config, running }: NonNullable<BucketContext['proposer']>['core']): unknown[] {
    const { pushReply, replyTerm } = this.#world.system;
    if (config === null) return [];
    return config.members.map((_, place) => {
      const bytes = fieldsOf((writer) => {
        for (const { ballot: b } of running.values()) {
          const answer = { from: place, epoch: config.epoch, ballot: b, clock: b.round };
          for (const kind of ['taken', 'accepted'] as const)
            pushReply(writer, { kind, ...answer } satisfies RegisterReply);
        }
      });
      return replyTerm(0, place, config.epoch, 0, bytes);
    });
  }
}
