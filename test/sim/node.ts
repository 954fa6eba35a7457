/**
 * One node of the core simulation. It drives a proposer, owns a member (member.ts), tracks its peers, and runs the
 * background operations that erase and purge keys.
 */
import { sameBallot } from '../../kv/paxos/ballot.ts';
import { isIncarnationGone } from '../../kv/paxos/lifetimes.ts';
import { readReplies, readReplyTerm } from '../../kv/bucket/wire.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { Pid } from '../../runtime/term/pid.ts';
import { describeCell, describeReply } from './describe.ts';
import { SimulatedMember } from './member.ts';
import { streamOf } from '../../kv/tools/testing/random.ts';
import { decodeReply, encodeRequest } from './wire-copy.ts';
import type { Outcome } from '../../kv/paxos/decide.ts';
import type { Operation } from '../../kv/paxos/operation.ts';
import type { Ballot, Bind, Config, Key, RegisterRequest } from '../../kv/paxos/messages.ts';
import type { Proposer, ProposerEffect, ProposerLimits } from '../../kv/paxos/proposer-state.ts';
import type { Random } from '../../kv/tools/testing/random.ts';
import type { World } from './world.ts';

const LIMITS: ProposerLimits = {
  attemptMs: 40,
  backOffMsMax: 60,
  slowMsMin: 1,
  slowMsMax: 20,
  inactiveMs: 20,
  cachedKeysMax: 100,
  purges: false,
  deliversOnce: true,
  rereads: 0, // Repeated reads change no state. The cluster simulation covers them.
};
const SWEEP_MS = 150;
const GOSSIP_MS = 60;
const SYSTEM_TIME_MS = 1_000_000;

export class SimulatedNode {
  readonly #world: World;
  readonly index: number;
  readonly random: Random;
  readonly #rate: number;
  readonly #skewMs: number;
  isUp = true;
  /** Counts the data directories that the node has had. Each one has its own member id. */
  directory = 1;
  member: SimulatedMember;
  proposer: Proposer;
  /** For each node, the directory that it announced on the current connection, or 0 if it is disconnected. */
  readonly peers: number[];
  /** Increases with every restart of the proposer. Replies to an earlier generation are dropped. */
  #generation = 0;
  #isTicking = false;
  readonly #busy: Set<string> = new Set();

  constructor(world: World, index: number, peers: number) {
    this.#world = world;
    this.index = index;
    this.random = streamOf(world.seed, 'node', index);
    const { rateError, skewMs, durable } = world.parameters;
    this.#rate = 1 + this.random.between(-rateError, rateError);
    this.#skewMs = this.random.between(-skewMs, skewMs);
    this.peers = new Array<number>(peers).fill(1);
    this.member = this.#createMember(this.random.chance(durable));
    this.proposer = this.#createProposer();
    world.schedule.after(this.random.between(0, SWEEP_MS), () => this.#sweep());
    world.schedule.after(this.random.between(0, GOSSIP_MS), () => this.#gossip());
  }

  get name(): string {
    return `n${this.index}@sim`;
  }

  /** The node's own monotonic clock. */
  get nowMs(): number {
    return this.#world.nowMs * this.#rate;
  }

  get systemMs(): number {
    return SYSTEM_TIME_MS + this.#world.nowMs + this.#skewMs;
  }

  /** Returns a pid on this node, to which keys can be bound. */
  pid(id: number): Pid {
    return new Pid(nameAtom(this.name), id, 0, this.directory);
  }

  startOperation(operation: Operation): void {
    this.#syncClock();
    this.#propose((out) => this.#world.cores.startOperation(this.proposer, operation, this.nowMs, out));
  }

  /** Restarts the proposer. The operations of the old proposer never get a result. */
  crashProposer(): void {
    this.#world.trace(this.index, 'proposer crashes');
    const { config } = this.proposer;
    this.#dropProposer();
    if (config !== null) this.#stepConfig(config);
  }

  /** The node continues with an empty directory, and so as a new member. The proposer keeps running. */
  renewMember(): void {
    this.directory += 1;
    this.#world.trace(this.index, 'gets a new directory', this.directory);
    this.member.stop();
    this.member = this.#createMember(this.member.isDurable);
    if (this.proposer.config !== null) this.member.adopt(this.proposer.config);
    this.#refreshConnections();
  }

  /** Crashes the whole node, which later restarts with an empty directory. */
  crash(): void {
    this.#world.trace(this.index, 'crashes');
    this.isUp = false;
    this.member.stop();
    this.#dropProposer();
  }

  restart(): void {
    this.isUp = true;
    this.renewMember();
  }

  #dropProposer(): void {
    this.#generation += 1;
    for (const operation of this.proposer.running.values()) this.#world.onLost(operation);
    this.proposer = this.#createProposer();
    this.#busy.clear();
  }

  #createMember(isDurable: boolean): SimulatedMember {
    const me = { name: this.name, id: idOf(this.index, this.directory) };
    return new SimulatedMember(this.#world, this, me, isDurable);
  }

  #createProposer(): Proposer {
    const { cores, parameters } = this.#world;
    const deliversOnce = parameters.duplication === 0;
    const limits = { ...LIMITS, purges: parameters.forgets === 1, deliversOnce };
    return cores.createProposer(this.#world.nextProposerId(), limits);
  }

  /** Records that a peer has connected with this directory. The directory 0 means that the connection was lost. */
  onPeer(other: number, directory: number): void {
    this.peers[other] = directory;
    this.#refreshConnections();
    this.member.observeMatching(({ bind }) => bind !== null && this.#concernsNode(bind, other));
  }

  onPidEnded(pid: Pid): void {
    this.member.observeMatching(({ bind }) => bind !== null && bind.pid !== null && bind.pid.key === pid.key);
  }

  #concernsNode(bind: Bind, other: number): boolean {
    const name = `n${other}@sim`;
    return bind.node === name || bind.pid?.node === name;
  }

  /** Whether the lifetime has ended from this node's point of view. */
  isOver(bind: Bind | null): boolean {
    if (bind === null) return false;
    if (bind.pid !== null && (this.#world.hasEnded(bind.pid) || this.#isDisconnectedFrom(bind.pid.node))) return true;
    if (bind.node !== null && this.#isDisconnectedFrom(bind.node)) return true;
    if (bind.until !== null && this.systemMs >= bind.until) return true;
    return bind.key !== null && isIncarnationGone(this.member.acceptor, bind.key.key, bind.key.created);
  }

  #isDisconnectedFrom(name: string): boolean {
    const other = this.#world.indexOf(name);
    return other !== this.index && this.peers[other] === 0;
  }

  /** Adopts a decided configuration if it is newer, and skips the epochs in between. */
  learn(config: Config): void {
    if (config.epoch <= this.member.acceptor.epoch) return;
    this.member.adopt(config);
    this.#stepConfig(config);
  }

  /** Sends its configuration to another node, which answers with its own if that is newer. */
  sendConfig(other: SimulatedNode): void {
    const { config } = this.member.acceptor;
    this.send(other, () => {
      if (other.member.acceptor.epoch > (config?.epoch ?? 0)) other.sendConfig(this);
      else if (config !== null) other.learn(config);
    });
  }

  send(other: SimulatedNode, deliver: () => void): void {
    this.#world.network.send(this.index, other.index, () => {
      if (other.isUp) deliver();
    });
  }

  #stepConfig(config: Config): void {
    const connected = this.#connectedTo(config);
    this.#propose((out) => this.#world.cores.stepConfig(this.proposer, config, connected, this.nowMs, out));
  }

  #connectedTo(config: Config): number {
    let mask = 0;
    config.members.forEach((m, place) => {
      const other = this.#world.indexOf(m.name);
      const directory = other === this.index ? this.directory : (this.peers[other] as number);
      if (idOf(other, directory) === m.id) mask |= 1 << place;
    });
    return mask;
  }

  #refreshConnections(): void {
    const { config } = this.proposer;
    if (config === null) return;
    const now = this.#connectedTo(config);
    for (let place = 0; place < config.members.length; place++) {
      const bit = 1 << place;
      if ((now & bit) === (this.proposer.connected & bit)) continue;
      const isUp = (now & bit) !== 0;
      this.#propose((out) => this.#world.cores.stepConnected(this.proposer, place, isUp, this.nowMs, out));
      if (this.proposer.config !== config) return;
    }
  }

  eraseSoon(key: Key, life: Ballot): void {
    const { schedule, cores } = this.#world;
    const { config, memberIndex } = this.member.acceptor;
    if (config === null) return;
    schedule.after(cores.eraseDelayMs(config, memberIndex, key, this.random.unit()), () => {
      const cell = this.member.acceptor.keys.get(key)?.cell;
      if (!this.isUp || cell === undefined || cell === null || !cell.live || !sameBallot(cell.created, life)) return;
      this.#world.onErase(key, (cell.value as readonly number[])[0] as number);
      const settings = this.#backgroundSettings();
      this.#background(
        `erase ${key} ${life.epoch}.${life.round}.${life.proposer}`,
        cores.createErase(key, life, settings),
      );
    });
  }

  /**
   * Repairs what lost messages left unfinished. It erases keys whose lifetime has ended, collects entries that are not
   * live, and settles cells that are not known to be chosen.
   */
  #sweep(): void {
    const { schedule, cores, parameters } = this.#world;
    schedule.after(SWEEP_MS * this.random.between(0.8, 1.2), () => this.#sweep());
    if (!this.isUp || !this.member.acceptor.active) return;
    for (const [key, { cell, chosen }] of this.member.acceptor.keys) {
      const isLive = cell !== null && cell.live;
      if (isLive && this.isOver(cell.bind)) this.member.observeSoon(key, cell.created, 3);
      if (!isLive && parameters.forgets === 1) {
        if (this.random.chance(0.4)) this.#collectSoon(key);
      } else if (cell !== null && !chosen && this.random.chance(0.2)) {
        this.#background(`resolve ${key}`, cores.createSettle(key, this.#backgroundSettings()));
      }
    }
  }

  /** Periodically sends its configuration to a random node, and asks again for pages that did not arrive. */
  #gossip(): void {
    this.#world.schedule.after(GOSSIP_MS * this.random.between(0.5, 1), () => this.#gossip());
    if (!this.isUp) return;
    this.sendConfig(this.random.pick(this.#world.nodes));
    this.member.resumeTransfer();
  }

  #collectSoon(key: Key): void {
    const { schedule, cores, parameters } = this.#world;
    if (parameters.forgets !== 1) return;
    schedule.after(this.random.between(0, 20), () => {
      if (this.isUp) this.#background(`collect ${key}`, cores.createCollect(key, this.#backgroundSettings()));
    });
  }

  #backgroundSettings(): { deadlineMs: number; tag: string } {
    return { deadlineMs: this.nowMs + 300, tag: 'background' };
  }

  #background(name: string, operation: Operation): void {
    if (this.#busy.has(name)) return;
    this.#busy.add(name);
    this.#world.schedule.after(100, () => this.#busy.delete(name));
    this.startOperation(operation);
  }

  #syncClock(): void {
    if (this.#world.parameters.sharedClock === 1) {
      this.#world.cores.stepClock(this.proposer, this.member.acceptor.clock);
    }
  }

  #propose(step: (out: ProposerEffect[]) => void): void {
    const out: ProposerEffect[] = [];
    step(out);
    for (const effect of out) this.#perform(effect);
    this.#tick();
  }

  #perform(effect: ProposerEffect): void {
    const config = this.proposer.config;
    switch (effect.kind) {
      case 'send':
        this.#sendTo(effect.to, effect.message);
        break;
      case 'hint':
        this.#world.onHint(effect.message);
        this.#sendTo((1 << (config?.members.length ?? 0)) - 1, effect.message);
        break;
      case 'backOff': {
        const { operation, leastMs, mostMs } = effect;
        operation.wakeAtMs = this.nowMs + this.random.between(leastMs, mostMs);
        break;
      }
      case 'answer':
        this.#onAnswer(effect.operation, effect.outcome);
        break;
      case 'garbage':
        this.#collectSoon(effect.key);
        break;
      case 'adopt':
        this.learn(effect.config);
        break;
    }
  }

  #onAnswer(operation: Operation, outcome: Outcome): void {
    this.#world.trace(this.index, 'answers', outcome.kind.length, () => {
      const cell = outcome.kind === 'ok' ? describeCell(outcome.cell) : '';
      return `${operation.kind} ${operation.key} (${String(operation.tag)}): ${outcome.kind} ${cell}`;
    });
    this.#world.onAnswer(operation, outcome);
  }

  #sendTo(places: number, message: RegisterRequest): void {
    const world = this.#world;
    const running = this.proposer.running.get(message.ballot.round);
    if (running !== undefined && running.ballot === message.ballot) world.onSent(message, running);
    const generation = this.#generation;
    const request = encodeRequest(new Pid(nameAtom(this.name), generation, 0, 1), message);
    for (const [place, m] of (this.proposer.config as Config).members.entries()) {
      if ((places & (1 << place)) === 0) continue;
      const to = world.indexOf(m.name);
      const other = world.nodes[to] as SimulatedNode;
      this.send(other, () => {
        other.member.onRequest(request, (reply) =>
          other.send(this, () => {
            if (generation === this.#generation) this.#onReply(reply, to);
          }),
        );
      });
    }
  }

  #onReply(term: unknown, from: number): void {
    const batch = readReplyTerm(term);
    if (batch === null) throw new Error('A reply does not match the wire format.');
    this.#world.cores.stepClock(this.proposer, batch.clock);
    readReplies(batch, this.proposer.running, (encoded) => {
      const reply = decodeReply(encoded);
      this.#world.trace(this.index, 'receives', reply.ballot.round, () => `${describeReply(reply)} from ${from}`);
      this.#propose((out) => this.#world.cores.stepReply(this.proposer, reply, this.nowMs, out));
    });
  }

  #tick(): void {
    if (this.#isTicking || this.proposer.running.size === 0) return;
    this.#isTicking = true;
    this.#world.schedule.after(1, () => {
      this.#isTicking = false;
      this.#propose((out) => this.#world.cores.stepTime(this.proposer, this.nowMs, out));
    });
  }
}

function idOf(node: number, directory: number): string {
  return `${node}d${directory}`;
}
