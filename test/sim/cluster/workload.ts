/**
 * The clients of the cluster simulation, and the processes that own ephemeral keys. Every result goes into the history
 * of its key. An erase enters the history as soon as the end of a lifetime makes it possible.
 */
import { Violation } from '../invariants.ts';
import { History } from '../history.ts';
import type { HistoryOperation } from '../linearizable.ts';
import type { PlannedOperation } from './plan.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { Pid, Quorate } from './system.ts';
import type { Site, World } from './world.ts';

/** A put with a lifetime. */
interface Binding {
  readonly id: number;
  readonly key: string;
  readonly place: number;
  readonly life: Incarnation;
  /** Whether the owning process has exited, or its node has ended. */
  hasEnded: boolean;
  readonly isBoundToNode: boolean;
  readonly isBoundToPid: boolean;
  readonly until: number | null;
  readonly observers: Set<number>;
  isErasable: boolean;
}

interface Called {
  readonly operation: HistoryOperation;
  readonly key: string;
  readonly life: Incarnation;
  readonly history: History;
}

type Answer =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly error: string; readonly outcome: string; readonly message?: string };

export class Workload {
  readonly counts = { answered: 0, unknown: 0, noQuorum: 0, lost: 0, erasable: 0 };
  readonly #world: World;
  #history: History = new History();
  /** Each force reset begins a new history with new keys. */
  #keyPrefix = 'k';
  readonly #open: Set<Called> = new Set();
  readonly #bindings: Binding[] = [];
  readonly #owners: { readonly pid: Pid; readonly life: Incarnation; readonly quorate: Quorate }[] = [];
  #planned = 0;
  #ids = 1_000_000;

  constructor(world: World) {
    this.#world = world;
  }

  plan(operation: PlannedOperation): void {
    this.#planned += 1;
    this.#world.clockwork.after(operation.atMs, () => {
      this.#planned -= 1;
      this.#call(operation);
    });
  }

  /** The number of operations that are scheduled or in flight. */
  get openCount(): number {
    return this.#planned + this.#open.size;
  }

  describeOpen(): string {
    return [...this.#open]
      .map(({ operation, key, life }) => `${operation.kind} ${operation.id} of ${key} on ${life.machine.name}`)
      .join(', ');
  }

  /** Reads every key on every running node. */
  readEverything(): void {
    for (const site of this.#world.sites) {
      for (let key = 0; key < this.#world.parameters.keys; key++) {
        const read = { place: site.place, kind: 'get', key, id: (this.#ids += 1), bind: [] } as const;
        const rest = {
          atMs: 0,
          otherKey: 0,
          ownerEndsMs: null,
          untilMs: 0,
          timeoutMs: 10_000,
          retriesWithoutQuorum: false,
        };
        this.#call({ ...read, ...rest });
      }
    }
  }

  /** Kills all processes that own keys. */
  endOwners(): void {
    for (const owner of this.#owners) {
      if (owner.life.isOver) continue;
      owner.quorate.node.spawn((self) => self.exit(owner.pid, this.#world.system.Exit.kill));
    }
    for (const binding of this.#bindings) if (binding.isBoundToPid) this.#onOwnerEnded(binding);
  }

  /** Returns the ids of the values that must be erased, because their lifetime has ended permanently. */
  ended(): ReadonlySet<number> {
    const isOver = (binding: Binding): boolean =>
      binding.hasEnded ||
      (binding.until !== null && this.#sitesPast(binding.until).length === this.#world.sites.length);
    return new Set(this.#bindings.filter(isOver).map(({ id }) => id));
  }

  /** Handles the crash or stop of a node. Its calls never get a result, and the lifetimes that are bound to it end. */
  onLifeOver(site: Site, life: Incarnation): void {
    for (const called of [...this.#open]) {
      if (called.life !== life) continue;
      this.#open.delete(called);
      this.counts.lost += 1;
    }
    for (const binding of this.#bindings) {
      if (binding.life === life && binding.isBoundToPid) this.#onOwnerEnded(binding);
      else if (binding.isBoundToNode && binding.place === site.place) this.#allObserve(binding);
    }
  }

  /** Records that a node has lost its connection to another node, or could not connect to it. */
  onLost(site: Site, other: string): void {
    const place = this.#world.sites.findIndex(({ name }) => name === other);
    for (const binding of this.#bindings) {
      if (binding.place === place && (binding.isBoundToNode || binding.isBoundToPid))
        this.#observe(binding, site.place);
    }
  }

  onSkewed(site: Site): void {
    for (const binding of this.#bindings) if (binding.until !== null) this.#awaitUntil(binding, site);
  }

  /** Records that the cluster restarts empty. */
  onDataLost(): void {
    for (let key = 0; key < this.#world.parameters.keys; key++)
      this.#history.answer(this.#history.call(`${this.#keyPrefix}${key}`, -1, 'lost'), null);
  }

  /**
   * After a forced reset, the earlier keys may have any of their earlier values, so later results for them are not
   * checked.
   */
  onForced(): void {
    this.finish();
    this.#history = new History();
    this.#keyPrefix += 'k';
  }

  finish(): void {
    this.#history.finish();
  }

  #call(planned: PlannedOperation): void {
    const site = this.#world.sites[planned.place] as Site;
    const { life, quorate } = site;
    if (life === null || quorate === null || life.isFrozen) return;
    const key = `${this.#keyPrefix}${planned.key}`;
    // Keys with an odd number are write-once, so a planned change of such a key becomes a read.
    const isRegister = planned.key % 2 === 0;
    const { id } = planned;
    const kind = isRegister || planned.kind === 'put' ? planned.kind : 'get';
    const history = this.#history;
    const called: Called = { operation: history.call(key, id, kind === 'get' ? 'read' : kind), key, life, history };
    this.#open.add(called);
    this.#world.note(site.place, `${kind} ${id}`, key);
    const { timeoutMs } = planned;
    const options = { timeoutMs, ...(planned.retriesWithoutQuorum ? { noQuorum: 'retry' as const } : {}) };
    const { PaxosKV, CASPaxos } = this.#world.system;
    const run = (ask: () => Promise<Answer>): void => void quorate.node.spawn(() => this.#settle(called, ask()));
    const change = (fn: (value: number[] | null) => number[] | null, given: object): void =>
      run(async () => ({ ok: true, value: await CASPaxos.changeQuery(key, fn, (value) => value, given) }));
    switch (kind) {
      case 'get':
        return run(() => PaxosKV.get(key, options));
      case 'put': {
        const bound = { ...options, ...this.#bind(planned, site, life, quorate, key) };
        const create = (value: number[] | null): number[] => value ?? [id];
        return isRegister ? change(create, bound) : run(() => PaxosKV.put(key, [id], bound));
      }
      case 'change':
      case 'extend': {
        const append = (value: number[] | null): number[] | null =>
          kind === 'extend' && value === null ? null : [...(value ?? []), id];
        return change(append, options);
      }
    }
  }

  async #settle(called: Called, answer: Promise<Answer>): Promise<void> {
    try {
      this.#onAnswer(called, await answer);
    } catch (error) {
      this.#onError(called, error as { readonly code?: string; readonly outcome?: string });
    }
  }

  #onAnswer(called: Called, answer: Answer): void {
    const { operation, life, history } = called;
    if (life.isOver || !this.#open.delete(called)) return;
    this.#world.note(life.machine.place, `answer ${operation.id}`, JSON.stringify(answer));
    if (answer.ok) {
      this.counts.answered += 1;
      return history.answer(operation, answer.value as number[] | null);
    }
    if (answer.error === 'not_found') {
      this.counts.answered += 1;
      return history.answer(operation, null);
    }
    if (answer.error === 'invalid_value' || answer.error === 'write_once')
      return this.#world.fail(new Violation(`a valid operation was refused: ${answer.message ?? ''}`));
    this.#onFailure(called, answer.outcome, answer.message);
  }

  #onError(called: Called, error: { readonly code?: string; readonly outcome?: string }): void {
    const { operation, life } = called;
    if (life.isOver || !this.#open.delete(called)) return;
    this.#world.note(
      life.machine.place,
      `error ${operation.id}`,
      `${error.code ?? String(error)} ${error.outcome ?? ''}`,
    );
    if (error.code === 'write_once')
      return this.#world.fail(new Violation(`a change of a register was refused as write-once: ${String(error)}`));
    this.#onFailure(called, error.outcome, error);
  }

  #onFailure({ operation, key, history }: Called, outcome: string | undefined, error: unknown): void {
    switch (outcome) {
      case 'not-applied':
        this.counts.noQuorum += 1;
        return history.withdraw(key, operation);
      case 'applied':
        this.counts.answered += 1;
        return history.answer(operation, undefined);
      case 'unknown':
        this.counts.unknown += 1;
        return;
      default:
        this.#world.fail(new Violation(`${operation.kind} ${operation.id} of ${key} threw ${String(error)}`));
    }
  }

  #bind(planned: PlannedOperation, site: Site, life: Incarnation, quorate: Quorate, key: string): object {
    if (planned.bind.length === 0) return {};
    const is = (kind: string): boolean => planned.bind.some((bound) => bound === kind);
    const until = life.env.systemTime() + planned.untilMs;
    const binding: Binding = {
      id: planned.id,
      key,
      place: site.place,
      life,
      hasEnded: false,
      isBoundToNode: is('node'),
      isBoundToPid: is('pid'),
      until: is('until') ? until : null,
      observers: new Set(),
      isErasable: false,
    };
    this.#bindings.push(binding);
    // The workload does not track the incarnations of the other key, so it allows an erase from now on.
    if (is('key')) this.#allObserve(binding);
    if (is('until')) for (const other of this.#world.sites) this.#awaitUntil(binding, other);
    return {
      ...(is('pid') ? { pid: this.#spawnOwner(planned, life, quorate, binding) } : {}),
      ...(is('node') ? { node: site.name } : {}),
      ...(is('key') ? { key: `${this.#keyPrefix}${planned.otherKey}` } : {}),
      ...(is('until') ? { until } : {}),
    };
  }

  #spawnOwner(planned: PlannedOperation, life: Incarnation, quorate: Quorate, binding: Binding): Pid {
    const pid = quorate.node.spawn(async (self) => void (await self.receive()));
    this.#owners.push({ pid, life, quorate });
    if (planned.ownerEndsMs === null) return pid;
    life.after(planned.ownerEndsMs, 'owner ends', () => {
      this.#onOwnerEnded(binding);
      quorate.node.spawn((self) => self.exit(pid, this.#world.system.Exit.kill));
    });
    return pid;
  }

  #onOwnerEnded(binding: Binding): void {
    binding.hasEnded = true;
    this.#allObserve(binding);
  }

  #allObserve(binding: Binding): void {
    for (const site of this.#world.sites) this.#observe(binding, site.place);
  }

  #observe(binding: Binding, place: number): void {
    binding.observers.add(place);
    const { clusterSize, sizeVaries } = this.#world.parameters;
    if (binding.isErasable || binding.observers.size <= (sizeVaries ? 0 : clusterSize / 2)) return;
    binding.isErasable = true;
    this.counts.erasable += 1;
    this.#history.call(binding.key, -binding.id, 'erase', binding.id);
  }

  /**
   * Records an observation when the expiry time has passed on this machine. It does so 1 ms early, because clocks show
   * whole milliseconds.
   */
  #awaitUntil(binding: Binding, site: Site): void {
    const { until } = binding;
    if (until === null || binding.observers.has(site.place)) return;
    const poll = (): void => {
      if (binding.observers.has(site.place)) return;
      const leftMs = until - this.#world.systemTimeOf(site) - 1;
      if (leftMs <= 0) this.#observe(binding, site.place);
      else this.#world.clockwork.after(Math.max(0.2, leftMs * 0.98), poll);
    };
    poll();
  }

  #sitesPast(until: number): readonly Site[] {
    return this.#world.sites.filter((site) => this.#world.systemTimeOf(site) > until);
  }
}
