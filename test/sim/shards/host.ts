/**
 * A host that takes a log, changes and moves shards at random, and leaves. When its lease has expired, others may take
 * its log. It then keeps writing, because the safety of writes must not depend on the lease. Only its reads no
 * longer count.
 */
import type { Pid } from '../../../runtime/index.ts';
import { sleep, type Scheduler } from '../../../runtime/internal.ts';
import type { StoreError } from '../../../kv/errors.ts';
import type { ChangesRequest } from '../../../kv/shards/committed-rows.ts';
import { listRows, type Changes } from '../../../kv/shards/pages.ts';
import type { FollowedMap, LogHolder } from '../../../kv/shards/shard-map.ts';
import type { ShardHost, ShardOwner } from '../../../kv/shards/shard-owner.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import { show, type Change, type ShardHistory, type State } from './history.ts';
import { readAny } from './reads.ts';
import { TYPE, type ShardWorld } from './world.ts';

/** Two values of this size do not fit into one entry. */
const PADDING = '_'.repeat(1500);

export class Host implements ShardHost {
  readonly type: string = TYPE;
  readonly at: Scheduler;
  readonly pid: Pid;
  readonly map: FollowedMap;
  readonly signal: AbortSignal;
  hasLease = true;
  readonly #world: ShardWorld;
  readonly #life: Incarnation;
  readonly #ended = new AbortController();
  /** The shards that it serves, with their latest states. */
  readonly #shards = new Map<number, { state: State }>();
  /** How often it has everything applied while it goes on committing, as the release of another shard does. */
  readonly #eagerness: number;
  #owner!: ShardOwner;

  constructor(world: ShardWorld) {
    const { life, at } = world.startNode(() => world.random.chance(0.5) && this.#loseLease());
    [this.#world, this.#life, this.at] = [world, life, at];
    this.pid = life.machine.name as unknown as Pid;
    this.#eagerness = world.random.pick([0, 0.5]);
    this.signal = this.#ended.signal;
    this.map = new world.system.FollowedMap(at, TYPE, this.signal);
  }

  fail(error: unknown): void {
    if (this.signal.aborted) return;
    if ((error as StoreError).code !== 'lock_lost') this.#world.fail(error);
    this.#end('is fenced');
  }

  /** Takes the log of `former`, or a free one. */
  async run(former: LogHolder | undefined, steps: number): Promise<void> {
    const { random, system, counts } = this.#world;
    const owner = await (former ? system.ShardOwner.takeOver(this, former) : system.ShardOwner.join(this));
    if (owner === null) return this.#end('was too late');
    this.#owner = owner;
    if (former) counts.takeovers += 1;
    await this.#acquire([]);
    for (let step = 0; step < steps; step++) await this.#step();
    if (this.#world.rates.stalls > 0 && random.chance(0.7)) {
      this.#loseLease();
      for (let step = 0; step < 30; step++) await this.#step();
    }
    await this.#leave();
  }

  /** Acquires and checks all shards, and returns whether it got them. */
  async audit(): Promise<boolean> {
    this.#owner = await this.#world.system.ShardOwner.join(this);
    await this.#acquire([...this.#world.histories.keys()]);
    const hasAll = this.#shards.size === this.#world.histories.length;
    await this.#leave();
    return hasAll;
  }

  answer(request: ChangesRequest, reply: (changes: Changes | null) => void): void {
    if (this.#shards.size === 0) return reply(null);
    this.#owner.serveChanges(request, (changes) => reply(this.hasLease ? changes : null));
  }

  async #step(): Promise<void> {
    const { random, histories } = this.#world;
    const shard = random.below(histories.length);
    if (!this.#shards.has(shard)) await this.#acquire([shard]);
    else if (random.chance(0.04)) await this.#release(shard);
    else if (random.chance(0.2)) this.#read(shard).catch((error: unknown) => this.fail(error));
    else this.#transact(shard);
    if (random.chance(this.#eagerness)) void this.#owner.rows.whenApplied();
    if (random.chance(0.03)) await this.#owner.rows.clear();
    if (this.#owner.rows.isBacklogged) await this.#owner.rows.whenDurable();
    await sleep(this.at.env, random.between(0, random.pick([0, 3, 10])));
  }

  #transact(shard: number): void {
    const world = this.#world;
    const { random } = world;
    const [{ rows }, history] = [this.#owner, world.histories[shard] as ShardHistory];
    const served = this.#shards.get(shard) as { state: State };
    const id = String(history.nextId);
    const keys = new Set(Array.from({ length: random.below(4) }, () => random.pick(world.keys[shard] as string[])));
    keys.delete(history.idKey);
    const changes = Array.from(keys, (key): Change => [key, random.pick([null, null, id, id + PADDING])]);
    changes.splice(random.below(changes.length + 1), 0, [history.idKey, id]);
    for (const [key, value] of changes) rows.set(key, value, !served.state.rows.has(key) && random.chance(0.7));
    const state = (served.state = history.extend(served.state, changes, world.clock.nowMs));
    world.note(this.#life, 'changes', show(changes));
    rows.after(rows.group, () => {
      world.counts.commits += 1;
      world.note(this.#life, 'has committed', id);
      history.onCommitted(state);
    });
    rows.endTransaction();
  }

  /** An owner reads its latest changes, whether or not they are durable. */
  async #read(shard: number): Promise<void> {
    const served = this.#shards.get(shard) as { state: State };
    const { rows } = served.state;
    const values = await readAny(this.#world, shard, this.#owner.rows);
    if (!this.hasLease || this.#shards.get(shard) !== served) return;
    for (const [key, value] of values)
      if (value !== (rows.get(key) ?? null))
        throw new Violation(`wrong rows: the owner read ${show([key, value])}, not ${show(rows.get(key) ?? null)}`);
  }

  async #acquire(shards: readonly number[]): Promise<void> {
    const [world, owner] = [this.#world, this.#owner];
    if (shards.length > 0) await owner.acquire(shards);
    for (const shard of owner.shards.filter((one) => !this.#shards.has(one))) {
      const range = { from: String(shard), to: String(shard + 1) };
      const rows = new Map(await listRows(owner.rows.page, { range, limit: 100 }));
      const history = world.histories[shard] as ShardHistory;
      world.counts.acquisitions += 1;
      world.note(this.#life, 'has acquired', `${shard}: ${show([...rows])}`);
      if (this.hasLease) history.onInherited(rows);
      this.#shards.set(shard, { state: history.stateOf(rows) });
    }
  }

  async #release(shard: number): Promise<void> {
    this.#shards.delete(shard);
    await this.#owner.release(new Map([[shard, 1]]));
  }

  async #leave(): Promise<void> {
    this.#shards.clear();
    await this.#owner.leave(new Map(this.#owner.shards.map((shard) => [shard, 1])), false);
    this.#end('has left');
  }

  /** The host then crashes, is paused, or does not notice. */
  #loseLease(): void {
    const { random, clock } = this.#world;
    if (!this.hasLease) return;
    this.hasLease = false;
    this.#world.note(this.#life, 'loses its lease');
    if (random.chance(0.2)) return this.#life.end();
    if (random.chance(0.6)) return;
    this.#life.freeze();
    clock.after(this.#world.drawStallMs(), () => this.#life.thaw());
  }

  #end(why: string): void {
    this.#world.note(this.#life, why);
    this.hasLease = false;
    this.#ended.abort();
    this.#life.end();
  }
}
