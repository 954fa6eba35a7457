/** Hosts counter actors on every node, calls and watches them as planned, and checks their histories. */
import type { Actors, ActorCallOptions, StoreError } from '../../../kv/index.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import { defineCounter, type Counter } from './actor-counter.ts';
import { ActorHistory, type Attempt, type Ids } from './actor-history.ts';
import { LONG_TIMEOUT_MS, type ActorParameters, type PlannedCall } from './actor-plan.ts';
import type { Await } from './lock-workload.ts';
import type { Plan } from './plan.ts';
import type { Site, World } from './world.ts';

interface Instance {
  readonly life: Incarnation;
  readonly counters: Actors<Counter>;
  /** The latest state that the watcher of each actor has yielded. */
  readonly watched: Ids[];
}

/** A timer that has failed several times waits longer and longer. */
const TIMERS_MS = 90_000;

export class ActorWorkload {
  readonly counts = { acknowledgedCalls: 0, thrownCalls: 0, refusedCalls: 0, unknownCalls: 0, timers: 0 };
  readonly #world: World;
  readonly #parameters: ActorParameters;
  readonly #histories: readonly ActorHistory[];
  /** The value is null until the node has registered the type. */
  readonly #instances = new Map<Incarnation, Instance | null>();
  readonly #open = new Map<Attempt, Incarnation>();
  readonly #timerIds = new Set<number>();
  #planned = 0;

  constructor(world: World, parameters: ActorParameters) {
    this.#world = world;
    this.#parameters = parameters;
    this.#histories = Array.from({ length: parameters.keys }, () => new ActorHistory());
  }

  get openCount(): number {
    return this.#planned + this.#open.size;
  }

  describeOpen(): string {
    return Array.from(this.#open, ([{ id }, life]) => `call ${id} on ${life.machine.name}`).join(', ');
  }

  begin({ calls }: Plan): void {
    for (const call of calls) {
      const { id, atMs, place, repeatMs, method } = call;
      if (method === 'addTimer') this.#timerIds.add(id);
      this.#plan(call);
      if (repeatMs !== null)
        this.#plan({ ...call, atMs: atMs + repeatMs, place: (place + 1) % this.#world.sites.length });
    }
  }

  /** Runs after every event. */
  check(): void {
    for (const { life, quorate, isStopping } of this.#world.sites) {
      if (life === null || quorate === null || life.isFrozen || isStopping || this.#instances.has(life)) continue;
      this.#instances.set(life, null);
      // A type that is registered outside of a process would be hosted by the nodes of later runs too.
      quorate.node.spawn(() => this.#host(life));
    }
  }

  onLifeOver(life: Incarnation): void {
    for (const [attempt, owner] of this.#open) if (owner === life) this.#close(attempt, 'unknownCalls', 'node ended');
  }

  /** Once the faults are over, every node must read every actor, all timers must run, and watchers must catch up. */
  async finish(until: Await): Promise<void> {
    const read = { id: 0, atMs: 0, method: 'read', delayMs: 0, timeoutMs: LONG_TIMEOUT_MS, repeatMs: null } as const;
    for (const { place } of this.#world.sites)
      for (const key of this.#histories.keys()) this.#plan({ ...read, place, key, atMs: 200 * place });
    await until(() => (this.openCount === 0 ? [] : [`not answered after healing: ${this.describeOpen()}`]));
    await until(() => this.#histories.flatMap((history, key) => this.#describeMissing(history, key)), TIMERS_MS);
    for (const history of this.#histories) {
      history.finish();
      this.counts.timers += history.longest.filter((id) => id < 0).length;
    }
  }

  #describeMissing({ longest }: ActorHistory, key: number): string[] {
    const isBehind = ({ life }: Site): boolean =>
      life === null || this.#instances.get(life)?.watched[key]?.length !== longest.length;
    return [
      ...longest
        .filter((id) => this.#timerIds.has(id) && !longest.includes(-id))
        .map((id) => `timer ${id} has not run`),
      ...this.#world.sites.filter(isBehind).map(({ name }) => `the watcher of actor ${key} on ${name} is behind`),
    ];
  }

  async #host(life: Incarnation): Promise<void> {
    const { idleMs, queueMax, keys } = this.#parameters;
    // Calls go to higher keys only, so that two actors never wait for each other.
    const forward = async (from: number, id: number, idempotencyKey: string): Promise<void> => {
      const call = { id, key: from + 1, method: 'add', delayMs: 0 } as const;
      if (call.key < keys) await this.#call(instance, call, { idempotencyKey, timeoutMs: LONG_TIMEOUT_MS });
    };
    const publish = (key: number, ids: Ids): void => {
      try {
        this.#histories[key]?.onSeen(ids);
      } catch (error) {
        this.#world.fail(error as Error);
      }
    };
    const Class = defineCounter(this.#world, life, forward, publish);
    const counters = this.#world.system.actors('counter', Class, { idleMs, queueMax });
    const instance: Instance = { life, counters, watched: [] };
    this.#instances.set(life, instance);
    await Promise.all(this.#histories.map((history, key) => this.#watch(instance, history, key)));
  }

  async #watch({ life, counters, watched }: Instance, history: ActorHistory, key: number): Promise<void> {
    try {
      for await (const { ids } of counters.watch(String(key))) {
        if (ids.length < (watched[key]?.length ?? 0))
          throw new Violation(`a watcher of actor ${key} yielded an older state`);
        history.onSeen((watched[key] = ids));
      }
    } catch (error) {
      if (!life.isOver && (error as StoreError).code !== 'stopped') this.#world.fail(error as Error);
    }
  }

  #plan(call: PlannedCall): void {
    const { id, atMs, place, timeoutMs, repeatMs } = call;
    const options = { timeoutMs, ...(repeatMs !== null && { idempotencyKey: String(id) }) };
    this.#planned += 1;
    this.#world.clockwork.after(atMs, () => {
      this.#planned -= 1;
      const site = this.#world.sites[place] as Site;
      const instance = site.life && this.#instances.get(site.life);
      // A paused node makes the call as soon as it resumes, when it may not know yet that its lease has expired.
      instance?.life.do(
        '',
        () => site.isStopping || site.quorate?.node.spawn(() => this.#call(instance, call, options)),
      );
    });
  }

  async #call(
    { life, counters }: Instance,
    { id, key, method, delayMs }: Pick<PlannedCall, 'id' | 'key' | 'method' | 'delayMs'>,
    options: ActorCallOptions,
  ): Promise<void> {
    if (life.isOver) return;
    const history = this.#histories[key] as ActorHistory;
    const attempt = history.begin(id);
    this.#open.set(attempt, life);
    this.#world.note(life.machine.place, `call ${id}`, `${method} of actor ${key}`);
    const onReturn = (ids: Ids): void => {
      if (!this.#close(attempt, 'acknowledgedCalls', ids.join())) return;
      if (method === 'read') history.onRead(attempt, ids);
      else history.onAdded(attempt, ids);
    };
    const onThrow = (error: StoreError & { readonly ids?: Ids }): void => {
      const { ids, code, outcome } = error;
      const count = ids ? 'thrownCalls' : outcome === 'not-applied' ? 'refusedCalls' : 'unknownCalls';
      if (!this.#close(attempt, count, String(error))) return;
      attempt.isRefused = count !== 'unknownCalls';
      if (ids) history.onRead(attempt, ids);
      else if (!this.#isExpected(code, life, options)) throw new Violation(`call ${id} has failed: ${String(error)}`);
    };
    const stub = counters.get(String(key), options);
    await stub[method](id, delayMs)
      .then(onReturn, onThrow)
      .catch((error: unknown) => this.#world.fail(error as Error));
  }

  /** The loss of another node must stay hidden from the caller. */
  #isExpected(code: string, life: Incarnation, { timeoutMs }: ActorCallOptions): boolean {
    if (code === 'timeout') return timeoutMs !== LONG_TIMEOUT_MS;
    if (code === 'overloaded') return this.#parameters.queueMax < this.#parameters.calls;
    return ['stopped', 'no_bucket'].includes(code) && (this.#world.sites[life.machine.place] as Site).isStopping;
  }

  #close(attempt: Attempt, count: keyof ActorWorkload['counts'], detail: string): boolean {
    const life = this.#open.get(attempt);
    if (life === undefined) return false;
    this.#open.delete(attempt);
    this.counts[count] += 1;
    this.#world.note(life.machine.place, `call ${attempt.id} has ended`, detail);
    return true;
  }
}
