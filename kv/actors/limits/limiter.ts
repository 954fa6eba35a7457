/**
 * Grants the permits of one type to all its hosts, and lets the groups take turns. Its state is rows of one shard, and
 * a grant is durable before a client gets it (PROTOCOL.md, 11.23).
 */
import type { Pid } from '../../../runtime/index.ts';
import { FifoSet, termToText, textToTerm, type Scheduler, type Timer } from '../../../runtime/internal.ts';
import { rangeOfPrefix } from '../../order.ts';
import { bytesOfText } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import { scanRows } from '../../shards/pages.ts';
import type { Limit, Limits } from '../definition.ts';
import type { HostReport, LimitName } from '../host-report.ts';
import { LIMITER, tagOf } from '../storage/row-keys.ts';
import type { Amount, Grant, Holding, PermitRequest } from '../permit-request.ts';
import { DRIFT, RateWindow, type StoredWindow } from './window.ts';

export interface LimiterHost {
  readonly at: Scheduler;
  readonly rows: OwnedRows;
  /** False once the shard is being released. */
  isOpen(): boolean;
  /** Asks a client to send a request, because it has grants to collect. */
  offer(host: Pid, kind: PermitRequest['kind']): void;
}

/** What the type or a group has in use. */
interface Usage {
  readonly held: Amount;
  window: RateWindow;
  timer: Timer | null;
}

interface Group extends Usage {
  readonly name: string;
  /** Those that want permits, and whose clients may have a free slot. */
  readonly wanting: FifoSet<Share>;
  shares: number;
  isStored: boolean;
}

/** What one client has of one group. `held` includes `offered`, which the client has not collected yet. */
interface Share extends Readonly<Record<'held' | 'offered' | 'wanted', Amount>> {
  readonly client: Client;
  readonly group: Group;
}

interface Client extends Pick<PermitRequest, 'host' | 'kind'> {
  number: number;
  /** It is 0 until this limiter has got all of the client's groups. */
  slots: number;
  permits: number;
  readonly shares: Map<string, Share>;
  /** Those that hold something, those with grants to collect, and those that wait for a free slot. */
  readonly holding: Set<Share>;
  readonly offered: Set<Share>;
  readonly stalled: FifoSet<Share>;
}

type StoredClient = readonly [Pid, PermitRequest['kind'], number: number, held: readonly Grant[]];

const [TYPE_ROW, CLIENT_ROWS, GROUP_ROWS] = [`${LIMITER}t`, `${LIMITER}c`, `${LIMITER}g`];
/** While starts count against a rate, the clock is stored this often. A successor continues from there. */
const CLOCK_MS = 10_000;
const NO_LIMIT: Limit = { concurrency: undefined, rate: undefined };

export class Limiter {
  readonly #host: LimiterHost;
  readonly #type: Usage = { held: [0, 0], window: new RateWindow(), timer: null };
  readonly #groups = new Map<string, Group>();
  readonly #clients = new Map<string, Client>();
  /** The groups that want permits and may have room for one, in the order of their turns. */
  readonly #ready = new FifoSet<Group>();
  readonly #changedGroups = new Set<Group>();
  readonly #changedClients = new Set<Client>();
  /** Those of the latest request. */
  #limits: Limits = { type: NO_LIMIT, group: NO_LIMIT };
  #offsetMs = 0;
  #clock: Timer | null = null;

  private constructor(host: LimiterHost) {
    this.#host = host;
  }

  static async load(host: LimiterHost): Promise<Limiter> {
    const limiter = new Limiter(host);
    let clockMs = 0;
    for await (const [key, row] of scanRows(host.rows.page, rangeOfPrefix(LIMITER))) {
      if (key.startsWith(CLIENT_ROWS)) limiter.#loadClient(textToTerm(row) as StoredClient);
      else if (key.startsWith(GROUP_ROWS)) limiter.#loadGroup(...(textToTerm(row) as [string, StoredWindow]));
      else {
        const [storedMs, limits, window] = textToTerm(row) as [number, Limits, StoredWindow];
        [clockMs, limiter.#limits, limiter.#type.window] = [storedMs, limits, new RateWindow(window)];
      }
    }
    limiter.#offsetMs = clockMs - limiter.#nowMs;
    limiter.#expireAll();
    return limiter;
  }

  get hosts(): Pid[] {
    return Array.from(this.#clients.values(), ({ host }) => host);
  }

  /** The groups that want a permit, each with the limit that it has reached. */
  get throttled(): HostReport['throttled'] {
    const reached = (usage: Usage, rate: LimitName, concurrency: LimitName): LimitName | null =>
      this.#hasRoom(usage) ? null : this.#startsLeft(usage) > 0 ? concurrency : rate;
    const ofType = reached(this.#type, 'rate', 'globalConcurrency');
    const shares = [...this.#clients.values()].flatMap((client) => [...client.shares.values()]);
    return [...new Set(shares.filter(({ wanted }) => wanted[0] > 0).map(({ group }) => group))].flatMap((group) => {
      const limit = reached(group, 'groupRate', 'groupConcurrency') ?? ofType;
      return limit === null ? [] : [[group.name, limit] as const];
    });
  }

  /** The grants may be sent when all rows so far are durable. Null asks for a request that is whole. */
  serve({ host, kind, number, limits, slots, isWhole, holdings }: PermitRequest): Grant[] | null {
    const client = this.#clientOf(host, kind);
    if (number <= client.number || (client.slots === 0 && !isWhole)) return null;
    [client.number, client.slots] = [number, slots];
    if (JSON.stringify(limits) !== JSON.stringify(this.#limits)) {
      this.#limits = limits;
      this.#expireAll();
    }
    if (isWhole) this.#forgetAllBut(client, new Set(holdings.map(([group]) => group)));
    for (const holding of holdings) this.#update(client, holding);
    this.#changedClients.add(client);
    this.#allocate(client);
    const grants = Array.from(client.offered, ({ group, offered }): Grant => [group.name, [...offered]]);
    for (const { offered } of client.offered) offered.fill(0);
    client.offered.clear();
    return grants;
  }

  /** The host must have left. It may have used all the starts that it held. */
  drop(host: Pid): void {
    if (!this.#host.isOpen()) return;
    for (const [key, client] of this.#clients) {
      if (!client.host.equals(host)) continue;
      for (const { offered } of client.offered) offered.fill(0);
      this.#forgetAllBut(client, new Set());
      this.#clients.delete(key);
      this.#changedClients.delete(client);
      this.#host.rows.set(key, null);
      // Its starts have moved from its row into the window of the type, which must be in the same commit.
      this.#saveClock();
    }
    this.#allocate();
  }

  /** Makes up for the timers that a jump of the clock has left behind. */
  poll(): void {
    if (!this.#host.isOpen() || !this.#host.at.env.skippedMs?.()) return;
    this.#expireAll();
    this.#allocate();
  }

  get #nowMs(): number {
    const { env } = this.#host.at;
    return env.now() + (env.skippedMs?.() ?? 0) + this.#offsetMs;
  }

  #loadClient([host, kind, number, held]: StoredClient): void {
    const client = this.#clientOf(host, kind);
    client.number = number;
    for (const [group, amount] of held) this.#hold(this.#shareOf(client, group), ...amount);
  }

  #loadGroup(name: string, window: StoredWindow): void {
    Object.assign(this.#groupOf(name), { window: new RateWindow(window), isStored: true });
  }

  #forgetAllBut(client: Client, groups: ReadonlySet<string>): void {
    for (const group of client.shares.keys())
      if (!groups.has(group)) this.#update(client, [group, [0, 0], [0, 0], 0, 0]);
  }

  #update(client: Client, [name, [permits, starts], wanted, returned, ageMs]: Holding): void {
    const share = this.#shareOf(client, name);
    const { group, held, offered } = share;
    const gone = held[1] - offered[1] - starts;
    this.#hold(share, permits + offered[0] - held[0], -gone);
    for (const usage of [this.#type, group]) this.#count(usage, Math.max(0, gone - returned), ageMs);
    share.wanted[0] = Math.max(0, wanted[0] - offered[0]);
    share.wanted[1] = Math.max(0, wanted[1] - offered[1]);
    // A share must not overtake those that wait for a slot of the same client.
    const queue = client.stalled.size > 0 && !group.wanting.has(share) ? client.stalled : group.wanting;
    if (share.wanted[0] > 0) queue.add(share);
    else queue.delete(share);
    if (share.wanted[0] === 0 && !client.holding.has(share) && client.shares.delete(name)) group.shares -= 1;
    this.#onChanged(group);
  }

  #hold(share: Share, permits: number, starts: number): void {
    const { client, group } = share;
    for (const { held } of [share, group, this.#type]) [held[0], held[1]] = [held[0] + permits, held[1] + starts];
    client.permits += permits;
    if (share.held[0] + share.held[1] > 0) client.holding.add(share);
    else client.holding.delete(share);
  }

  #count(usage: Usage, starts: number, ageMs: number): void {
    const { count } = usage.window;
    usage.window.add(starts, this.#nowMs - ageMs / DRIFT, this.#limitOf(usage).rate);
    if (usage.window.count === count) return;
    if (usage !== this.#type) this.#changedGroups.add(usage as Group);
    if (usage.timer === null) this.#expire(usage);
  }

  #expireAll(): void {
    for (const usage of [this.#type, ...this.#groups.values()]) this.#expire(usage);
  }

  #expire(usage: Usage): void {
    const [{ timers }, nowMs] = [this.#host.at, this.#nowMs];
    const dueMs = usage.window.expire(nowMs, this.#limitOf(usage).rate);
    if (usage.timer !== null) timers.drop(usage.timer);
    const onDue = (): void => void (this.#host.isOpen() && (this.#expire(usage), this.#allocate()));
    usage.timer = dueMs === Infinity ? null : timers.add(dueMs - nowMs, onDue);
    if (usage !== this.#type) this.#onChanged(usage as Group);
  }

  #onChanged(group: Group): void {
    if (group.wanting.size > 0) this.#ready.add(group);
    if (group.window.count > 0) return;
    if (group.isStored) this.#changedGroups.add(group);
    if (group.shares === 0 && this.#groups.delete(group.name)) this.#ready.delete(group);
  }

  #limitOf(usage: Usage): Limit {
    return usage === this.#type ? this.#limits.type : this.#limits.group;
  }

  #startsLeft(usage: Usage): number {
    return (this.#limitOf(usage).rate?.limit ?? Infinity) - usage.held[1] - usage.window.count;
  }

  #hasRoom(usage: Usage): boolean {
    return usage.held[0] < (this.#limitOf(usage).concurrency ?? Infinity) && this.#startsLeft(usage) > 0;
  }

  /** Each turn is one permit with one start. The starts that are left afterward let actors work off their inboxes. */
  #allocate(asking?: Client): void {
    const granted = new Set<Share>();
    while (this.#hasRoom(this.#type) && this.#resumeStalled())
      for (let group; this.#hasRoom(this.#type) && (group = this.#ready.first) !== undefined;) {
        this.#ready.delete(group);
        const share = this.#nextShare(group);
        if (share === undefined) continue;
        this.#grant(share, 1, 1);
        granted.add(share);
        if (share.wanted[0] > 0) group.wanting.add(share);
        if (group.wanting.size > 0) this.#ready.add(group);
      }
    for (const share of granted) {
      const spare = Math.min(
        share.wanted[1] - share.wanted[0],
        this.#startsLeft(this.#type),
        this.#startsLeft(share.group),
      );
      if (spare > 0) this.#grant(share, 0, spare);
    }
    for (const client of this.#changedClients)
      if (client !== asking && client.offered.size > 0) this.#host.offer(client.host, client.kind);
    this.#save();
  }

  /** Takes the share that gets the group's turn, unless the group is at its limit. */
  #nextShare(group: Group): Share | undefined {
    for (let share; this.#hasRoom(group) && (share = group.wanting.first) !== undefined;) {
      const { permits, slots, stalled } = share.client;
      group.wanting.delete(share);
      if (permits < slots) return share;
      stalled.add(share);
    }
    return undefined;
  }

  /** Gives each free slot to a share that has waited for one. Returns whether any group is ready. */
  #resumeStalled(): boolean {
    for (const { stalled, slots, permits } of this.#clients.values())
      for (let free = slots - permits, share; free > 0 && (share = stalled.first) !== undefined; free--) {
        stalled.delete(share);
        share.group.wanting.add(share);
        this.#ready.add(share.group);
      }
    return this.#ready.size > 0;
  }

  #grant(share: Share, permits: number, starts: number): void {
    const { client, offered, wanted } = share;
    this.#hold(share, permits, starts);
    [offered[0], offered[1]] = [offered[0] + permits, offered[1] + starts];
    [wanted[0], wanted[1]] = [wanted[0] - permits, wanted[1] - starts];
    client.offered.add(share);
    this.#changedClients.add(client);
  }

  #save(): void {
    const { rows } = this.#host;
    if (this.#changedGroups.size + this.#changedClients.size > 0) this.#saveClock();
    for (const group of this.#changedGroups) {
      const { name, window, isStored } = group;
      group.isStored = window.count > 0;
      rows.set(GROUP_ROWS + tagOf(name), group.isStored ? termToText([name, window.entries]) : null, !isStored);
    }
    for (const { host, kind, number, holding } of this.#changedClients) {
      const held = Array.from(holding, (share): Grant => [share.group.name, share.held]);
      rows.set(rowOfClient(host, kind), termToText([host, kind, number, held] satisfies StoredClient));
    }
    this.#changedGroups.clear();
    this.#changedClients.clear();
  }

  #saveClock(): void {
    const host = this.#host;
    host.rows.set(TYPE_ROW, termToText([this.#nowMs, this.#limits, this.#type.window.entries]));
    const isCounting = (): boolean => [this.#type, ...this.#groups.values()].some(({ window }) => window.count > 0);
    const again = (): void => void (host.isOpen() && isCounting() && this.#saveClock());
    if (this.#clock?.fire == null) this.#clock = host.at.timers.add(CLOCK_MS, again);
  }

  #clientOf(host: Pid, kind: Client['kind']): Client {
    const key = rowOfClient(host, kind);
    // prettier-ignore
    const client = this.#clients.get(key) ?? {
      host, kind, number: 0, slots: 0, permits: 0,
      shares: new Map(), holding: new Set(), offered: new Set(), stalled: new FifoSet(),
    };
    this.#clients.set(key, client);
    return client;
  }

  #groupOf(name: string): Group {
    // prettier-ignore
    const group = this.#groups.get(name) ?? {
      name, held: [0, 0], window: new RateWindow(), timer: null, wanting: new FifoSet(), shares: 0, isStored: false,
    };
    this.#groups.set(name, group);
    return group;
  }

  #shareOf(client: Client, name: string): Share {
    const known = client.shares.get(name);
    if (known !== undefined) return known;
    const share: Share = { client, group: this.#groupOf(name), held: [0, 0], offered: [0, 0], wanted: [0, 0] };
    share.group.shares += 1;
    client.shares.set(name, share);
    return share;
  }
}

function rowOfClient(host: Pid, kind: Client['kind']): string {
  return CLIENT_ROWS + kind + bytesOfText(host.key);
}
