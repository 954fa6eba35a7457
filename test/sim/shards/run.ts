/** One run of kv/shards alone: hosts follow each other while readers read. Then the faults end, and all is checked. */
import type { Pid } from '../../../runtime/index.ts';
import { sleep } from '../../../runtime/internal.ts';
import type { AskHost } from '../../../kv/shards/committed-rows.ts';
import type { RowSource } from '../../../kv/shards/pages.ts';
import { mapIn, mapKey, type LogHolder } from '../../../kv/shards/shard-map.ts';
import type { System } from '../cluster/system.ts';
import { Violation, violationOf } from '../invariants.ts';
import type { ScenarioOptions, ScenarioReport } from '../scenario.ts';
import type { ShardHistory, State } from './history.ts';
import { Host } from './host.ts';
import { readAny } from './reads.ts';
import { ShardWorld, TYPE, type ShardSpec } from './world.ts';

const BUSY_MS = 2500;
const HEALING_MS = 30_000;
const HOSTS = 2;

class Run {
  readonly world: ShardWorld;
  readonly #spec: ShardSpec;
  readonly #hosts = new Map<Pid, Host>();
  #isHealed = false;
  #readers = 0;

  constructor(world: ShardWorld, spec: ShardSpec) {
    this.world = world;
    this.#spec = spec;
  }

  async go(): Promise<void> {
    const { world } = this;
    this.#startHosts();
    for (; this.#readers < this.#spec.readers; this.#readers++) this.#keepReading().catch(world.fail);
    await this.#until(BUSY_MS, () => false);
    this.#isHealed = true;
    world.rates.errors = world.rates.stalls = 0;
    await this.#until(HEALING_MS, () => this.#readers === 0 && this.#holders.length === 0);
    // The writes that are still on their way must do no harm.
    await this.#until(1500, () => false);
    let hasAll = false;
    this.#addHost()
      .audit()
      .then((result) => (hasAll = result), world.fail);
    await this.#until(HEALING_MS, () => hasAll);
    if (!hasAll || this.#readers > 0) throw new Violation('a shard was not freed, or a read did not end');
    for (const history of world.histories) history.checkReads();
  }

  get #holders(): LogHolder[] {
    return mapIn(this.world.store.read(mapKey(TYPE))).logs.flatMap((holder) => holder ?? []);
  }

  async #until(timeoutMs: number, isOver: () => boolean): Promise<void> {
    const { world } = this;
    await world.clock.run(world.clock.nowMs + timeoutMs, () => world.failure !== null || isOver());
    if (world.failure !== null) throw world.failure as Error;
  }

  #addHost(): Host {
    const host = new Host(this.world);
    this.#hosts.set(host.pid, host);
    return host;
  }

  #startHosts(): void {
    const { clock, random } = this.world;
    clock.after(random.between(0, this.#isHealed ? 200 : 30), () => this.#startHosts());
    const former = this.#holders.find(({ host }) => this.#hosts.get(host)?.hasLease === false);
    const wanted = this.#isHealed ? 0 : HOSTS;
    if (former === undefined && [...this.#hosts.values()].filter(({ hasLease }) => hasLease).length >= wanted) return;
    const host = this.#addHost();
    host.run(former, this.#isHealed ? 0 : random.pick(this.#spec.steps)).catch((error: unknown) => host.fail(error));
  }

  async #keepReading(): Promise<void> {
    const { world } = this;
    const { random, clock, histories, system } = world;
    const { at, life } = world.startNode(() => undefined);
    const map = new system.FollowedMap(at, TYPE, new AbortController().signal);
    const committed = new system.CommittedRows(system.registersAt(at), TYPE, map, this.#ask);
    while (!this.#isHealed) {
      const shard = random.chance(0.2) ? null : random.below(histories.length);
      const [floors, beganMs] = [histories.map((history) => history.committed), clock.nowMs];
      const source: RowSource = {
        get: (key) => committed.get(shard as number, key),
        page: (query) => committed.page(shard, query),
      };
      const values = await readAny(world, shard, source).catch((error: unknown) => {
        if (error instanceof system.StoreError) return [];
        throw error;
      });
      world.note(life, 'has read', `since ${beganMs}`);
      for (const [key, value] of values) {
        const [history, floor] = [histories[Number(key[0])] as ShardHistory, floors[Number(key[0])] as State];
        history.onRead({ key, value, floor, beganMs, endedMs: clock.nowMs });
      }
      await sleep(at.env, random.between(0, 3));
    }
    this.#readers -= 1;
  }

  readonly #ask: AskHost = async (pid, request) => {
    const { clock, random, counts } = this.world;
    const changes = await new Promise<Awaited<ReturnType<AskHost>>>((resolve) => {
      if (random.chance(0.5)) return resolve(null);
      clock.after(20, () => resolve(null));
      clock.after(random.unit(), () => this.#hosts.get(pid)?.answer(request, resolve));
    });
    counts[changes === null ? 'logReads' : 'ownerReads'] += 1;
    return changes;
  };
}

export async function runShards(
  system: System,
  spec: ShardSpec,
  seed: number,
  { print }: ScenarioOptions,
): Promise<ScenarioReport> {
  const world = new ShardWorld(system, seed, spec, print);
  const { keys, rates, counts, journal } = world;
  const parameters = `${keys.length} shards of ${keys[0]?.length} rows, errors ${rates.errors}, stalls ${rates.stalls}`;
  const violation = await new Run(world, spec).go().then(() => null, violationOf);
  return { violation, parameters, counts, events: journal.events, digest: journal.digest };
}
