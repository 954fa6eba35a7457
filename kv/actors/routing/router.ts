/** The process through which one thread finds and reaches the hosts of one type. */
import { isDown, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { assignShards, chooseByHash } from '../../coordination/placement/choice.ts';
import { Members, type Member } from '../../coordination/placement/members.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { markInternal } from '../../servers/processes.ts';
import { FollowedMap, ownerOf } from '../../shards/shard-map.ts';
import { Link, type Answer } from './link.ts';

const isAnyDown = isDown();
const nameOf = ({ pid }: Member): string => pid.key;

const routersAt: WeakMap<Scheduler, Map<string, Router>> = new WeakMap();

export function routerAt(at: Scheduler, type: string): Router {
  const routers = routersAt.get(at) ?? new Map<string, Router>();
  const router = routers.get(type) ?? new Router(at, type);
  routersAt.set(at, routers.set(type, router));
  return router;
}

export class Router {
  readonly type: string;
  readonly members: Members;
  readonly map: FollowedMap;
  readonly link: Link;
  /** Aborts when the node stops. */
  readonly signal: AbortSignal;
  /** These functions are called when a shard may have another host. */
  readonly listeners: Set<() => void> = new Set();
  readonly #known: Promise<unknown>;
  /** The members that want shards, and the share of each. They are computed when they are needed. */
  #shares: { readonly wanting: readonly Member[]; readonly assigned: readonly Member[] } | null = null;

  constructor(at: Scheduler, type: string) {
    const self = at.find(at.spawn((own) => this.#run(own))) as Self;
    markInternal(self);
    innerOf(self).duty = 'service';
    this.type = type;
    this.signal = self.signal;
    this.link = new Link(at, self.pid);
    this.members = new Members(self, type);
    this.map = new FollowedMap(at, type, self.signal);
    this.members.listeners.add(this.#onChanged);
    this.map.listeners.add(this.#onChanged);
    this.#known = Promise.all([this.members.read(), this.map.read()]).catch(ignoreStoreError);
    onAbort(self.signal, () => this.link.abandon(() => true));
  }

  /** Resolves when the members and the map have been read once, or that has failed. */
  whenKnown(): Promise<unknown> {
    return this.#known;
  }

  /** Reads the members and the map in the background, after a sign that they are out of date. */
  refresh(): void {
    this.members.refresh();
    this.map.refresh();
  }

  /**
   * The connected host that owns a shard, or that should acquire it if it is free. With `mayStop`, that is a stopping
   * host if there is no other.
   */
  hostFor(shard: number, mayStop = false): Pid | null {
    const { members } = this;
    const { current } = this.map;
    const owner = ownerOf(current, shard);
    if (owner !== null && members.isConnected(owner)) return owner;
    if (owner !== null) members.refresh();
    // The request makes the next host notice that the owner has left.
    if (owner !== null && members.has(owner)) return null;
    const version = current.versions[shard] as number;
    const placed = this.place(shard, version);
    if (placed?.status === 'up') return placed.pid;
    const connected = members.all.filter((member) => member.version > 0 && members.isConnected(member.pid));
    const up = connected.filter(({ status }) => status === 'up');
    return choose(shard, version, up.length === 0 && mayStop ? connected : up)?.pid ?? null;
  }

  /**
   * The member that should own a shard whose data has this version. It need not be connected, so that hosts agree on
   * the result however they are connected.
   */
  place(shard: number, version: number): Member | undefined {
    if (this.#shares === null) {
      const leaving = this.map.current.logs.flatMap((holder) => (holder?.isLeaving === true ? holder.host.key : []));
      // A host that has exited may be listed until the next poll. The stored work of its shards must not wait.
      const wanting = this.members.all.filter(
        ({ pid, version: known, status }) => known > 0 && status !== 'exited' && !leaving.includes(pid.key),
      );
      this.#shares = { wanting, assigned: assignShards(wanting, nameOf) };
    }
    const { wanting, assigned } = this.#shares;
    const member = assigned[shard];
    const isBest =
      member === undefined || member.version >= version || wanting.every((one) => one.version <= member.version);
    return isBest ? member : choose(shard, version, wanting);
  }

  async #run(self: Self): Promise<void> {
    for (;;) {
      const message = await self.receive();
      if (isAnyDown(message)) {
        this.members.onDown(message);
        this.#onChanged();
      } else if (Array.isArray(message)) this.link.onAnswers(message as Answer[]);
    }
  }

  readonly #onChanged = (): void => {
    this.#shares = null;
    this.link.abandon((host) => !this.members.isConnected(host));
    for (const listener of this.listeners) listener();
  };
}

/** Chooses among the members that know a version, or else among those that know the highest one. */
function choose(shard: number, version: number, members: readonly Member[]): Member | undefined {
  const known = Math.min(version, Math.max(...members.map((member) => member.version)));
  return chooseByHash(
    String(shard),
    members.filter((member) => member.version >= known),
    nameOf,
  );
}
