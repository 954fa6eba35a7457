/**
 * The process that runs one thread's share of the actors of one type, and supervises their activations. It holds the
 * type's shared lock. No activation outlives that hold, so other hosts may claim its actors as soon as it has left.
 */
import { Exit, isExit, type Pid, type Self } from '../../runtime/index.ts';
import { innerOf, onAbort, type LocalProcess, type Scheduler } from '../../runtime/internal.ts';
import { asStoreError } from '../errors.ts';
import { markInternal, sleepInProcess } from '../servers/processes.ts';
import { acquire } from '../coordination/locks/acquire.ts';
import type { LockHold } from '../coordination/locks/hold.ts';
import { lockLostReason } from '../coordination/locks/process-lock.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { SHARED } from '../coordination/lock-server/queue.ts';
import { Activation, type ActivationHost } from './activation.ts';
import type { Caller } from './caller.ts';
import { answerAsSupervisor, hostInfo } from './inspection.ts';
import type { Members } from '../coordination/placement/members.ts';
import { isActorCall, WAKE, type ActorAnswer, type ActorCall, type ActorReply } from './messages.ts';
import type { Definition } from './options.ts';
import { Wakeups } from './wakeups.ts';

/** An actor type on one thread. A later call of `actors` replaces the definition for new activations. */
export interface LocalType {
  definition: Definition;
  readonly caller: Caller;
}

const RESTART_MS = 200;
/** After the members have changed, a host hands over at most this many actors per interval. */
const REBALANCE_MAX = 200;
const REBALANCE_MS = 1000;
/** A stopping host waits this long for releases, which need a quorum. Leaving the members frees its actors too. */
const RELEASE_MS = 500;
const LATE = Symbol('late');

const hostsAt: WeakMap<Scheduler, Set<Host>> = new WeakMap();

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
  hold!: LockHold;
  readonly #local: LocalType;
  readonly #activations = new Map<string, Activation>();
  /** The hosts of all types on this thread. They stop together, because a call that is finishing may need any type. */
  readonly #group: Set<Host>;
  /** Aborts when the host starts to shut down, or exits. */
  readonly #serving = new AbortController();
  #isRebalancing = false;

  constructor(self: Self, local: LocalType) {
    const { definition, caller } = local;
    const { type, wakeupsPerSecond } = definition;
    const at = (this.at = innerOf(self).scheduler);
    this.type = type;
    this.pid = self.pid;
    this.process = at.find(self.pid) as LocalProcess;
    this.members = caller.members;
    this.#local = local;
    this.#group = hostsAt.get(at) ?? new Set();
    hostsAt.set(at, this.#group.add(this));
    this.wakeups = new Wakeups({
      at,
      type,
      signal: this.#serving.signal,
      wakeupsPerSecond,
      isResponsibleFor: (key) => self.pid.equals(this.members.responsibleFor(key)),
      wake: (key) => local.caller.call({ key, method: WAKE, args: '' }, definition.timeoutMs),
    });
  }

  get definition(): Definition {
    return this.#local.definition;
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
    void this.wakeups.keepListing();
    while (!this.#isStopping || this.#hasActivation(() => true)) {
      const message = await (this.#isStopping
        ? self.receive({ timeoutMs: RELEASE_MS, otherwise: LATE })
        : self.receive());
      if (message === LATE && !this.#hasActivation(({ isReleasing }) => !isReleasing)) return;
      if (isActorCall(message)) this.#onCall(message);
      else answerAsSupervisor(self, message, this.#activations);
    }
  }

  reply({ from, number, attempt }: ActorCall, answer: ActorAnswer): void {
    this.at.send(this.pid, from, [number, attempt, answer] satisfies ActorReply);
  }

  retry(call: ActorCall, mayHaveRun: boolean): void {
    this.reply(call, { kind: 'retry', mayHaveRun, isStopping: this.#isStopping });
  }

  onEnded(key: string): void {
    this.#activations.delete(key);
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
    const known = this.#activations.get(call.key);
    if (known !== undefined) return known.enqueue(call);
    // A call that is finishing on this node may need another actor, and there may be no other host.
    const isNeededToStop = call.path !== undefined && call.from.node === this.pid.node;
    if (call.onlyIfActive || (this.#isStopping && !isNeededToStop)) return this.retry(call, false);
    const activation = new Activation(this, call.key);
    this.#activations.set(call.key, activation);
    activation.enqueue(call);
    if (this.#isStopping) activation.retire();
  }

  readonly #onMembersChanged = (): void => {
    this.wakeups.listSoon();
    this.#rebalanceLater();
  };

  /** The delay lets callers learn of a new member before its actors are released. */
  #rebalanceLater(): void {
    if (this.#isRebalancing) return;
    this.#isRebalancing = true;
    this.at.timers.add(REBALANCE_MS, () => {
      this.#isRebalancing = false;
      let moved = 0;
      for (const [key, activation] of this.#activations) {
        if (this.pid.equals(this.members.place(key) ?? this.pid)) continue;
        activation.retire();
        if (++moved === REBALANCE_MAX) return this.#rebalanceLater();
      }
    });
  }

  #onExit(): void {
    this.#serving.abort();
    this.#group.delete(this);
    this.members.listeners.delete(this.#onMembersChanged);
    for (const activation of this.#activations.values()) activation.end(Exit.shutdown);
  }
}
