/** Simulates operators, who resize the cluster, replace members, and force a reset after too many losses. */
import { Violation } from '../invariants.ts';
import type { HardStates } from './hard-states.ts';
import type { PlannedFault } from './plan.ts';
import type { Site, World } from './world.ts';

const timeoutMs = 8000;
/** The errors that tell an operator why a request was not carried out, or not completely. */
const REFUSALS: readonly string[] = [
  'timeout',
  'resize_refused',
  'member_already',
  'no_member',
  'no_cluster',
  'stopped',
];

export class Operators {
  readonly counts = { requests: 0, granted: 0 };
  isForcing = false;
  readonly #world: World;
  readonly #hardStates: HardStates;
  readonly #open: Set<{ readonly site: Site; readonly close: () => void }> = new Set();

  constructor(world: World, hardStates: HardStates) {
    this.#world = world;
    this.#hardStates = hardStates;
  }

  get openCount(): number {
    return this.#open.size;
  }

  onLifeOver(site: Site): void {
    for (const request of this.#open) if (request.site === site) request.close();
  }

  grow(at: Site): void {
    const size = at.quorate?.status?.clusterSize;
    if (size !== undefined && size < this.#world.sites.length) void this.resize(at, size + 1);
  }

  resize(at: Site, size: number): Promise<void> {
    return this.#request(at, `resize to ${size}`, () => this.#world.system.Cluster.resizeCluster(size, { timeoutMs }));
  }

  replace(at: Site, { roll }: PlannedFault): void {
    const status = at.quorate?.status;
    if (status == null || status.nonVoters.length === 0) return;
    const pick = (names: readonly string[]): string => names[Math.floor(roll * names.length)] as string;
    const [leaving, joining] = [pick(status.members), pick(status.nonVoters)];
    const { Cluster } = this.#world.system;
    void this.#request(at, `replace ${leaving} by ${joining}`, () =>
      Cluster.replaceMember(leaving, joining, { timeoutMs }),
    );
  }

  /** Forces a reset to the running nodes that have the newest data. The caller knows that the old quorum is gone. */
  forceReset(): void {
    const hardStates = this.#hardStates;
    const config = hardStates.newest;
    const syncedEpoch = (site: Site): number => hardStates.of(site)?.syncedEpoch ?? 0;
    const usable = this.#world.sites
      .filter((site) => site.quorate !== null && !site.isStopping && !hardStates.hasLostTables(site))
      .sort((a, b) => syncedEpoch(b) - syncedEpoch(a));
    const at = usable.find((site) => hardStates.of(site)?.config?.epoch === config?.epoch);
    if (config === null || at === undefined) return;
    const members = usable.slice(0, 1 + this.#world.random.below(config.size)).map(({ name }) => name);
    // A reset is refused while a crashed member with data still seems connected. The caller tries again.
    const force = (): Promise<void> =>
      this.#world.system.Cluster.forceReset({ cluster: config.cluster, members }).catch((error: unknown) =>
        this.#world.note(at.place, 'refuses', String(error)),
      );
    this.isForcing = true;
    void this.#request(at, `force a reset to ${members.join()}`, force).then(() => (this.isForcing = false));
  }

  /** Resolves when the request has ended, whether or not it succeeded. */
  #request(site: Site, what: string, ask: () => Promise<void>): Promise<void> {
    const { quorate, life, place } = site;
    if (quorate === null || life === null || life.isFrozen || site.isStopping) return Promise.resolve();
    this.counts.requests += 1;
    this.#world.note(place, 'asked to', what);
    return new Promise((resolve) => {
      const request = { site, close: (): void => void (this.#open.delete(request) && resolve()) };
      this.#open.add(request);
      const onAnswer = (error?: Error & { readonly code?: string }): void => {
        request.close();
        if (life.isOver) return;
        this.#world.note(place, 'answers', `${what}: ${error?.code ?? 'done'}`);
        if (error === undefined) this.counts.granted += 1;
        else if (!site.isStopping && !REFUSALS.includes(error.code ?? ''))
          this.#world.fail(new Violation(`the request to ${what} failed on ${site.name}: ${String(error)}`));
      };
      quorate.node.run(ask).then(() => onAnswer(), onAnswer);
    });
  }
}
