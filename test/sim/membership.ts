/**
 * An oracle that decides the configurations. It may take any legal step at any time. Agreement on configurations
 * (PROTOCOL.md, 8) is covered by the cluster simulation instead.
 *
 * A careful oracle allows a step or a loss only while enough complete members remain, so the cluster must recover.
 * Unlike the planner (7.10), it does not wait for running transfers. A reckless oracle allows everything. The protocol
 * must be safe with both.
 */
import { firstConfig, type Step } from '../../kv/membership/config.ts';
import type { Config, Member, MemberId } from '../../kv/paxos/messages.ts';
import { quorumSize } from '../../kv/paxos/quorum.ts';
import { hasMember, isComplete, transferQuorum } from '../../kv/paxos/transfer.ts';
import type { ClusterConfig } from '../../kv/storage/hard-state.ts';
import { streamOf, type Random } from '../../kv/tools/testing/random.ts';
import type { Called } from './histories.ts';
import type { SimulatedMember } from './member.ts';
import type { SimulatedNode } from './node.ts';
import type { World } from './world.ts';

const REPAIR_MS = 25;

export class Membership {
  readonly #world: World;
  readonly #random: Random;
  /** All present and former members. A former member never returns (8.5). */
  readonly #admitted = new Set<MemberId>();
  #lost: readonly Called[] | null = null;

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.seed, 'membership');
  }

  get newest(): ClusterConfig {
    return this.#world.invariants.configs.at(-1) as ClusterConfig;
  }

  get isReckless(): boolean {
    return this.#world.parameters.reckless === 1 || this.#world.isOff('careful');
  }

  bootstrap(): void {
    const { nodes, parameters, schedule } = this.#world;
    const { steps, amnesia, blackouts, filled, members: size } = parameters;
    const initial = nodes.slice(0, filled).map(({ member }) => member);
    for (const member of initial) member.syncedEpoch = 1;
    const members = initial.map(({ me }) => me);
    this.#onDecided(firstConfig('sim', size, members, 'memory'));
    for (const node of nodes) node.learn(this.newest);
    if (steps + amnesia + blackouts > 0 || filled < size) schedule.after(REPAIR_MS, () => this.#repair());
  }

  /** Whether a quorum of complete members remains without the tables of this node. */
  canLose({ member }: SimulatedNode): boolean {
    return this.isReckless || this.#complete().filter((one) => one !== member).length >= quorumSize(this.newest.size);
  }

  wasMember({ member }: SimulatedNode): boolean {
    return this.#admitted.has(member.id);
  }

  onBlackout(): void {
    this.#lost ??= this.#world.histories.beginLoss(this.#world.keys);
  }

  checkCopies(): void {
    const acceptors = this.#complete().map(({ acceptor }) => acceptor);
    this.#world.invariants.checkCopies(this.newest, acceptors);
  }

  get isSettled(): boolean {
    return this.#isAllComplete && this.#world.nodes.every(({ member }) => member.acceptor.epoch === this.newest.epoch);
  }

  describe(): string {
    const states = this.#world.nodes.map((node) => `${node.isUp ? '' : 'down: '}${node.member.toString()}`);
    return `${describeConfig(this.newest)}; ${states.join('; ')}`;
  }

  /** Takes one step of a random kind. */
  drawStep(random: Random): void {
    const { size, members } = this.newest;
    const { sizeMin, sizeMax, flux } = this.#world.parameters;
    const spares = this.#spares();
    const member = spares.length === 0 ? null : random.pick(spares);
    const { id } = random.pick(members);
    const steps: Step[] = [];
    if (member !== null && size < sizeMax) steps.push({ kind: 'add', member, grows: true });
    if (member !== null && members.length < size) steps.push({ kind: 'add', member, grows: false });
    if (size > sizeMin) steps.push({ kind: 'remove', id });
    if (flux === 0) {
      if (member !== null) steps.push({ kind: 'replace', id, member });
      if (size < sizeMax) steps.push({ kind: 'resize', by: 1 });
      if (size > sizeMin && members.length < size) steps.push({ kind: 'resize', by: -1 });
    }
    if (steps.length > 0) this.#take(random.pick(steps));
  }

  #take(step: Step): void {
    const next = this.#world.cores.nextConfig(this.newest, step);
    if (next.members.length < quorumSize(next.size)) return;
    if (step.kind !== 'restart' && !this.isReckless && !this.#canRecover(next)) return;
    this.#onDecided(next);
    const up = this.#world.nodes.filter(({ isUp }) => isUp);
    if (up.length === 0) return;
    const proposer = this.#random.pick(up);
    proposer.learn(next);
    for (const node of up) proposer.sendConfig(node);
  }

  #canRecover(next: Config): boolean {
    const running = this.#running().filter(({ id }) => hasMember(next, id));
    return this.#complete().length >= transferQuorum(this.newest) && running.length >= quorumSize(next.size);
  }

  #onDecided(config: Config): void {
    this.#world.trace(0, 'decided', config.epoch, () => describeConfig(config));
    this.#world.count('configurations');
    this.#world.invariants.onConfig(config);
    for (const { id } of config.members) this.#admitted.add(id);
    this.checkCopies();
  }

  #repair(): void {
    this.#world.schedule.after(REPAIR_MS * this.#random.between(0.5, 1.5), () => this.#repair());
    const { members, size, epoch } = this.newest;
    const running = this.#running();
    const gone = members.filter(({ id }) => running.every((one) => one.id !== id));
    const isAllLost = running.every(({ id }) => !this.#admitted.has(id));
    if (isAllLost || (this.#world.isOff('restart-by-all') && gone.length >= quorumSize(size))) {
      return this.#restart(isAllLost);
    }
    for (const { id, name } of gone) {
      const member = this.#successorOn(name);
      if (member !== null) return this.#take({ kind: 'replace', id, member });
    }
    const emptied = running.find(({ id, lostEpoch }) => lostEpoch === epoch && hasMember(this.newest, id));
    if (emptied !== undefined) return this.#take({ kind: 'replace', id: emptied.id, member: emptied.me });
    this.#renewRemoved();
    const [member] = this.#spares();
    const fills = members.length < size && (this.#world.isHealed || this.#random.chance(0.2));
    if (fills && member !== undefined) this.#take({ kind: 'add', member, grows: false });
  }

  /** The history expects the keys to vanish only if all members have really lost them. */
  #restart(isAllLost: boolean): void {
    const members = this.newest.members.flatMap(({ name }) => this.#successorOn(name) ?? []);
    if (members.length < (isAllLost ? this.newest.members.length : quorumSize(this.newest.size))) return;
    if (isAllLost) this.onBlackout();
    this.#world.count('restarts of the cluster');
    this.#take({ kind: 'restart', members });
    if (this.#lost !== null) this.#world.histories.endLoss(this.#lost);
    this.#lost = null;
  }

  /** A removed member becomes a spare with an empty directory once no transfer needs it as a source. */
  #renewRemoved(): void {
    for (const node of this.#world.nodes) {
      if (!node.isUp || !this.wasMember(node) || hasMember(this.newest, node.member.id)) continue;
      if (!this.#isAllComplete && !(this.isReckless && this.#random.chance(0.1))) continue;
      node.renewMember();
      this.#world.links.announce(node.index);
    }
  }

  get #isAllComplete(): boolean {
    return this.#complete().length === this.newest.members.length;
  }

  #running(): SimulatedMember[] {
    return this.#world.nodes.filter(({ isUp }) => isUp).map(({ member }) => member);
  }

  #complete(): SimulatedMember[] {
    return this.#running().filter((member) => isComplete(this.newest, member));
  }

  /** Returns the new directory with which the named node has restarted, or null. */
  #successorOn(name: string): Member | null {
    return this.#running().find(({ me }) => me.name === name && !this.#admitted.has(me.id))?.me ?? null;
  }

  /** Directories that have never been members, on nodes that the configuration does not name. */
  #spares(): Member[] {
    const names = new Set(this.newest.members.map(({ name }) => name));
    return this.#running().flatMap(({ me }) => (names.has(me.name) || this.#admitted.has(me.id) ? [] : [me]));
  }
}

function describeConfig({ epoch, size, members, syncEpoch }: Config): string {
  return `epoch ${epoch}: size ${size}, members ${members.map(({ id }) => id).join(' ')}, synced since ${syncEpoch}`;
}
