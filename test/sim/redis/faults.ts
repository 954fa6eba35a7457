/**
 * Injects faults into the Redis servers, the network and the instances. Most faults wait until some script has run,
 * because random times would rarely hit the moment between two steps.
 */
import type { ScriptName } from '../../../kv/backends/redis/scripts.ts';
import { quorumSize } from '../../../kv/paxos/quorum.ts';
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { Invariants } from './invariants.ts';
import type { Files } from './server.ts';
import { INDEX, type Instance, type RedisWorld, type ScriptListener } from './world.ts';

export type FaultKind =
  /** One server or all of them restart with their files. */
  | ('restart' | 'blackout')
  /** A server is unresponsive, is partitioned from all instances, or refuses writes. */
  | ('pause' | 'partition' | 'refuse')
  /** A server is emptied while it runs, or restarts with no files, older files or those of another server. */
  | ('flush' | 'flushAll' | 'lose' | 'backup' | 'clone')
  /** The index of a server is deleted, so that it has to be built as after an upgrade. */
  | 'unindex'
  /** An operator adds or removes a server, or starts an instance with one URL of another store. */
  | ('add' | 'remove' | 'wrongUrl')
  /** The connections of an instance break or are slow, or the instance crashes or is paused. */
  | ('break' | 'delay' | 'delayAll' | 'crash' | 'freeze');

export interface Fault {
  readonly kind: FaultKind;
  readonly atMs: number;
  /** From `atMs` on, the fault waits until this script has run so many times. */
  readonly after: { readonly script: ScriptName; readonly count: number } | null;
  readonly forMs: number;
  /** Between 0 and 1. It chooses the server. */
  readonly roll: number;
}

const RESTARTS: readonly FaultKind[] = ['restart', 'blackout'];
const LOSSES: readonly FaultKind[] = ['flush', 'flushAll', 'lose', 'backup', 'clone'];
const RESIZES: readonly FaultKind[] = ['add', 'remove'];
const WAIT_MS = 2500;
const SCRIPTS = ['status', 'vote', 'adopt', 'adopt', 'trust', 'scan', 'fetch', 'merge', 'complete', 'clear'] as const;
const INDEX_SCRIPTS = ['status', 'vote', 'scan', 'index', 'index', 'range'] as const;

/** Faults come in bursts. The first one causes a change of membership, and the others interfere with it. */
export function drawFaults(random: Random, kinds: readonly FaultKind[], busyMs: number): Fault[] {
  const causes = kinds.filter((kind) => [...RESTARTS, ...LOSSES, ...RESIZES, 'unindex'].includes(kind));
  const scripts: readonly ScriptName[] = kinds.includes('unindex') ? INDEX_SCRIPTS : SCRIPTS;
  return Array.from({ length: 1 + random.below(4) }).flatMap(() => {
    const atMs = random.chance(0.15) ? 0 : random.between(0, busyMs - WAIT_MS);
    const longestMs = random.pick([20, 200, 2000, 12_000]);
    return Array.from({ length: 1 + random.below(8) }, (_, i) => ({
      kind: random.pick(i === 0 ? causes : kinds),
      atMs,
      after: i === 0 ? null : { script: random.pick(scripts), count: 1 + random.below(random.pick([3, 3, 15])) },
      forMs: random.between(0, random.pick([20, longestMs])),
      roll: random.unit(),
    }));
  });
}

export class Faults {
  readonly counts = { restarts: 0, losses: 0, added: 0, removed: 0 };
  /** Once this is set, no further fault begins. The faults in progress end by themselves. */
  isHealed = false;
  readonly #world: RedisWorld;
  readonly #invariants: Invariants;
  readonly #isReckless: boolean;
  readonly #backups: Map<string, Files[]> = new Map();
  /** The servers with stale files. No other server restarts meanwhile, because a backup may be too recent to tell. */
  readonly #stale: Set<string> = new Set();
  /** Until this time a request to add or remove a server may be in progress. */
  #resizingUntilMs = 0;

  /** With `isReckless`, servers lose their data even if the others cannot make up for it. */
  constructor(world: RedisWorld, invariants: Invariants, isReckless: boolean) {
    this.#world = world;
    this.#invariants = invariants;
    this.#isReckless = isReckless;
    world.listeners.add((name, _instance, server) => {
      if (name === 'status' || !world.random.chance(0.1)) return;
      const [address = ''] = [...world.servers].find(([, one]) => one === server) ?? [];
      this.#backups.set(address, [...(this.#backups.get(address) ?? []), structuredClone(server.files)]);
    });
  }

  plan(fault: Fault): void {
    const { clockwork, listeners, instances, random } = this.#world;
    const { after } = fault;
    let count = 0;
    const inject = (instance: Instance): void => {
      if (listeners.delete(listener) && !this.isHealed) this.#inject(fault, instance);
    };
    const listener: ScriptListener = (name, instance) => {
      if (name === after?.script && (count += 1) === after.count) inject(instance);
    };
    clockwork.after(fault.atMs, () => {
      listeners.add(listener);
      clockwork.after(after === null ? 0 : WAIT_MS, () => inject(random.pick(instances)));
    });
  }

  #inject({ kind, forMs, roll }: Fault, instance: Instance): void {
    const world = this.#world;
    const { instances, random, clockwork } = world;
    const { addresses } = this.#invariants;
    const address = addresses[Math.floor(roll * addresses.length)] as string;
    if (!this.#isAllowed(kind, address)) return;
    world.note(instance.place, `fault: ${kind}`, `${address}, ${forMs.toFixed(0)} ms`);
    const direction = random.chance(0.6) ? 'request' : 'reply';
    switch (kind) {
      case 'restart':
        return this.#restart(address, forMs);
      case 'blackout':
        return addresses.forEach((one) => this.#restart(one, random.between(0, forMs)));
      case 'pause':
        return instances.forEach((one) => world.linkOf(one, address).delay('request', forMs));
      case 'partition':
        return instances.forEach((one) => world.linkOf(one, address).break(0, forMs));
      case 'refuse':
        world.serverAt(address).isRefusing = true;
        return clockwork.after(forMs, () => (world.serverAt(address).isRefusing = false));
      case 'flush':
        return this.#restore(address, new Map());
      case 'unindex':
        return world.serverAt(address).deleteHash(INDEX);
      case 'flushAll':
        return addresses.forEach((one) =>
          clockwork.after(random.between(0, forMs * roll), () => this.isHealed || this.#restore(one, new Map())),
        );
      case 'lose':
      case 'backup':
      case 'clone':
        this.#restart(address, forMs);
        return this.#restore(address, this.#filesFor(kind, address));
      case 'add':
      case 'remove':
        return this.#resizeConcurrently(instance, kind, address);
      case 'wrongUrl':
        return this.#startWithWrongUrl(instance, address, forMs);
      case 'break':
        return world.linkOf(instance, address).break(random.chance(0.7) ? 0 : forMs, forMs);
      case 'delay':
        return world.linkOf(instance, address).delay(direction, forMs);
      case 'delayAll':
        return addresses.forEach((one) => world.linkOf(instance, one).delay(direction, forMs));
      case 'crash':
        return this.#restartInstance(instance, forMs);
      case 'freeze': {
        const { life } = instance;
        life?.freeze();
        return clockwork.after(forMs, () => life?.thaw());
      }
    }
  }

  /** Whether the store can survive the fault without a loss of data. */
  #isAllowed(kind: FaultKind, address: string): boolean {
    const invariants = this.#invariants;
    const { addresses } = invariants;
    for (const one of this.#stale) if (invariants.isSettled(one) || !addresses.includes(one)) this.#stale.delete(one);
    if (RESTARTS.includes(kind)) return this.#stale.size === 0;
    if (RESIZES.includes(kind)) return invariants.config !== undefined && this.#stale.size === 0;
    if (kind === 'wrongUrl') return invariants.config !== undefined;
    if (!LOSSES.includes(kind)) return true;
    if (this.#stale.size > 0) return false;
    const unsettled = addresses.filter((one) => one !== address && !invariants.isSettled(one)).length;
    if (kind === 'backup' || kind === 'clone') return unsettled === 0;
    if (this.#isReckless || invariants.config === undefined) return true;
    // A removal may leave two servers, which tolerate no loss.
    return unsettled < addresses.length - quorumSize(addresses.length) && this.#world.nowMs >= this.#resizingUntilMs;
  }

  /** Sometimes a second operator adds a server at the same moment, so that two proposals compete. */
  #resizeConcurrently(instance: Instance, kind: 'add' | 'remove', address: string): void {
    const { random, instances } = this.#world;
    void this.#resize(instance, kind, address);
    if (random.chance(0.3)) void this.#resize(random.pick(instances), 'add', address);
  }

  async #resize({ backend }: Instance, kind: 'add' | 'remove', address: string): Promise<void> {
    const world = this.#world;
    if (backend === null) return;
    this.#resizingUntilMs = world.nowMs + 2 * WAIT_MS;
    try {
      await (kind === 'add' ? backend.addServer(world.addServer(), WAIT_MS) : backend.removeServer(address, WAIT_MS));
    } catch (error) {
      const { code } = error as { readonly code?: string };
      if (code !== 'timeout' && code !== 'badarg') world.fail(`${kind} failed: ${String(error)}`);
      return;
    }
    this.counts[kind === 'add' ? 'added' : 'removed'] += 1;
    if (kind === 'add') return;
    // The operator updates the option, and shuts the server down.
    const { addresses } = this.#invariants;
    if (addresses.includes(address)) return world.fail(`${address} was reported as removed, but is still a member`);
    world.urls = addresses.length >= 3 ? addresses : [...addresses, address];
    if (world.random.chance(0.5)) this.#stop(address, 0);
  }

  #startWithWrongUrl(instance: Instance, replaced: string, forMs: number): void {
    const world = this.#world;
    const wrong = world.addServer();
    this.#invariants.makeForeign(wrong);
    world.crash(instance);
    if (world.random.chance(0.5)) for (const url of world.urls) world.linkOf(instance, url).break(0, forMs + 1000);
    world.start(instance, [wrong, ...world.urls.filter((url) => url !== replaced)]);
    world.clockwork.after(forMs + WAIT_MS, () => this.#restartInstance(instance, 0));
  }

  #restartInstance(instance: Instance, forMs: number): void {
    this.#world.crash(instance);
    this.#world.clockwork.after(forMs, () => this.#world.start(instance));
  }

  #filesFor(kind: FaultKind, address: string): Files {
    const { random } = this.#world;
    if (kind === 'lose') return new Map();
    this.#stale.add(address);
    if (kind === 'backup') return random.pick(this.#backups.get(address) ?? [new Map()]);
    return this.#world.serverAt(random.pick(this.#invariants.addresses.filter((other) => other !== address))).files;
  }

  #restore(address: string, files: Files): void {
    this.counts.losses += 1;
    this.#world.serverAt(address).restore(files);
  }

  #stop(address: string, noticeMs: number): void {
    this.#world.serverAt(address).isUp = false;
    for (const instance of this.#world.instances) this.#world.linkOf(instance, address).break(noticeMs, 0);
  }

  #restart(address: string, forMs: number): void {
    const { random, clockwork } = this.#world;
    const server = this.#world.serverAt(address);
    if (!server.isUp) return;
    this.counts.restarts += 1;
    this.#stop(address, random.chance(0.8) ? 0 : forMs + random.between(0, 1000));
    clockwork.after(forMs, () => server.begin());
  }
}
