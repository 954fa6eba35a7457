/**
 * A stage for directed scripts: members and proposers without time, chance or a network of their own. Every message
 * that was ever sent stays at hand; a script says which one is delivered next, to whom, and whether the reply gets
 * through. Nothing happens by itself. At the end the invariants and the histories of the simulation judge what
 * happened.
 *
 * A step that is not possible (there is no such message, the operation is over) does nothing: with its rule on, a
 * script goes another way than with its rule off.
 */
import { History } from '../history.ts';
import { Invariants, Violation } from '../invariants.ts';
import { placeOf } from '../../../kv/paxos/quorum.ts';
import type { Acceptor, AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import { floorAbove } from '../../../kv/paxos/ballot.ts';
import { bindOf, EMPTY, NOTHING_HELD, type Change } from '../../../kv/paxos/change.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import type { Ballot, Bind, Cell, Config, Member, Lifetime, RegisterRequest } from '../../../kv/paxos/messages.ts';
import type { Operation } from '../../../kv/paxos/operation.ts';
import type { Proposer, ProposerEffect } from '../../../kv/paxos/proposer-state.ts';
import type { SourceState } from '../../../kv/paxos/transfer.ts';
import { firstConfig, type Step } from '../../../kv/membership/config.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import type { ShellRule } from '../controls/control.ts';
import type { Cores } from '../cores.ts';
import type { HistoryOperation, Value } from '../linearizable.ts';

const KEY = 'k';
const BIND: Lifetime = { pid: null, node: 'owner', key: null, until: null };
const ATTEMPT_MS = 100;

interface Sent {
  readonly to: string;
  readonly message: RegisterRequest;
}

interface Actor {
  readonly proposer: Proposer;
  readonly sent: Sent[];
}

/** The member of that letter, as configurations list it. */
export function memberOf(name: string): Member {
  return { name, id: name };
}

export class Stage {
  newest: ClusterConfig;
  readonly #cores: Cores;
  readonly #off: readonly ShellRule[];
  readonly #invariants = new Invariants();
  readonly #history = new History();
  readonly #acceptors = new Map<string, Acceptor>();
  readonly #syncedEpochs = new Map<string, number>();
  readonly #lostEpochs = new Map<string, number>();
  /** What each member has read from its sources and not merged yet. */
  readonly #copies = new Map<string, readonly SourceState[] | null>();
  readonly #actors = new Map<string, Actor>();
  readonly #open = new Map<Operation, HistoryOperation | null>();
  readonly #erases = new Map<number, true>();
  #ids = 0;
  #nowMs = 0;

  /** `members`: the letters of the initial members. */
  constructor(cores: Cores, members: string, off: readonly ShellRule[] = []) {
    this.#cores = cores;
    this.#off = off;
    this.newest = firstConfig('c', members.length, [...members].map(memberOf), 'memory');
    this.#invariants.onConfig(this.newest);
    for (const name of members) this.#syncedEpochs.set(name, 1);
    this.adopt(members);
  }

  /** A proposer outside of the members; the letter's place in the alphabet is its number, so Z's ballots beat X's. */
  proposer(name: string, clock = 0): void {
    const base = this.#cores.createProposer(name.charCodeAt(0));
    const limits = {
      ...base.limits,
      attemptMs: ATTEMPT_MS,
      slowMsMin: 0,
      slowMsMax: 0,
      rereads: 0, // they change nothing
      forgets: true,
      deliversOnce: false,
    };
    const proposer: Proposer = { ...base, limits, clock };
    this.#actors.set(name, { proposer, sent: [] });
    this.learns(name);
  }

  put(name: string, isBound = false): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createPut(KEY, [id], isBound ? BIND : null, { tag: id }), 'put', id);
  }

  change(name: string): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createChange(KEY, appending(id), { tag: id }), 'change', id);
  }

  /** A change that does nothing if the key does not exist. */
  extend(name: string): Operation {
    const id = ++this.#ids;
    const change: Change = (cell, b) => (cell?.live ? appending(id)(cell, b) : { draft: null, result: null });
    return this.#start(name, this.#cores.createChange(KEY, change, { tag: id }), 'extend', id);
  }

  /** A change that gives the key another lifetime. */
  touch(name: string): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createChange(KEY, appending(id, BIND), { tag: id }), 'change', id);
  }

  read(name: string): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createRead(KEY, { tag: id }), 'read', id);
  }

  /** Erases what this member holds; the members observe the end of its owner first. */
  erase(name: string, holder: string, observers: string): Operation | null {
    const cell = this.cellAt(holder);
    if (cell === null || !cell.live || cell.bind === null) return null;
    const life = this.observe(holder, observers);
    const creator = (cell.value as number[])[0] as number;
    if (!this.#erases.has(creator)) this.#history.call(KEY, -1, 'erase', creator);
    this.#erases.set(creator, true);
    return this.eraseAfter(name, life);
  }

  /** These see the end of what the key is bound to at one of them. */
  observe(holder: string, observers: string): Ballot {
    const { life } = (this.cellAt(holder) as Cell).bind as Bind;
    for (const one of observers) {
      const acceptor = this.#at(one);
      const effects: AcceptorEffect[] = [];
      this.#cores.observe(acceptor, KEY, life, effects);
      if (effects.length > 0) this.#invariants.onObservation(KEY, life, acceptor.me);
    }
    return life;
  }

  /** An erase for the end of that lifetime, which the history does not expect to have an effect. */
  eraseAfter(name: string, life: Ballot): Operation {
    return this.#start(name, this.#cores.createErase(KEY, life, { tag: -1 }), null, -1);
  }

  collect(name: string): Operation {
    return this.#start(name, this.#cores.createCollect(KEY, { tag: -1 }), null, -1);
  }

  /** These members purge the tombstone of another key, which they accepted in their current epoch at that round. */
  purgeOtherKey(members: string, round: number): void {
    for (const name of members) {
      const acceptor = this.#at(name);
      const { epoch } = acceptor;
      const ballot = { epoch, round, proposer: 1 };
      acceptor.keys.set('other', { ...NOTHING_HELD, promised: ballot, acceptedAt: ballot, cell: EMPTY, seen: null });
      this.#cores.stepAcceptor(
        acceptor,
        { kind: 'forget', epoch, key: 'other', ballot, floor: floorAbove(ballot) },
        [],
      );
    }
  }

  /** Delivers the newest request of this kind (or an older one: `nth` from the first) to each; replies come back. */
  deliver(name: string, to: string, kind: RegisterRequest['kind'], nth = -1): void {
    for (const member of to) this.#deliver(name, member, kind, nth, true);
  }

  /** The same, but the replies are lost. */
  deliverSilently(name: string, to: string, kind: RegisterRequest['kind'], nth = -1): void {
    for (const member of to) this.#deliver(name, member, kind, nth, false);
  }

  /** Whatever the proposer sent last goes to these and back, then what it sends on that, until it sends nothing new. */
  round(name: string, to: string): void {
    const { sent } = this.#actor(name);
    for (let last = sent.at(-1); last !== undefined && !isHint(last); last = sent.at(-1)) {
      this.deliver(name, to, last.message.kind);
      if (sent.at(-1) === last) return;
    }
  }

  /** What its present attempt waits for does not come: it decides with what it has, or begins the next one. */
  retry(name: string): void {
    const { sent } = this.#actor(name);
    const before = sent.length;
    for (let i = 0; i < 2 && sent.length === before; i++) {
      this.#nowMs += 2 * ATTEMPT_MS;
      this.goOn(name);
    }
  }

  /** It waits no longer for the slowest. */
  goOn(name: string): void {
    this.#propose(name, (proposer, out) => this.#cores.stepTime(proposer, this.#nowMs, out));
  }

  /** These members are cut off from the proposer, as it knows. */
  cut(name: string, members: string): void {
    const { proposer } = this.#actor(name);
    for (const member of members) {
      const place = placeOf(proposer.config as Config, memberOf(member));
      if (place < 0) continue;
      this.#propose(name, (_, out) => this.#cores.stepConnected(proposer, place, false, this.#nowMs, out));
    }
  }

  cellAt(member: string): Cell | null {
    return this.#at(member).keys.get(KEY)?.cell ?? null;
  }

  /** Decides the next configuration; nobody knows it yet. */
  decide(step: Step): void {
    this.newest = this.#cores.nextConfig(this.newest, step);
    this.#invariants.onConfig(this.newest);
    this.#copies.clear();
  }

  /** These members adopt the newest configuration. */
  adopt(members: string): void {
    for (const name of members) this.#cores.adopt(this.#at(name), this.newest, this.#syncedEpochs.get(name) ?? 0);
  }

  /** The member loses its table and keeps its id. */
  lose(name: string): void {
    this.#acceptors.delete(name);
    this.#copies.delete(name);
    this.#syncedEpochs.delete(name);
    if (!this.#off.includes('lost-epoch')) this.#lostEpochs.set(name, this.newest.epoch);
    this.adopt(name);
  }

  /** The proposer learns the configuration of that epoch (the newest). */
  learns(name: string, e: number = this.newest.epoch): void {
    const config = this.#invariants.configAt(e);
    const all = (1 << config.members.length) - 1;
    this.#propose(name, (proposer, out) => this.#cores.stepConfig(proposer, config, all, this.#nowMs, out));
  }

  /** The member reads the key from as many of these candidates as it needs, in this order, if it needs a transfer. */
  copy(name: string, candidates: string): void {
    this.adopt(this.#off.includes('seal') ? name : name + candidates);
    if (this.#at(name).isComplete || this.#lostEpochs.get(name) === this.newest.epoch) return;
    const states = [...candidates].map((id) => {
      const { floor, keys } = this.#at(id);
      const entries = Array.from(keys, ([key, entry]) => [key, { ...entry }] as const);
      return { id, syncedEpoch: this.#syncedEpochs.get(id) ?? 0, floor, entries };
    });
    this.#copies.set(name, this.#cores.selectSources(this.newest, states));
  }

  /** The member merges what it has read, which completes its state transfer. */
  merge(name: string): void {
    const states = this.#copies.get(name) ?? null;
    if (states === null) return;
    this.#copies.delete(name);
    this.#cores.merge(this.#at(name), this.newest, states, [KEY]);
    this.#syncedEpochs.set(name, this.newest.epoch);
    this.adopt(name);
  }

  transfer(name: string, candidates: string): void {
    this.copy(name, candidates);
    this.merge(name);
  }

  /** What was broken, or null. */
  judge(): string | null {
    try {
      this.#invariants.finish();
      this.#history.finish();
      return null;
    } catch (error) {
      if (error instanceof Violation) return error.message;
      throw error;
    }
  }

  #at(name: string): Acceptor {
    let acceptor = this.#acceptors.get(name);
    if (acceptor === undefined) {
      acceptor = this.#cores.createAcceptor(memberOf(name), false);
      this.#acceptors.set(name, acceptor);
    }
    return acceptor;
  }

  #actor(name: string): Actor {
    const actor = this.#actors.get(name);
    if (actor === undefined) throw new Error(`there is no proposer ${name}`);
    return actor;
  }

  #start(name: string, operation: Operation, kind: HistoryOperation['kind'] | null, id: number): Operation {
    this.#open.set(operation, kind === null ? null : this.#history.call(KEY, id, kind));
    this.#propose(name, (proposer, out) => this.#cores.startOperation(proposer, operation, this.#nowMs, out));
    return operation;
  }

  #deliver(name: string, to: string, kind: RegisterRequest['kind'], nth: number, isAnswered: boolean): void {
    const fitting = this.#actor(name).sent.filter((s) => s.to === to && s.message.kind === kind);
    const sent = fitting.at(nth);
    if (sent === undefined) return;
    const acceptor = this.#at(to);
    const before = this.#invariants.before(acceptor, KEY);
    const effects: AcceptorEffect[] = [];
    this.#cores.stepAcceptor(acceptor, sent.message, effects);
    this.#invariants.after(acceptor, KEY, before);
    const entry = acceptor.keys.get(KEY);
    if (entry !== undefined) this.#invariants.onAccepted(KEY, entry, acceptor.me);
    if (!isAnswered) return;
    for (const effect of effects) {
      if (effect.kind !== 'reply') continue;
      this.#propose(name, (proposer, out) => this.#cores.stepReply(proposer, effect.message, this.#nowMs, out));
    }
  }

  #propose(name: string, step: (proposer: Proposer, out: ProposerEffect[]) => void): void {
    const actor = this.#actor(name);
    const out: ProposerEffect[] = [];
    step(actor.proposer, out);
    for (const effect of out) {
      if (effect.kind === 'send') this.#send(actor, effect.message, effect.to);
      else if (effect.kind === 'hint') {
        if (effect.message.kind === 'forget') this.#invariants.onForget(KEY, effect.message.ballot);
        this.#send(actor, effect.message, -1);
      } else if (effect.kind === 'backOff') effect.operation.wakeAtMs = this.#nowMs;
      else if (effect.kind === 'answer') this.#answer(effect.operation, effect.outcome);
    }
  }

  #send(actor: Actor, message: RegisterRequest, places: number): void {
    if (message.kind === 'prepare' && message.fast !== null) {
      this.#invariants.onOffer(KEY, message.ballot, true, message.fast);
    } else if (message.kind === 'accept') this.#invariants.onOffer(KEY, message.ballot, false, message.cell);
    const { members: M } = actor.proposer.config as Config;
    M.forEach((m, place) => {
      if ((places & (1 << place)) !== 0) actor.sent.push({ to: m.name, message });
    });
  }

  #answer(operation: Operation, outcome: Outcome): void {
    const called = this.#open.get(operation) ?? null;
    this.#open.delete(operation);
    if (called === null) return;
    if (outcome.kind === 'no_quorum') this.#history.withdraw(KEY, called);
    else if (outcome.kind === 'applied') this.#history.answer(called, undefined);
    else if (outcome.kind === 'ok') {
      const isRead = operation.kind === 'read';
      this.#history.answer(called, isRead ? valueOf(outcome.cell) : (outcome.result as Value));
    }
  }
}

function isHint({ message }: Sent): boolean {
  return message.kind === 'chosen' || message.kind === 'forget';
}

function valueOf(cell: Cell | null): Value {
  return cell !== null && cell.live ? (cell.value as number[]) : null;
}

function appending(id: number, lifetime: Lifetime | null = null): Change {
  return (cell) => {
    const value = [...(valueOf(cell) ?? []), id];
    return { draft: { live: true, value, bind: lifetime ?? bindOf(cell) }, result: value };
  };
}
