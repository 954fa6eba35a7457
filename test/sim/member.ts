/**
 * Simulates one data directory: its acceptor, disk, state transfers and monitors. Scheduled events stand in for the
 * processes, sockets and files of a real member.
 */
import type { Acceptor, AcceptorEffect } from '../../kv/paxos/acceptor.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import type { Ballot, Config, Entry, Key, Member, RegisterRequest } from '../../kv/paxos/messages.ts';
import type { Progress } from '../../kv/paxos/transfer.ts';
import { describeMessage } from './describe.ts';
import type { SimulatedNode } from './node.ts';
import { Transfer, type Page } from './transfer.ts';
import { decodeRequest, encodeReply } from './wire-copy.ts';
import type { World } from './world.ts';

const SYNC_MS = 0.5;
type Reply = (term: unknown) => void;

/** The table that a durable member has synced. */
interface Store {
  readonly entries: Map<Key, Entry>;
  lowWater: Ballot;
}

export class SimulatedMember implements Progress {
  readonly #world: World;
  readonly #node: SimulatedNode;
  readonly me: Member;
  readonly isDurable: boolean;
  acceptor: Acceptor;
  syncedEpoch = 0;
  lostEpoch = 0;
  #store: Store = { entries: new Map(), lowWater: ZERO };
  /** The records that wait for their sync, oldest first. */
  #unsynced: (() => void)[] = [];
  #transfer: Transfer | null = null;
  /** For each key of a pre-copy, the versions of the pages that it was merged from. */
  readonly #preCopied = new Map<Key, string>();
  readonly #changes = new Map<Key, number>();
  #restarts = 0;

  constructor(world: World, node: SimulatedNode, me: Member, isDurable: boolean) {
    this.#world = world;
    this.#node = node;
    this.me = me;
    this.isDurable = isDurable;
    this.acceptor = world.cores.createAcceptor(me, isDurable);
  }

  get id(): string {
    return this.me.id;
  }

  stop(): void {
    this.#transfer?.cancel();
    this.#unsynced = [];
  }

  /** Restarts the member from its synced state. An unfinished state transfer starts again. */
  restart(): void {
    this.stop();
    this.#restarts += 1;
    this.#preCopied.clear();
    const { config } = this.acceptor;
    const acceptor = this.#world.cores.createAcceptor(this.me, this.isDurable);
    acceptor.lowWater = this.#store.lowWater;
    acceptor.clock = acceptor.lowWater.round;
    for (const [key, entry] of this.#store.entries) {
      acceptor.keys.set(key, { ...entry, chosen: false, seen: null });
      acceptor.clock = Math.max(acceptor.clock, entry.promised.round);
    }
    this.acceptor = acceptor;
    if (config !== null) this.adopt(config);
    this.#observeAgain();
  }

  /** The member keeps its id and its configuration, and loses everything else (7.7). */
  loseTables(): void {
    if (!this.#world.isOff('lost-tables')) this.syncedEpoch = 0;
    if (!this.#world.isOff('lost-epoch')) this.lostEpoch = this.acceptor.epoch;
    this.#store = { entries: new Map(), lowWater: ZERO };
    this.restart();
  }

  onRequest(term: unknown, reply: Reply): void {
    decodeRequest(term, (message) => this.#step(message, reply));
  }

  adopt(config: Config): void {
    const before = this.acceptor.config;
    this.#world.trace(this.#node.index, 'adopts', config.epoch, () => `epoch ${config.epoch}`);
    this.#world.cores.adopt(this.acceptor, config, this.syncedEpoch);
    const hasSkipped = before !== null && config.epoch > before.epoch + 1;
    if (hasSkipped) this.#world.count('skipped epochs');
    if (hasSkipped || config.size < (before?.size ?? 0)) this.#observeAgain();
    // After a restart of the cluster every member is a source, and a pre-copy is not a state to continue from.
    if (this.#world.cores.isReset(config)) for (const key of this.#preCopied.keys()) this.acceptor.keys.delete(key);
    this.#transfer?.cancel();
    this.#transfer = this.#createTransfer(config);
    this.resumeTransfer();
  }

  resumeTransfer(): void {
    this.#transfer?.request();
  }

  serve(key: Key): Page {
    const { id, syncedEpoch, acceptor } = this;
    const entry = acceptor.keys.get(key);
    const entries = entry === undefined ? [] : [[key, { ...entry }] as const];
    const version = `${id} ${this.#restarts} ${this.#changes.get(key) ?? 0}`;
    return { id, syncedEpoch, lowWater: acceptor.lowWater, entries, version };
  }

  #createTransfer(config: Config): Transfer | null {
    if (this.acceptor.isComplete) return null;
    const seals = this.acceptor.memberIndex >= 0 && config.epoch > this.lostEpoch;
    if (!seals && (this.syncedEpoch > 0 || this.#node.random.chance(0.3))) return null;
    return new Transfer(this.#world, this.#node, {
      config,
      seals,
      onPages: (key, pages) => this.#merge(config, key, pages, seals),
      onDone: () => (seals ? this.#complete(config) : undefined),
    });
  }

  #merge(config: Config, key: Key, pages: readonly Page[], isSealed: boolean): void {
    const world = this.#world;
    const versions = String(pages.map(({ version }) => version).sort());
    const copied = this.#preCopied.get(key);
    const isCurrent = copied !== undefined && (copied === versions || world.isOff('changed-keys'));
    if (copied !== undefined && !isCurrent && !world.isOff('replace-keys')) this.acceptor.keys.delete(key);
    if (isSealed) this.#preCopied.delete(key);
    else this.#preCopied.set(key, versions);
    const states = isCurrent ? pages.map(({ lowWater }) => ({ lowWater, entries: [] })) : pages;
    for (const changed of world.cores.applyTransfer(this.acceptor, config, states, isCurrent ? [] : [key]))
      this.#onChanged(changed);
    if (isSealed && copied !== undefined) world.count(isCurrent ? 'pre-copies kept' : 'pre-copies replaced');
    if (this.acceptor.active) world.count('merges while voting');
    world.trace(this.#node.index, isSealed ? 'merges' : 'pre-copies', config.epoch, () => `${key} from ${versions}`);
  }

  /**
   * Finishes a state transfer. The transferred table becomes durable only here, so a restart during the transfer loses
   * it.
   */
  #complete(config: Config): void {
    const { acceptor } = this;
    for (const sync of this.#unsynced.splice(0)) sync();
    const entries = new Map(Array.from(acceptor.keys, ([key, entry]) => [key, { ...entry }]));
    this.#store = { entries, lowWater: acceptor.lowWater };
    this.syncedEpoch = config.epoch;
    this.#world.cores.adopt(acceptor, config, this.syncedEpoch);
    this.#world.count('transfers');
    this.#world.trace(this.#node.index, 'is complete', config.epoch, () => `in epoch ${config.epoch}`);
    this.#world.membership.checkCopies();
    this.#observeAgain();
  }

  #onChanged(key: Key): void {
    this.#changes.set(key, (this.#changes.get(key) ?? 0) + 1);
  }

  #observeAgain(): void {
    this.#world.cores.withdrawObservations(this.acceptor);
    this.observeMatching(({ bind }) => this.#node.isOver(bind));
  }

  #step(message: RegisterRequest, reply: Reply): void {
    const { cores, invariants } = this.#world;
    const { acceptor } = this;
    this.#world.trace(this.#node.index, 'receives', message.ballot.round, () => describeMessage(message));
    const before = invariants.before(acceptor, message.key);
    const cell = acceptor.keys.get(message.key)?.cell;
    const effects: AcceptorEffect[] = [];
    cores.stepAcceptor(acceptor, message, effects);
    invariants.after(acceptor, message.key, before);
    for (const one of effects.flatMap((effect) => (effect.kind === 'persist' ? effect.then : [effect])))
      if (one.kind === 'reply') invariants.onReply(acceptor, message, one.message);
    const entry = acceptor.keys.get(message.key);
    if (entry?.cell !== cell) this.#onChanged(message.key);
    if (!acceptor.isDurable && entry !== undefined) invariants.onAccepted(message.key, entry, this.me);
    for (const effect of effects) this.#perform(effect, reply);
  }

  #perform(effect: AcceptorEffect, reply: Reply | null): void {
    switch (effect.kind) {
      case 'reply':
        reply?.(encodeReply(effect.message));
        break;
      case 'persist':
        this.#persist(effect, reply);
        break;
      case 'watch':
        if (this.#node.isOver(effect.cell.bind)) this.observeSoon(effect.key, effect.cell.created, 3);
        break;
      case 'eraseSoon':
        this.#node.eraseSoon(effect.key, effect.life);
        break;
      case 'learned':
      case 'purged':
        this.#observeKeyLifetimes();
        break;
    }
  }

  /** Syncs records in order, after a delay. If the member stops first, the records and their replies are lost. */
  #persist(effect: AcceptorEffect & { kind: 'persist' }, reply: Reply | null): void {
    const { record, then } = effect;
    const entry = record.kind === 'entry' ? { ...record.entry } : null;
    const sync = (): void => {
      if (record.kind === 'purged') {
        this.#store.entries.delete(record.key);
        this.#store.lowWater = record.lowWater;
      } else if (entry !== null) {
        this.#store.entries.set(record.key, entry);
        this.#world.invariants.onAccepted(record.key, entry, this.me);
      }
      for (const inner of then) this.#perform(inner, reply);
    };
    this.#unsynced.push(sync);
    this.#world.schedule.after(SYNC_MS, () => {
      if (this.#unsynced[0] !== sync) return;
      this.#unsynced.shift();
      sync();
    });
  }

  /** Schedules an observation of the lifetime's end for each live cell that matches, even if it was observed before. */
  observeMatching(onlyIf: (cell: NonNullable<Entry['cell']>) => boolean): void {
    for (const [key, { cell }] of this.acceptor.keys) {
      if (cell !== null && cell.live && onlyIf(cell)) this.observeSoon(key, cell.created, 15);
    }
  }

  #observeKeyLifetimes(): void {
    this.observeMatching((cell) => cell.bind?.key != null && this.#node.isOver(cell.bind));
  }

  observeSoon(key: Key, life: Ballot, maxMs: number): void {
    const { schedule, cores, invariants } = this.#world;
    schedule.after(this.#node.random.between(0, maxMs), () => {
      if (this.#node.member !== this) return;
      const effects: AcceptorEffect[] = [];
      cores.observe(this.acceptor, key, life, effects);
      if (effects.length > 0) {
        this.#world.trace(this.#node.index, 'observes', life.round, () => `the end of ${key}`);
        invariants.onObservation(key, life, this.me);
      }
      for (const effect of effects) this.#perform(effect, null);
    });
  }

  toString(): string {
    const { epoch, active } = this.acceptor;
    return `${this.id} at epoch ${epoch} (${active ? 'votes' : 'does not vote'}, synced in ${this.syncedEpoch})`;
  }
}
