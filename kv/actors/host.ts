/**
 * The process that runs one thread's share of the actors of one type, and supervises their activations. It holds the
 * type's shared lock. No activation outlives that hold, so other hosts may claim its actors as soon as it has left.
 */
import { Exit, isExit, type Pid, type Self } from '../../runtime/index.ts';
import { innerOf, onAbort, type LocalProcess, type Scheduler } from '../../runtime/internal.ts';
import { asStoreError } from '../errors.ts';
import { markInternal, sleepInProcess } from '../servers/processes.ts';
import { within } from '../waiting.ts';
import { acquire } from '../coordination/locks/acquire.ts';
import type { LockHold } from '../coordination/locks/hold.ts';
import { lockLostReason } from '../coordination/locks/process-lock.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { SHARED } from '../coordination/lock-server/queue.ts';
import { shardOfActor } from '../coordination/placement/choice.ts';
import type { Members } from '../coordination/placement/members.ts';
import { Rebalancer, type Pace } from '../coordination/placement/rebalancer.ts';
import { AbandonedHeads } from './abandoned.ts';
import { Activation, type ActivationHost } from './activation.ts';
import { capacityAt, type Capacity } from './capacity.ts';
import { channelAt } from './channels.ts';
import { actorError } from './error-messages.ts';
import { answerAsSupervisor, hostInfo } from './inspection.ts';
import { Finder, type MailReport } from './mail/finder.ts';
import { Slots } from './mail/slots.ts';
import {
  done,
  isActorCall,
  PROBE,
  refused,
  returned,
  WAKE,
  type ActorAnswer,
  type ActorCall,
  type ActorReply,
} from './messages.ts';
import type { ClassProfile } from './profile.ts';
import { Wakeups } from './wakeups.ts';

/** An actor type on one thread. A later call of `actors` replaces the definition for new activations. */
export interface LocalType {
  profile: ClassProfile;
}

const RESTART_MS = 200;
/** The wait before the first round lets callers learn of a new member before its actors are released. */
const PACE: Pace = { roundMs: 1000, movesMax: 200 };
/** A stopping host waits this long for releases, which need a quorum. Leaving the members frees its actors too. */
const RELEASE_MS = 500;
const LATE = Symbol('late');

const hostsAt: WeakMap<Scheduler, Set<Host>> = new WeakMap();

/** The metrics of one actor type on this instance. Those about messages are a few seconds old. */
export interface ActorMetrics extends MailReport {
  readonly type: string;
  /** The actors in memory. */
  readonly activeActors: number;
  /** The actors that wait to be woken for a timer or a delayed message that is due. */
  readonly overdueActors: number;
}

export function actorMetricsAt(at: Scheduler): ActorMetrics[] {
  return Array.from(hostsAt.get(at) ?? [], (host) => host.metrics);
}

/** The function of a process that starts a new host whenever the previous one has exited. */
export async function superviseHost(self: Self, local: LocalType): Promise<void> {
  markInternal(self);
  innerOf(self).duty = 'service';
  self.trapExit(true);
  for (;;) {
    await self.receive(isExit(self.spawnLink((own) => new Host(own, local).run())));
    await sleepInProcess(self, RESTART_MS);
  }
}

class Host implements ActivationHost {
  readonly at: Scheduler;
  readonly type: string;
  readonly pid: Pid;
  readonly process: LocalProcess;
  readonly members: Members;
  readonly wakeups: Wakeups;
  readonly slots: Slots = new Slots(() => this.profile.definition.concurrency);
  readonly taskSlots: Slots = new Slots(() => this.profile.definition.concurrency);
  readonly finder: Finder;
  readonly abandoned: AbandonedHeads;
  readonly capacity: Capacity;
  readonly claimants: Set<Activation> = new Set();
  hold!: LockHold;
  readonly #local: LocalType;
  readonly #activations = new Map<string, Activation>();
  /** By key, the calls to actors that wait for room in memory, with their deadlines. */
  readonly #unadmitted = new Map<string, (readonly [ActorCall, number])[]>();
  /** The hosts of all types on this thread. They stop together, because a call that is finishing may need any type. */
  readonly #group: Set<Host>;
  /** Aborts when the host starts to shut down, or exits. */
  readonly #serving = new AbortController();
  readonly #rebalancer: Rebalancer;

  constructor(self: Self, local: LocalType) {
    const { definition } = local.profile;
    const { type, wakeupsPerSecond } = definition;
    const at = (this.at = innerOf(self).scheduler);
    const { caller, courier } = channelAt(at, type);
    this.type = type;
    this.pid = self.pid;
    this.process = at.find(self.pid) as LocalProcess;
    this.members = caller.members;
    this.capacity = capacityAt(at);
    this.#local = local;
    this.#rebalancer = new Rebalancer(self, PACE, () => this.#retireMisplaced());
    this.#group = hostsAt.get(at) ?? new Set();
    hostsAt.set(at, this.#group.add(this));
    const owns = (shard: number): boolean => self.pid.equals(this.members.ownerOf(shard));
    const patrolling = { at, type, signal: this.#serving.signal, owns };
    this.finder = new Finder(patrolling, courier, this.slots);
    const wake = (key: string, register = ''): Promise<unknown> =>
      caller.call({ key, method: WAKE, args: register }, definition.timeoutMs);
    this.wakeups = new Wakeups({ ...patrolling, wakeupsPerSecond, wake });
    this.abandoned = new AbandonedHeads({ ...patrolling, pid: self.pid, members: this.members, wake });
  }

  get profile(): ClassProfile {
    return this.#local.profile;
  }

  get metrics(): ActorMetrics {
    return {
      type: this.type,
      activeActors: this.#activations.size,
      overdueActors: this.wakeups.overdue,
      ...this.finder.report,
    };
  }

  async run(): Promise<void> {
    const self = this.process;
    markInternal(self);
    self.duty = 'service';
    self.trapExit(true);
    // Listeners run in order, so the activations end before the lock is released.
    onAbort(self.signal, () => this.#onExit());
    const hold = await this.#join().catch((error: unknown) => (asStoreError(error), null));
    if (hold === null || !self.alive) return;
    this.hold = hold;
    innerOf(self).becomeServer(hostInfo(self, this.type, this.#activations));
    this.members.listeners.add(this.#onMembersChanged);
    this.members.read().catch(ignoreStoreError);
    void this.wakeups.patrol.run();
    void this.finder.patrol.run();
    this.abandoned.searchLater();
    while (!this.#isStopping || this.#hasActivation(() => true)) {
      const message = await (this.#isStopping
        ? self.receive({ timeoutMs: RELEASE_MS, otherwise: LATE })
        : self.receive());
      if (message === LATE && !this.#hasActivation(({ isReleasing }) => !isReleasing)) return;
      if (isActorCall(message)) this.#onCall(message);
      else answerAsSupervisor(self, message, this.#activations);
    }
    await within(this.abandoned.onReleased(), this.at.env, RELEASE_MS);
  }

  reply(call: ActorCall, answer: ActorAnswer): void {
    const { from, number, attempt } = call;
    this.capacity.accepted.giveBack(call);
    this.at.send(this.pid, from, [number, attempt, answer] satisfies ActorReply);
  }

  retry(call: ActorCall, mayHaveRun: boolean): void {
    this.reply(call, { kind: 'retry', mayHaveRun, isStopping: this.#isStopping });
  }

  onEnded(key: string, hasUnreadMail: boolean): void {
    this.#activations.delete(key);
    if (hasUnreadMail && !this.#isStopping)
      channelAt(this.at, this.type).courier.askToList(key).catch(ignoreStoreError);
    if (!this.#isStopping || this.#activations.size > 0) return;
    for (const { pid } of this.#group) this.at.send(pid, pid, null);
  }

  get #isStopping(): boolean {
    return this.#serving.signal.aborted;
  }

  #hasActivation(matches: (activation: Activation) => boolean): boolean {
    for (const host of this.#group) for (const one of host.#activations.values()) if (matches(one)) return true;
    return false;
  }

  #join(): Promise<LockHold | null> {
    return acquire(this.at, {
      operation: 'actors',
      kind: 'actors',
      name: this.type,
      owner: this.process,
      permits: SHARED,
      onLost: () => innerOf(this.process).end(lockLostReason(this.type)),
      onStopping: () => {
        this.#serving.abort();
        for (const activation of this.#activations.values()) activation.retire();
        this.at.send(this.pid, this.pid, null);
      },
    });
  }

  #onCall(call: ActorCall): void {
    const { key } = call;
    const { accepted } = this.capacity;
    const isOverloaded = accepted.isExhausted;
    const deadlineMs = this.at.env.now() + call.timeoutMs;
    accepted.take(call);
    const known = this.#activations.get(key);
    if (isOverloaded && call.method !== PROBE) return this.#refuse(call);
    if (known !== undefined) return known.enqueue(call, deadlineMs);
    if (call.method === PROBE) return this.reply(call, done(returned(PROBE, null)));
    if (call.onlyIfActive || !this.#mayActivateFor(call)) return this.retry(call, false);
    const waiting = this.#unadmitted.get(key) ?? [];
    const isNested = call.path !== undefined;
    this.#unadmitted.set(key, waiting);
    const applicant = { activate: () => this.#activate(key), refuse: () => this.#refuseUnadmitted(key) };
    if (waiting.push([call, deadlineMs]) === 1 || isNested) this.capacity.admit(applicant, isNested);
  }

  #refuse(call: ActorCall): void {
    this.reply(call, refused(actorError('actor_calls_overloaded', 'not-applied', { node: this.pid.node })));
  }

  #refuseUnadmitted(key: string): void {
    for (const [call] of this.#unadmitted.get(key) ?? []) this.#refuse(call);
    this.#unadmitted.delete(key);
  }

  #mayActivateFor({ path, from }: ActorCall): boolean {
    // A call that is finishing on this node may need another actor, and there may be no other host.
    return !this.#isStopping || (this.process.alive && path !== undefined && from.node === this.pid.node);
  }

  #activate(key: string): Activation | null {
    const calls = this.#unadmitted.get(key) ?? [];
    const nowMs = this.at.env.now();
    this.#unadmitted.delete(key);
    if (!calls.some(([call, deadlineMs]) => nowMs < deadlineMs && this.#mayActivateFor(call))) {
      for (const [call] of calls) this.retry(call, false);
      return null;
    }
    const activation = new Activation(this, key);
    this.#activations.set(key, activation);
    for (const [call, deadlineMs] of calls) activation.enqueue(call, deadlineMs);
    if (this.#isStopping) activation.retire();
    return activation;
  }

  readonly #onMembersChanged = (): void => {
    this.wakeups.patrol.searchSoon();
    this.finder.patrol.searchSoon();
    this.abandoned.searchLater();
    this.#rebalancer.request();
  };

  *#retireMisplaced(): Iterable<void> {
    for (const [key, activation] of this.#activations)
      if (!this.pid.equals(this.members.place(shardOfActor(key)) ?? this.pid)) yield activation.retire();
  }

  #onExit(): void {
    this.#serving.abort();
    this.#group.delete(this);
    this.members.listeners.delete(this.#onMembersChanged);
    for (const key of this.#unadmitted.keys()) this.#activate(key);
    for (const activation of this.#activations.values()) activation.end(Exit.shutdown);
  }
}
