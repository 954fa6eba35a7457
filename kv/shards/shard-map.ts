/** The register that says which host has which log, and which log has which shard (PROTOCOL.md, 11.1). */
import type { Pid } from '../../runtime/index.ts';
import { onAbort, type Scheduler } from '../../runtime/internal.ts';
import { Follower } from '../backends/follower.ts';
import { bytesOf, KEEP, registerKey, termIn, type RegisterKey, type RegisterState } from '../backends/registers.ts';
import { ACTOR_SHARDS } from '../coordination/placement/choice.ts';
import { registersAt } from '../coordination/registers.ts';

export const MAPS = '$shards';
export const FREE = -1;

export interface LogHolder {
  readonly host: Pid;
  /** Identifies one taking of the log. */
  readonly claim: string;
  /** The host is stopping, and wants no shards. */
  readonly isLeaving: boolean;
}

export interface ShardMap {
  /** The number of changes so far. */
  readonly epoch: number;
  /** By the number of the log. Null if the log is free. */
  readonly logs: readonly (LogHolder | null)[];
  /** By shard, the number of its log, or `FREE`. */
  readonly owners: readonly number[];
  /** By shard, the version of its data when it was last released. An owner should know that version. */
  readonly versions: readonly number[];
  /** The shards whose last release was a recovery. */
  readonly crashed: readonly number[];
  /** The stamps of the batches that former owners may still be writing. */
  readonly voided: readonly string[];
  /** The owners start no stored work. Any thread may change this. */
  readonly isPaused?: boolean;
}

export const ALL_SHARDS: readonly number[] = Array.from({ length: ACTOR_SHARDS }, (_, shard) => shard);

const UNUSED: ShardMap = {
  epoch: 0,
  logs: [],
  owners: ALL_SHARDS.map(() => FREE),
  versions: ALL_SHARDS.map(() => 1),
  crashed: [],
  voided: [],
};
const POLL_MS = 5000;

export function mapKey(type: string): RegisterKey {
  return registerKey(type, MAPS, type, 0);
}

export function mapIn(state: Pick<RegisterState, 'bytes'>): ShardMap {
  return (termIn(state) as ShardMap | null) ?? UNUSED;
}

export function shardsOf({ owners }: ShardMap, log: number): number[] {
  return ALL_SHARDS.filter((shard) => owners[shard] === log);
}

export function ownerOf({ logs, owners }: ShardMap, shard: number): Pid | null {
  return logs[owners[shard] as number]?.host ?? null;
}

/** The map of one type, as one thread knows it. `read` and `change` reject with a `StoreError`. */
export class FollowedMap {
  current: ShardMap = UNUSED;
  /** These functions are called after the map has changed. */
  readonly listeners: Set<() => void> = new Set();
  readonly #at: Scheduler;
  readonly #key: RegisterKey;
  readonly #follower: Follower;
  #version = 0;

  constructor(at: Scheduler, type: string, signal: AbortSignal) {
    this.#at = at;
    this.#key = mapKey(type);
    this.#follower = new Follower(registersAt(at), at.env, this.#key, {
      pollMs: () => POLL_MS,
      onState: (state) => this.#update(state),
    });
    this.#follower.follow();
    onAbort(signal, () => this.#follower.stop());
  }

  /** Reads the map in the background. */
  refresh(): void {
    this.#follower.refresh();
  }

  /** A linearizable read. */
  async read(): Promise<ShardMap> {
    const state = await registersAt(this.#at).read(this.#key);
    if (state.version > this.#version) this.#update(state);
    return state.version === this.#version ? this.current : mapIn(state);
  }

  /** `change` must be pure, and returns null to leave the map as it is. Resolves to the map directly afterward. */
  async change(change: (map: ShardMap) => Partial<ShardMap> | null): Promise<ShardMap> {
    const { current } = await this.#follower.change((state) => {
      const map = mapIn(state);
      const fields = change(map);
      return fields === null ? KEEP : bytesOf({ ...map, ...fields, epoch: map.epoch + 1 });
    });
    return mapIn(current);
  }

  #update(state: RegisterState): void {
    // The register is never deleted, so it is missing only in a store that has lost its data.
    if (state.version <= this.#version && (state.bytes !== null || this.current === UNUSED)) return;
    [this.current, this.#version] = [mapIn(state), state.version];
    for (const listener of this.listeners) listener();
  }
}
