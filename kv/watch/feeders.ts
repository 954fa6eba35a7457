/** Who feeds a watch: a learner for each partition that may have one of its keys. */
import { innerOf, nameAtom, refuseNextTurn, tuple2, type Scheduler } from '../../runtime/internal.ts';
import { isDown, isTuple, type Pid, type Ref, type RemoteName, type Self } from '../../runtime/index.ts';
import { CallError } from '../../supervisors/index.ts';
import { isBucketHere } from '../bucket/client.ts';
import { isLearnedTerm } from '../bucket/learner/feed-terms.ts';
import { LearnerServer, type Feeding } from '../bucket/learner/learner-server.ts';
import { partitionOf } from '../cluster/partitions.ts';
import { ProposerServer } from '../bucket/proposer/proposer-server.ts';
import { layoutOf } from '../bucket/routes.ts';
import type { Selector } from '../bucket/selector.ts';
import { learnerName, proposerName } from '../cluster/messages/view.ts';
import { noBucket } from '../errors.ts';
import { sameIncarnation } from '../paxos/quorum.ts';
import { markInternal } from '../server/processes.ts';

const CALL_MS = 1000;

export interface WatchPlan {
  readonly bucket: string;
  readonly selector: Selector;
  /** How many events, and how many entries of a feed, may wait. */
  readonly eventsMax: number;
}

interface Feeder {
  readonly id: number;
  readonly partition: number;
  /** The learner's and its node's. */
  readonly name: string;
  readonly to: Pid | RemoteName;
  readonly monitor: Ref;
  readonly isEnd: (message: unknown) => boolean;
}

/** When another node's learner has last fed any watch of the thread: its answers may wait behind much of that. */
const fedAtMs: WeakMap<Scheduler, Map<string, number>> = new WeakMap();

export class Feeders {
  all: readonly Feeder[] = [];
  /** No member feeds it. */
  isAlone = false;
  readonly #at: Scheduler;
  readonly #self: Self;
  readonly #plan: WatchPlan;
  readonly #fedAtMs: Map<string, number>;
  #ids = 0;

  constructor(at: Scheduler, self: Self, plan: WatchPlan) {
    this.#at = at;
    this.#self = self;
    this.#plan = plan;
    this.#fedAtMs = fedAtMs.get(at) ?? new Map<string, number>();
    fedAtMs.set(at, this.#fedAtMs);
    markInternal(self);
    // The time is noted on arrival, because the watcher does not read its mailbox while it waits in `ask`.
    innerOf(self).onRemoteMessage = (message) => {
      const feeder = isLearnedTerm(message) ? this.withId(message[1]) : undefined;
      if (feeder !== undefined) this.#fedAtMs.set(feeder.name, at.env.now());
    };
  }

  /** Undefined: it was given up. */
  withId(id: number): Feeder | undefined {
    return this.all.find((one) => one.id === id);
  }

  /** Gives up those that it has, and asks to be fed anew. False: some are missing. */
  async find(): Promise<boolean> {
    const { bucket, selector } = this.#plan;
    for (const { monitor } of this.all) this.#self.demonitor(monitor, { flush: true });
    this.all = [];
    if (!isBucketHere(this.#at, bucket)) return refuseNextTurn(this.#at.env, noBucket(bucket));
    const layout = await layoutOf(this.#at, bucket);
    if (layout === null) return false;
    const { partitions, isForeign = false } = layout;
    // nobody there says what was chosen
    this.isAlone = isForeign;
    if (isForeign) return true;
    const wanted = selector.kind === 'key' ? [partitionOf(selector.key, partitions)] : [...Array(partitions).keys()];
    const found: (Feeder | null)[] = [];
    for (const partition of wanted) found.push(await this.#feederOf(partition));
    this.all = found.filter((feeder) => feeder !== null);
    return this.all.length === wanted.length;
  }

  /** This node's learner if its acceptor votes, else that of a member; this node's all the same when there is none. */
  async #feederOf(partition: number): Promise<Feeder | null> {
    const { bucket } = this.#plan;
    const name = nameAtom(learnerName(bucket, partition));
    const own = this.#self.whereis(name);
    if (own === undefined) return null;
    if (await this.#isActive(own)) return this.#watchAt(own, partition);
    const member = await this.#activeMember(partition);
    if (member === null) this.isAlone = true;
    return this.#watchAt(member ?? own, partition);
  }

  async #activeMember(partition: number): Promise<RemoteName | null> {
    const name = nameAtom(learnerName(this.#plan.bucket, partition));
    for (const node of await this.#members(partition)) {
      const there = tuple2(name, nameAtom(node));
      if (await this.#isActive(there)) return there;
    }
    return null;
  }

  async #watchAt(to: Pid | RemoteName, partition: number): Promise<Feeder | null> {
    const { bucket, selector, eventsMax } = this.#plan;
    const id = ++this.#ids;
    const monitor = this.#self.monitor(to);
    const { pid } = this.#self;
    const request = { kind: 'watch', pid, id, selector, entriesMax: eventsMax } as const;
    const answer = await orNull(LearnerServer.call(to, request, { self: this.#self, timeoutMs: CALL_MS }));
    const name = `${learnerName(bucket, partition)} of ${isTuple(to) ? to[1].name : to.node}`;
    if (answer !== null) return { id, partition, name, to, monitor, isEnd: isDown(monitor) };
    this.#self.demonitor(monitor, { flush: true });
    return null;
  }

  #feedingOf(to: Pid | RemoteName): Promise<Feeding | null> {
    return orNull(LearnerServer.call(to, { kind: 'feeding' }, { self: this.#self, timeoutMs: CALL_MS }));
  }

  async #isActive(to: Pid | RemoteName): Promise<boolean> {
    return (await this.#feedingOf(to))?.isActive === true;
  }

  /** Do all feeders still hear of what is chosen? Alone it looks for one that does. `busy`: a look would overtake. */
  async ask(): Promise<'calm' | 'busy' | 'lost'> {
    let isBusy = false;
    for (const { to, partition, name } of this.all) {
      const askedAtMs = this.#at.env.now();
      const feeding = await this.#feedingOf(to);
      const isSlow = feeding === null && (this.#fedAtMs.get(name) ?? -Infinity) > askedAtMs;
      isBusy ||= isSlow || feeding?.hasMore === true;
      if (isSlow || feeding?.isActive === true) continue;
      // a member that is connected may not vote yet: asking it anew each time would tell a gap each time
      if (!this.isAlone || (await this.#activeMember(partition)) !== null) return 'lost';
    }
    return isBusy ? 'busy' : 'calm';
  }

  /** The other members that are connected, in any order. */
  async #members(partition: number): Promise<string[]> {
    const proposer = nameAtom(proposerName(this.#plan.bucket, partition));
    const view = await orNull(ProposerServer.call(proposer, { kind: 'view' }, { self: this.#self }));
    const members = view?.configs.at(-1)?.members ?? [];
    const present = members.filter((m) => view?.present.some((p) => sameIncarnation(p, m)) === true);
    const names = present.map(({ name }) => name).filter((name) => name !== this.#self.node);
    const from = Math.floor(this.#at.env.random() * names.length);
    return [...names.slice(from), ...names.slice(0, from)];
  }
}

async function orNull<T>(call: Promise<T>): Promise<T | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}
