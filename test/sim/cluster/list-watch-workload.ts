/**
 * Sets and deletes registers from one node at a time, while every node lists and watches them. The results are checked
 * in `list-watch-checks.ts`.
 */
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import { assertListed, assertOrdered, assertWatched, isUpToDate, type Step, type Watch } from './list-watch-checks.ts';
import type { Site, World } from './world.ts';

const prefix = 'seen ';
/** Each key has its own maximum pause between writes. Some keys are always busy, and others are purged in between. */
const KEYS = [20, 150, 600, 3000].map((pauseMs, i) => ({ key: `${prefix}${i}`, pauseMs }));
/** A key that is put once, in a fast round, and never deleted. */
const PERMANENT_KEY = `${prefix}always`;
const LIST_PAUSE_MS = 60;
const CATCH_UP_MS = 30_000;

export class ListWatchWorkload {
  readonly counts = { lists: 0, watchEvents: 0, gaps: 0 };
  readonly #world: World;
  readonly #steps: Step[] = [];
  readonly #watches: Map<Watch, Incarnation> = new Map();
  /** The continuation of each call that is in flight. */
  readonly #open: Map<() => void, Incarnation> = new Map();
  #stamp = 0;
  #permanentSince = Infinity;

  constructor(world: World) {
    this.#world = world;
  }

  get openCount(): number {
    return this.#open.size;
  }

  begin(untilMs: number): void {
    this.#run(async () => {
      const put = await this.#world.system.PaxosKV.put(PERMANENT_KEY, [0]).catch(() => null);
      if (put?.ok === true) this.#permanentSince = ++this.#stamp;
    });
    for (const { key, pauseMs } of KEYS) this.#repeat(pauseMs, untilMs, (site) => this.#use(site, key));
    for (const _ of this.#world.sites) this.#repeat(LIST_PAUSE_MS, untilMs, (site) => this.#list(site));
  }

  onLifeOver(life: Incarnation): void {
    for (const [next, of] of this.#open) if (of === life) next();
  }

  readEverything(): void {
    for (const { key } of KEYS) this.#run((site) => this.#step(site, key, 'get', Infinity));
  }

  /** Checks that the running watches catch up with the final reads. It runs after `readEverything`. */
  async finish(): Promise<void> {
    const isBehind = (watch: Watch): boolean => !watch.hasEnded && !isUpToDate(watch, this.#steps);
    const running = (): Watch[] => [...this.#watches].flatMap(([watch, life]) => (life.isOver ? [] : [watch]));
    await this.#world.run(this.#world.nowMs + CATCH_UP_MS, () => !running().some(isBehind));
    const snapshots = running().map((watch) => ({ ...watch, events: [...watch.events] }));
    if (snapshots.some(isBehind)) {
      // A write with an unknown outcome may have taken effect after the reads, so read again. Events that these new
      // reads cause do not count, because the events were copied above.
      this.readEverything();
      await this.#world.run(this.#world.nowMs + CATCH_UP_MS, () => this.openCount === 0);
    }
    const behind = snapshots.find(isBehind);
    if (behind !== undefined) throw new Violation(`${behind.name} has not caught up with the final values`);
    for (const { key } of KEYS) {
      const steps = this.#steps.filter((step) => step.key === key && !step.isRefused);
      assertListed(key, steps);
      for (const watch of this.#watches.keys()) if (watch.keys.includes(key)) assertWatched(watch, key, steps);
    }
  }

  #repeat(pauseMs: number, untilMs: number, call: (site: Site) => Promise<void>): void {
    const world = this.#world;
    world.clockwork.after(world.random.between(0, pauseMs), () => {
      if (world.nowMs < untilMs) this.#run(call, () => this.#repeat(pauseMs, untilMs, call));
    });
  }

  /** Runs the call on a random machine. */
  #run(call: (site: Site) => Promise<void>, then?: () => void): void {
    const site = this.#world.random.pick(this.#world.sites);
    const { life, quorate } = site;
    if (life === null || quorate === null || life.isFrozen) return then?.();
    const next = (): void => void (this.#open.delete(next) && then?.());
    this.#open.set(next, life);
    quorate.node.spawn(() => call(site).then(next, (error: unknown) => this.#fail(life, error)));
    if (![...this.#watches.values()].includes(life))
      for (const one of [null, this.#world.random.pick(KEYS).key]) quorate.node.spawn(() => this.#watch(life, one));
  }

  #use(site: Site, key: string): Promise<void> {
    const { random, parameters } = this.#world;
    // Some calls time out halfway.
    const timeoutMs = random.chance(0.3) ? random.between(1, 1 + 4 * parameters.latencyMs[1]) : 500;
    return this.#step(site, key, random.pick(['set', 'set', 'set', 'delete', 'delete', 'get'] as const), timeoutMs);
  }

  async #step({ place }: Site, key: string, kind: 'set' | 'delete' | 'get', timeoutMs: number): Promise<void> {
    const { kv } = this.#world.system;
    const step: Step = { key, kind, calledAt: ++this.#stamp, answeredAt: Infinity, endedAt: Infinity };
    // An earlier call on this key is still open only if its node has crashed or stopped, so it ends here.
    for (const lost of this.#steps) if (lost.key === key) lost.endedAt = Math.min(lost.endedAt, step.calledAt);
    this.#steps.push(step);
    this.#world.note(place, `${kind} ${step.calledAt}`, key);
    try {
      if (kind === 'set') await kv.set(key, [step.calledAt], { timeoutMs });
      else if (kind === 'delete') step.existed = await kv.delete(key, { timeoutMs });
      else step.read = (await kv.get<number[]>(key, { timeoutMs, noQuorum: 'retry' }))?.[0] ?? null;
      step.answeredAt = ++this.#stamp;
    } catch (error) {
      const { outcome } = error as { readonly outcome?: string };
      if (outcome === undefined) throw error;
      step.isRefused = outcome === 'not-applied';
    }
    step.endedAt = ++this.#stamp;
    this.#world.note(place, `end of ${step.calledAt}`, JSON.stringify(step));
  }

  async #list({ place }: Site): Promise<void> {
    const calledAt = ++this.#stamp;
    const listed = await this.#listInPages(this.#world.random.pick([1, 2, 3, Infinity]));
    if (listed === null) return;
    if (this.#permanentSince < calledAt && !listed.includes(PERMANENT_KEY))
      throw new Error(`a listing lacks the key '${PERMANENT_KEY}'`);
    this.counts.lists += 1;
    this.#world.note(place, `list ${calledAt}`, listed.join(', '));
    const endedAt = ++this.#stamp;
    for (const { key } of KEYS)
      this.#steps.push({
        key,
        kind: 'list',
        calledAt,
        answeredAt: endedAt,
        endedAt,
        existed: listed.includes(key),
      });
  }

  /** Lists all keys with `limit` keys per call. Resolves to null if a call fails. */
  async #listInPages(limit: number): Promise<string[] | null> {
    const listed: string[] = [];
    for (;;) {
      const page = await this.#world.system.PaxosKV.keys({ prefix, after: listed.at(-1), limit, strict: true });
      if (!page.ok) return null;
      listed.push(...(page.value as string[]));
      assertOrdered(listed);
      if (page.value.length < limit) return listed;
    }
  }

  /** Watches one key, or all keys if the key is null. */
  async #watch(life: Incarnation, one: string | null): Promise<void> {
    const keys = one === null ? KEYS.map(({ key }) => key) : [one];
    const name = `the watch of ${one ?? 'all keys'} on ${life.machine.name}`;
    const watch: Watch = { name, keys, events: [], hasEnded: false };
    this.#watches.set(watch, life);
    try {
      for await (const event of this.#world.system.PaxosKV.watch<number[]>(one ?? { prefix })) {
        watch.events.push(event);
        this.counts[event.kind === 'gap' ? 'gaps' : 'watchEvents'] += 1;
        this.#world.note(life.machine.place, name, JSON.stringify(event));
      }
    } catch (error) {
      if ((error as { readonly code?: string }).code !== 'no_bucket') this.#fail(life, error);
    }
    watch.hasEnded = true;
  }

  #fail(life: Incarnation, error: unknown): void {
    if (!life.isOver)
      this.#world.fail(new Violation(`a write, listing or watch on ${life.machine.name} failed: ${String(error)}`));
  }
}
