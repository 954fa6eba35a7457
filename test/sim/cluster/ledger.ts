/**
 * A steady stream of writes and deletes to many keys, which shows whether a state transfer or a recovery loses any.
 * Clients rarely notice one missing copy, so the tables themselves are checked against the invariant of PROTOCOL.md,
 * 7.1. The keys have their own bucket, which some nodes do not run until the faults have ended.
 */
import { decodeValue, encodeKey } from '../../../kv/key.ts';
import { isComplete, transferQuorum } from '../../../kv/paxos/transfer.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import type { HardStates } from './hard-states.ts';
import type { Site, World } from './world.ts';

const bucket = 'Ledger';
const WRITE_MS = 3000;
const IDLE_CHANCE = 0.3;

/** The version of a key. It only grows, and a deleted key is never used again. */
type Version = number;
const NEVER_WRITTEN = 0;
const DELETED = Infinity;

interface Item {
  readonly key: string;
  /** A key that is put once takes the fast path. */
  readonly isWriteOnce: boolean;
  acknowledged: Version;
  /** It differs from `acknowledged` while a write is in flight, and permanently after a write has failed. */
  attempted: Version;
}

export class Ledger {
  readonly counts = { ledgerWrites: 0, ledgerDeletes: 0 };
  readonly #world: World;
  readonly #hardStates: HardStates;
  readonly #open: Set<{ readonly life: Incarnation }> = new Set();
  readonly #runsBucket: Map<Incarnation, boolean> = new Map();
  #items: Item[] = [];
  #created = 0;
  #isHealed = false;
  /** The hard states and tables as of the last check. */
  #checked: readonly unknown[] = [];

  constructor(world: World, hardStates: HardStates) {
    this.#world = world;
    this.#hardStates = hardStates;
  }

  get openCount(): number {
    return [...this.#open].filter(({ life }) => !life.isOver).length;
  }

  begin(): void {
    const { clockwork, random, parameters } = this.#world;
    for (let i = 0; i < parameters.ledgerWrites; i++)
      clockwork.after(random.between(0, parameters.busyMs), () => this.#writeAny());
  }

  heal(): void {
    this.#isHealed = true;
  }

  /** After a reset, the earlier keys have no guarantees. */
  onDataLost(): void {
    this.#items = [];
  }

  /** Runs after every event. */
  check(): void {
    const { sites, parameters } = this.#world;
    if (parameters.ledgerWrites === 0) return;
    for (const site of sites) this.#startBucket(site);
    const current = sites.flatMap((site) => [this.#hardStates.of(site), this.#world.storageOf(site)]);
    if (current.some((part, i) => part !== this.#checked[i])) this.#checkCopies();
    this.#checked = current;
  }

  readEverything(): void {
    const { random, sites, system } = this.#world;
    for (const item of this.#items) {
      this.#run(random.pick(sites), async () => {
        const read = await system.PaxosKV.get<Version>(item.key, { bucket, noQuorum: 'retry', timeoutMs: 50_000 });
        if (!read.ok && read.error !== 'not_found') throw new Error(`${item.key} cannot be read: ${read.error}`);
        const version = read.ok ? read.value : null;
        if (isOutdated(item, version)) throw new Error(`a read of ${describe(item)} returns ${version}`);
      });
    }
  }

  #checkCopies(): void {
    const world = this.#world;
    const config = this.#hardStates.newest;
    if (config === null) return;
    const complete = world.sites.filter((site) => {
      const hard = this.#hardStates.of(site);
      if (hard === null || this.#hardStates.outdated.has(hard.id)) return false;
      return isComplete(config, hard) && world.storageOf(site) !== null;
    });
    for (const item of this.#items) {
      const lacking = complete.filter((site) => isOutdated(item, this.#versionOn(site, item)));
      if (lacking.length < transferQuorum(config)) continue;
      const names = lacking.map(({ name }) => name).join(', ');
      throw new Violation(`${names} are complete in epoch ${config.epoch}, and lack ${describe(item)}`);
    }
  }

  #versionOn(site: Site, { key }: Item): Version | null {
    const encoded = encodeKey(key);
    const cell = encoded.ok ? this.#world.tableOf(site, bucket)?.keys.peek(encoded.value)?.cell : null;
    return cell?.live === true ? (decodeValue(cell.value) as Version) : null;
  }

  #startBucket({ life, quorate, isStopping, lives, place }: Site): void {
    if (life === null || quorate === null || life.isFrozen || isStopping) return;
    const runs = this.#runsBucket.get(life);
    if (runs === true || (runs === false && !this.#isHealed)) return;
    const isInitial = lives === 1 && place < this.#world.parameters.clusterSize;
    const starts = this.#isHealed || isInitial || !this.#world.random.chance(IDLE_CHANCE);
    this.#runsBucket.set(life, starts);
    if (!starts) return;
    quorate.node.spawn(async (self) => {
      await this.#world.system.Bucket.startLink({ bucket, ephemeral: false, env: life.env }, { self });
      await self.receive();
    });
  }

  #writeAny(): void {
    const { random, sites } = this.#world;
    const site = random.pick(sites);
    if (site.life === null || site.life.isFrozen || this.#runsBucket.get(site.life) !== true) return;
    const writable = this.#items.filter(
      ({ isWriteOnce, acknowledged, attempted }) => !isWriteOnce && acknowledged === attempted && attempted !== DELETED,
    );
    const item = writable.length > 0 && random.chance(0.5) ? random.pick(writable) : this.#createItem();
    item.attempted = item.attempted !== NEVER_WRITTEN && random.chance(0.5) ? DELETED : item.attempted + 1;
    this.#run(site, async () => {
      const isDone = await this.#write(item).catch(() => false);
      this.#world.note(site.place, `ledger ${item.key}`, `${item.attempted} ${isDone ? 'written' : 'failed'}`);
      if (!isDone) return;
      item.acknowledged = item.attempted;
      this.counts[item.attempted === DELETED ? 'ledgerDeletes' : 'ledgerWrites'] += 1;
    });
  }

  #createItem(): Item {
    const isWriteOnce = this.#world.random.chance(0.3);
    const item = { key: `item${++this.#created}`, isWriteOnce, acknowledged: NEVER_WRITTEN, attempted: NEVER_WRITTEN };
    this.#items.push(item);
    return item;
  }

  async #write({ key, isWriteOnce, attempted }: Item): Promise<boolean> {
    const { kv, PaxosKV } = this.#world.system;
    const options = { bucket, timeoutMs: WRITE_MS };
    if (isWriteOnce) return (await PaxosKV.put(key, attempted, options)).ok;
    await (attempted === DELETED ? kv.delete(key, options) : kv.set(key, attempted, options));
    return true;
  }

  #run({ life, quorate }: Site, call: () => Promise<void>): void {
    if (life === null || quorate === null) return;
    const open = { life };
    this.#open.add(open);
    const onError = (error: unknown): void => void (life.isOver || this.#world.fail(new Violation(String(error))));
    quorate.node.spawn(() =>
      call()
        .catch(onError)
        .finally(() => this.#open.delete(open)),
    );
  }
}

function describe({ key, acknowledged }: Item): string {
  return `${key} (${acknowledged === DELETED ? 'deleted' : `version ${acknowledged}`})`;
}

function isOutdated({ acknowledged, attempted }: Item, version: Version | null): boolean {
  if (version !== null) return version < acknowledged;
  return acknowledged !== NEVER_WRITTEN && attempted !== DELETED;
}
