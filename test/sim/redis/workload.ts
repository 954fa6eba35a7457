/** Reads, changes, deletions and listings on the instances. Their results must be those of linearizable registers. */
import type { RedisBackend } from '../../../kv/backends/redis/backend.ts';
import { nameInKey, type Page, type RegisterChange, type RegisterState } from '../../../kv/backends/registers.ts';
import { ALL_KEYS, type KeyRange } from '../../../kv/order.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { Random } from '../../../kv/tools/testing/random.ts';
import { History } from '../history.ts';
import type { Value } from '../linearizable.ts';
import type { Invariants } from './invariants.ts';
import { keyOf, type Instance, type RedisWorld } from './world.ts';

const SHARED_KEYS = ['a', 'b', 'c', 'd'];
const KINDS = ['put', 'change', 'change', 'extend', 'read', 'read', 'erase', 'create', 'create', 'list'] as const;
/** With the largest limit, the servers end their replies because of the size, each at another key. */
const PAGE_LIMITS = [2, 5, 100];

export interface Call {
  readonly id: number;
  readonly atMs: number;
  readonly place: number;
  /** `create` writes a key of its own, which nothing reads or repairs until a listing does. */
  readonly kind: (typeof KINDS)[number];
  readonly key: string;
  readonly timeoutMs: number;
}

export function drawCalls(random: Random, busyMs: number): Call[] {
  const kinds = KINDS.filter((kind) => kind !== 'list' || random.chance(0.5));
  return Array.from({ length: 30 + random.below(90) }, (_, i) => {
    const kind = random.pick(kinds);
    const key = kind === 'create' ? `once${i + 1}` : random.pick(SHARED_KEYS);
    const timeoutMs = random.chance(0.2) ? random.between(5, 200) : 10_000;
    return { id: i + 1, atMs: random.between(0, busyMs), place: random.below(3), kind, key, timeoutMs };
  });
}

export class Workload {
  readonly counts = { answered: 0, unknown: 0, noQuorum: 0, listed: 0 };
  readonly #world: RedisWorld;
  readonly #invariants: Invariants;
  readonly #history: History = new History();
  readonly #inFlight: Set<{ readonly life: Incarnation }> = new Set();
  /** The id of the call that created each key, as far as a result has shown it. */
  readonly #creators: Map<string, number> = new Map();
  #ids = 1_000_000;

  constructor(world: RedisWorld, invariants: Invariants) {
    this.#world = world;
    this.#invariants = invariants;
  }

  get isIdle(): boolean {
    return [...this.#inFlight].every(({ life }) => life.isOver);
  }

  async call(call: Call): Promise<void> {
    const { life, backend } = this.#world.instances[call.place] as Instance;
    if (life === null || backend === null || life.isFrozen) return;
    const inFlight = { life };
    this.#inFlight.add(inFlight);
    this.#world.note(call.place, `${call.kind} ${call.id}`, call.key);
    await (call.kind === 'list' ? this.#list(backend, call) : this.#operate(backend, call));
    this.#inFlight.delete(inFlight);
  }

  readEverything(): void {
    for (const { place } of this.#world.instances) {
      const call = { atMs: 0, place, timeoutMs: 10_000 };
      for (const key of SHARED_KEYS) void this.call({ ...call, id: (this.#ids += 1), kind: 'read', key });
      void this.call({ ...call, id: (this.#ids += 1), kind: 'list', key: '' });
    }
  }

  onRestartedEmpty(): void {
    for (const key of SHARED_KEYS) this.#history.answer(this.#history.call(key, -1, 'lost'), null);
  }

  finish(): void {
    this.#history.finish();
  }

  async #operate(backend: RedisBackend, { id, place, kind, key, timeoutMs }: Call): Promise<void> {
    const target = this.#creators.get(key) ?? -1;
    const operation = this.#history.call(key, id, kind === 'create' || kind === 'list' ? 'put' : kind, target);
    const { acknowledged, counts } = this.#invariants;
    const [before, bootstraps] = [acknowledged.get(key) ?? 0, counts.bootstraps];
    const change: RegisterChange = (current) => this.#apply(kind, id, target, valueOf(current));
    try {
      const { current, isWritten } =
        kind === 'read'
          ? { current: await backend.read(keyOf(key), { timeoutMs }), isWritten: false }
          : await backend.change(keyOf(key), change, { timeoutMs });
      const value = valueOf(current);
      this.#world.note(place, `result ${id}`, JSON.stringify(current));
      this.counts.answered += 1;
      const hasErased = kind === 'erase' && isWritten;
      if (kind === 'erase' && !hasErased) Object.assign(operation, { kind: 'read' });
      this.#history.answer(operation, hasErased ? undefined : value);
      if (value === null || counts.bootstraps !== bootstraps || bootstraps > 1) return;
      if (isWritten && current.version <= before)
        this.#world.fail(`the version of ${key} went from ${before} to ${current.version}`);
      this.#creators.set(key, value[0] ?? -1);
      acknowledged.set(key, Math.max(current.version, acknowledged.get(key) ?? 0));
    } catch (error) {
      this.#world.note(place, `error ${id}`, String(error));
      if (this.#isNotApplied(error)) this.#history.withdraw(key, operation);
    }
  }

  #apply(kind: Call['kind'], id: number, target: number, value: Value): ReturnType<RegisterChange> {
    const { system } = this.#world;
    if (kind === 'erase') return value?.[0] === target ? null : system.KEEP;
    if (kind === 'put' || kind === 'create') return value === null ? JSON.stringify([id]) : system.KEEP;
    return kind === 'extend' && value === null ? system.KEEP : JSON.stringify([...(value ?? []), id]);
  }

  /** A listing counts as a read of every shared key, also of those that it lacks. */
  async #list(backend: RedisBackend, { id, place }: Call): Promise<void> {
    const { acknowledged } = this.#invariants;
    const created = [...acknowledged.keys()].filter((key) => key.startsWith('once'));
    const reads = SHARED_KEYS.map((key) => [key, this.#history.call(key, id, 'read', -1)] as const);
    let listed;
    try {
      listed = await this.#readPages(backend, PAGE_LIMITS[id % PAGE_LIMITS.length] as number);
    } catch (error) {
      for (const [key, read] of reads) this.#history.withdraw(key, read);
      return void this.#isNotApplied(error);
    }
    this.#world.note(place, `result ${id}`, JSON.stringify([...listed]));
    this.counts.listed += 1;
    for (const [key, read] of reads) this.#history.answer(read, listed.get(key) ?? null);
    for (const key of created)
      if (acknowledged.has(key) && !listed.has(key)) this.#world.fail(`a listing lacks ${key}`);
  }

  async #readPages(backend: RedisBackend, limit: number): Promise<Map<string, Value>> {
    const listed = new Map<string, Value>();
    for (let rest: KeyRange | null = ALL_KEYS, last = ''; rest !== null;) {
      const page: Page = await backend.page(rest, limit);
      for (const register of page.registers) {
        const key = nameInKey(register.key) as string;
        if (key <= last) this.#world.fail(`a listing has ${key} after ${last}`);
        listed.set((last = key), valueOf(register));
      }
      rest = page.rest;
    }
    return listed;
  }

  #isNotApplied(error: unknown): boolean {
    const outcome = error instanceof this.#world.system.StoreError ? error.outcome : null;
    if (outcome === null) this.#world.fail(`an operation threw ${String(error)}`);
    this.counts[outcome === 'unknown' ? 'unknown' : 'noQuorum'] += 1;
    return outcome === 'not-applied';
  }
}

function valueOf({ bytes }: RegisterState): Value {
  return bytes === null ? null : (JSON.parse(bytes) as Value);
}
