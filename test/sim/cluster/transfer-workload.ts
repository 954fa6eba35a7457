/** Hosts bank accounts on every node, moves money among them by messages, and checks the books (test/transfers). */
import type { SqlQuery } from '../../../kv/actors/transactions/open-transaction.ts';
import type { Actors, Quorate } from '../../../kv/index.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { ACCOUNT_TYPE, hostAccounts, type Account } from '../../transfers/account.ts';
import { checkBooks } from '../../transfers/books.ts';
import { findLeftovers, type Leftovers } from '../../transfers/leftovers.ts';
import { Teller, type Note } from '../../transfers/teller.ts';
import { Violation } from '../invariants.ts';
import { sleepOn } from './lock-callers.ts';
import type { Await } from './lock-workload.ts';
import { injectMailFaults } from './mail-faults.ts';
import type { Plan } from './plan.ts';
import type { PlannedOrder, TransferParameters } from './transfer-plan.ts';
import type { Site, World } from './world.ts';

interface Instance {
  readonly life: Incarnation;
  readonly quorate: Quorate;
  readonly accounts: Actors<Account>;
  readonly teller: Teller;
  readonly ending: AbortController;
}

const INSERT = 'a simulated INSERT';
const AUDIT_MS = 1000;
/** Longer than the retention of events, idempotency keys and the results of calls. */
const EXPIRY_MS = (7 * 24 + 1) * 3_600_000;

/** Returns a SQL function whose transaction commits a little after its INSERT, in any mode. */
function simulateTransactions(world: World, life: Incarnation, { node }: Quorate): SqlQuery {
  const registers = world.system.registersAt(node.scheduler);
  registers.insertStatement = () => INSERT;
  return async (sql, values) => {
    if (!sql.includes(INSERT)) return 1;
    const [, key = '', bytes = ''] = values.map((value) => Buffer.from(value, 'base64').toString('latin1'));
    await sleepOn(life, world.random.between(0, 30));
    await registers.swap(key, 0, bytes);
    return 1;
  };
}

export class TransferWorkload {
  readonly counts = { appliedOrders: 0, refusedOrders: 0, unknownOrders: 0, seenEvents: 0, unparkedMessages: 0 };
  readonly #world: World;
  readonly #parameters: TransferParameters;
  readonly #notes: Note[] = [];
  /** The value is null until the node has registered the type. */
  readonly #instances = new Map<Incarnation, Instance | null>();
  readonly #open = new Map<PlannedOrder, Incarnation>();
  #planned = 0;

  constructor(world: World, parameters: TransferParameters) {
    this.#world = world;
    this.#parameters = parameters;
  }

  get openCount(): number {
    return this.#planned + this.#open.size;
  }

  describeOpen(): string {
    return Array.from(this.#open, ([{ id, order }, life]) => `${order.action} ${id} on ${life.machine.name}`).join(
      ', ',
    );
  }

  begin({ orders }: Plan): void {
    this.#planned += orders.length;
    for (const planned of orders) this.#world.clockwork.after(planned.atMs, () => this.#start(planned));
  }

  /** Runs after every event. */
  check(): void {
    for (const { life, quorate, isStopping, lives } of this.#world.sites) {
      if (life === null || quorate === null || life.isFrozen || isStopping || this.#instances.has(life)) continue;
      this.#instances.set(life, null);
      quorate.node.spawn(() => this.#host(life, quorate, `${life.machine.name}#${lives}`));
    }
  }

  onLifeOver(life: Incarnation): void {
    for (const [planned, owner] of this.#open) if (owner === life) this.#open.delete(planned);
  }

  /** The books must balance without garbage. After the accounts are destroyed, nothing may outlast its retention. */
  async finish(until: Await): Promise<void> {
    const world = this.#world;
    const { keys } = this.#parameters;
    const bank = { ...this.#parameters, hosts: world.sites.map(({ name }) => name) };
    await this.#audit(until, async (instance) => {
      const { garbage } = await this.#findLeftovers(instance);
      const statements = await Promise.all(keys.map((key) => instance.accounts.get(key).statement()));
      return [...checkBooks(bank, this.#notes, statements), ...garbage];
    });
    for (const instance of this.#instances.values())
      if (instance?.life.isOver === false) instance.life.do('', () => instance.ending.abort());
    let isFirst = true;
    await this.#audit(until, async (instance) => {
      const { accounts } = instance;
      // A send whose outcome is unknown can take effect at any time, and then brings its account back.
      if (isFirst || (await accounts.keys()).length > 0) {
        await Promise.all(keys.map((key) => accounts.get(key).remove()));
        for (const site of world.sites) site.skewMs += EXPIRY_MS;
      }
      isFirst = false;
      return (await this.#findLeftovers(instance)).all;
    });
  }

  /** Repeats `inspect` on the first node until it finds nothing. */
  async #audit(until: Await, inspect: (instance: Instance) => Promise<readonly string[]>): Promise<void> {
    const world = this.#world;
    const instanceOf = (): Instance | null => this.#instanceAt(world.sites[0] as Site);
    await until(() => (instanceOf() === null ? ['the first node hosts no accounts'] : []));
    const instance = instanceOf() as Instance;
    let found = ['the audit has no answer'];
    const repeat = async (): Promise<void> => {
      while ((found = [...(await inspect(instance))]).length > 0) await sleepOn(instance.life, AUDIT_MS);
    };
    instance.life.do('', () => instance.quorate.node.spawn(() => repeat().catch((error: Error) => world.fail(error))));
    await until(() => found);
  }

  #findLeftovers({ quorate }: Instance): Promise<Leftovers> {
    const [{ system }, at] = [this.#world, quorate.node.scheduler];
    return findLeftovers(system.registersAt(at), system.channelAt(at, ACCOUNT_TYPE).committed);
  }

  #instanceAt({ life }: Site): Instance | null {
    return (life && this.#instances.get(life)) ?? null;
  }

  async #host(life: Incarnation, quorate: Quorate, name: string): Promise<void> {
    const world = this.#world;
    const { keys, idleMs, concurrency, afterParking, mailFaults } = this.#parameters;
    if (mailFaults !== null) injectMailFaults(world, life, quorate, ACCOUNT_TYPE, mailFaults);
    const shared = { random: () => world.random.unit(), sleep: (ms: number) => sleepOn(life, ms) };
    const accounts = hostAccounts(
      { ...shared, library: world.system, fillerBytes: 0 },
      { idleMs, concurrency, afterParking },
    );
    const teller = new Teller({
      ...shared,
      name,
      host: life.machine.name,
      accounts,
      transaction: simulateTransactions(world, life, quorate),
      note: (note) => this.#note(life, note),
    });
    const ending = new AbortController();
    this.#instances.set(life, { life, quorate, accounts, teller, ending });
    await Promise.all([
      teller.unpark(ending.signal),
      ...keys.map((key) => teller.subscribe(key, this.#notes, ending.signal)),
    ]);
  }

  #start(planned: PlannedOrder): void {
    this.#planned -= 1;
    const site = this.#world.sites[planned.place] as Site;
    const instance = this.#instanceAt(site);
    if (instance === null || site.isStopping) return;
    const { life, quorate, teller } = instance;
    const perform = (): Promise<unknown> => teller.perform(planned.order).then(() => this.#open.delete(planned));
    this.#open.set(planned, life);
    // A paused node starts the order as soon as it resumes, when it may not know yet that its lease has expired.
    life.do('', () => site.isStopping || quorate.node.spawn(perform));
  }

  #note(life: Incarnation, note: Note): void {
    if (life.isOver) return;
    const { counts } = this;
    this.#notes.push(note);
    this.#world.note(
      life.machine.place,
      note.kind,
      JSON.stringify({ ...note, statement: undefined, detail: undefined }),
    );
    if (note.kind === 'error') this.#world.fail(new Violation(`an unexpected error: ${note.detail}`));
    if (note.kind === 'event') counts.seenEvents += 1;
    if (note.kind === 'unparked') counts.unparkedMessages += 1;
    if (note.kind !== 'ended') return;
    counts[
      note.outcome === 'applied' ? 'appliedOrders' : note.outcome === 'unknown' ? 'unknownOrders' : 'refusedOrders'
    ] += 1;
  }
}
