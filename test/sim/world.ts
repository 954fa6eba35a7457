/**
 * One run of the core simulation. The seed determines the workload, the faults and the membership changes. Afterward
 * all faults heal, and the cluster must settle:
 *
 * - Every operation finishes.
 * - Every member is active in the newest configuration.
 * - Every key whose lifetime has ended is erased, and is purged if the run has purging enabled.
 */
import { sameBallot } from '../../kv/paxos/ballot.ts';
import { NOTHING_HELD } from '../../kv/paxos/change.ts';
import { choice } from '../../kv/paxos/quorum.ts';
import { describeCell } from './describe.ts';
import { Digest } from '../../kv/tools/testing/journal.ts';
import { Faults } from './faults.ts';
import { Histories } from './histories.ts';
import { Invariants, Violation } from './invariants.ts';
import { Links } from './links.ts';
import { Membership } from './membership.ts';
import { Network } from './network.ts';
import { SimulatedNode } from './node.ts';
import { Owners } from './owners.ts';
import { describeParameters, type Parameters } from './parameters.ts';
import { streamOf } from '../../kv/tools/testing/random.ts';
import { EventQueue } from '../../kv/tools/testing/event-queue.ts';
import { Workload } from './workload.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import type { Outcome } from '../../kv/paxos/decide.ts';
import type { Operation } from '../../kv/paxos/operation.ts';
import type { Cell, Key, RegisterRequest } from '../../kv/paxos/messages.ts';
import type { ShellRule } from './controls/control.ts';
import type { Cores } from './cores.ts';
import type { Knobs, ScenarioReport } from './scenario.ts';

/** The time that the cluster has to settle after healing. A reckless run only continues for `UNSETTLED_MS`. */
const SETTLED_MS = 20_000;
const UNSETTLED_MS = 1_500;

export interface WorldSettings {
  readonly parameters: Parameters;
  /** A planned operation or fault is skipped if its setting, such as `op3`, is 0. */
  readonly knobs: Knobs;
  /** The disabled rules that the simulator implements itself. */
  readonly off: readonly ShellRule[];
  readonly print: ((line: string) => void) | null;
}

export class World {
  readonly cores: Cores;
  readonly seed: number;
  readonly parameters: Parameters;
  readonly schedule: EventQueue = new EventQueue();
  readonly network: Network;
  readonly invariants: Invariants = new Invariants();
  readonly histories: Histories;
  readonly owners: Owners;
  readonly links: Links;
  readonly membership: Membership;
  readonly nodes: SimulatedNode[] = [];
  readonly keys: readonly Key[];
  isHealed = false;
  readonly #settings: WorldSettings;
  readonly #workload: Workload;
  readonly #digest = new Digest();
  readonly #counts: Record<string, number> = { answered: 0, unknown: 0, no_quorum: 0, erased: 0, purged: 0 };
  readonly #erases: Set<string> = new Set();
  readonly #indexes: Map<string, number> = new Map();
  #proposers = 0;
  #events = 0;

  constructor(cores: Cores, seed: number, settings: WorldSettings) {
    const { parameters } = settings;
    this.cores = cores;
    this.seed = seed;
    this.#settings = settings;
    this.parameters = parameters;
    this.keys = Array.from({ length: parameters.keys }, (_, i) => `k${i}`);
    this.network = new Network(seed, this.schedule, parameters);
    this.histories = new Histories(this.invariants);
    this.owners = new Owners(this);
    this.links = new Links(this, streamOf(seed, 'links'));
    this.membership = new Membership(this);
    this.#workload = new Workload(this);
    const count = parameters.members + parameters.surplus;
    for (let i = 0; i < count; i++) {
      const node = new SimulatedNode(this, i, count);
      this.nodes.push(node);
      this.#indexes.set(node.name, i);
    }
  }

  run(): ScenarioReport {
    let violation: string | null = null;
    try {
      this.membership.bootstrap();
      this.#workload.plan();
      new Faults(this).plan();
      while (this.schedule.step(this.parameters.faultsMs));
      this.#heal();
      if (this.membership.isReckless) this.#runOn();
      else this.#settle();
      this.membership.checkCopies();
      this.invariants.finish();
      this.histories.finish();
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      violation = error.message;
    }
    const parameters = describeParameters(this.parameters);
    const counts = { ...this.#counts, messages: this.network.delivered };
    this.#digest.addText(violation ?? '');
    return { violation, parameters, counts, events: this.#events, digest: this.#digest.toString() };
  }

  get nowMs(): number {
    return this.schedule.nowMs;
  }

  /** Counts and hashes an event. `describe` is called only if the trace is printed. */
  trace(index: number, what: string, number = 0, describe?: () => string): void {
    this.#events += 1;
    this.#digest.addNumber(this.nowMs);
    this.#digest.addNumber(index * 65_536 + number);
    this.#digest.addText(what);
    const { print } = this.#settings;
    print?.(`${this.nowMs.toFixed(2).padStart(9)} ${index} ${what} ${describe?.() ?? ''}`.trimEnd());
  }

  count(name: string): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1;
  }

  isDropped(item: string): boolean {
    return this.#settings.knobs[item] === 0;
  }

  isOff(rule: ShellRule): boolean {
    return this.#settings.off.includes(rule);
  }

  indexOf(name: string): number {
    return this.#indexes.get(name) ?? 0;
  }

  hasEnded(pid: Pid): boolean {
    return this.owners.hasEnded(pid);
  }

  nextProposerId(): number {
    // The ids are scrambled, so that a later proposer does not always have the higher ballots.
    this.#proposers += 1;
    return ((this.#proposers * 7919) % 99_991) + 1;
  }

  onSent(message: RegisterRequest, operation: Operation): void {
    if (message.kind === 'prepare' || message.kind === 'accept') {
      this.invariants.onBallot(message.key, message.ballot, operation);
    }
    if (message.kind === 'prepare' && message.fast !== null) {
      this.invariants.onOffer(message.key, message.ballot, true, message.fast);
    }
    if (message.kind !== 'accept') return;
    this.invariants.onOffer(message.key, message.ballot, false, message.cell);
    if (operation.kind !== 'erase' || message.cell.live || operation.offer === null || operation.life === null) return;
    this.invariants.onEraseProposed(message.key, operation.life, message.epoch);
  }

  onHint(message: RegisterRequest): void {
    if (message.kind !== 'purge') return;
    this.count('purged');
    this.invariants.onForget(message.key, message.ballot);
  }

  /** Records an erase in the history, once per incarnation. It may take effect at any time after its first attempt. */
  onErase(key: Key, creator: number): void {
    const name = `${key} ${creator}`;
    if (this.#erases.has(name)) return;
    this.#erases.add(name);
    this.histories.call(key, -1, 'erase', { target: creator });
  }

  onLost(operation: Operation): void {
    this.#workload.onLost(operation);
  }

  onAnswer(operation: Operation, outcome: Outcome): void {
    if (operation.kind === 'erase' && outcome.kind === 'ok') this.count('erased');
    this.#workload.onAnswer(operation, outcome);
  }

  checkResult(operation: Operation, outcome: Outcome & { kind: 'ok' }): void {
    if (operation.kind !== 'put' && operation.kind !== 'change') return;
    const { cell, result } = outcome;
    if (result === null) return;
    if (cell === null || !cell.live || String(cell.value) !== String(result)) {
      throw new Violation(
        `${operation.kind} of ${operation.key} returned [${String(result)}], which differs from its cell`,
      );
    }
  }

  #heal(): void {
    this.trace(0, 'everything heals');
    this.isHealed = true;
    this.network.heal();
    this.links.heal();
  }

  #runOn(): void {
    const untilMs = this.nowMs + UNSETTLED_MS;
    while (this.schedule.step(untilMs));
  }

  #settle(): void {
    const untilMs = this.nowMs + SETTLED_MS;
    const isWhole = (): boolean => this.nodes.every((node) => node.isUp) && this.membership.isSettled;
    this.#runUntil(untilMs, isWhole, () => `membership: ${this.membership.describe()}`);
    const isDone = (): boolean => this.#workload.isDone;
    this.#runUntil(untilMs, isDone, () => this.#workload.describeOpen());
    this.#workload.readAll();
    this.#runUntil(untilMs, isDone, () => this.#workload.describeOpen());
    this.#runUntil(
      untilMs,
      () => this.#findUnpurged().length === 0,
      () => `keys that were not erased or purged: ${this.#findUnpurged().join(', ')}`,
    );
  }

  /**
   * Lists the keys that should have been erased or purged. It uses the choice among all members, because a member that
   * missed the last write of a key may keep an older cell.
   */
  #findUnpurged(): string[] {
    const cells = this.#chosenCells();
    const left: string[] = [];
    for (const [key, cell] of cells) {
      const isLive = cell !== null && cell.live;
      const isOver = isLive ? this.#isOver(cell, cells) : this.parameters.forgets === 1;
      if (isOver) left.push(`${key} ${describeCell(cell)}`);
    }
    return left;
  }

  #chosenCells(): Map<Key, Cell | null> {
    const tables = this.nodes.filter(({ member }) => member.acceptor.active).map(({ member }) => member.acceptor.keys);
    const cells = new Map<Key, Cell | null>();
    for (const key of new Set(tables.flatMap((table) => [...table.keys()]))) {
      cells.set(key, choice(tables.map((table) => table.get(key) ?? NOTHING_HELD))?.cell ?? null);
    }
    return cells;
  }

  #isOver(cell: Cell, cells: ReadonlyMap<Key, Cell | null>): boolean {
    if (this.owners.isOver(cell)) return true;
    const bound = cell.bind?.key ?? null;
    if (bound === null) return false;
    const other = cells.get(bound.key) ?? null;
    return other === null || !other.live || !sameBallot(other.created, bound.created);
  }

  #runUntil(untilMs: number, isSettled: () => boolean, describe: () => string): void {
    while (!isSettled()) {
      for (let i = 0; i < 20; i++) {
        if (!this.schedule.step(untilMs)) {
          throw new Violation(`the cluster has not settled ${SETTLED_MS} ms after healing: ${describe()}`);
        }
      }
    }
  }
}
