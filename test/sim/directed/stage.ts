/**
 * Runs members and proposers under the full control of a script, without timers, randomness or a network. Every message
 * stays available after it was sent. The script chooses the next message, its recipients, and whether the replies
 * arrive. At the end, the lineage and linearizability are checked. A step that breaks an invariant throws a
 * `Violation`.
 *
 * An impossible step, such as the delivery of a message that was never sent, does nothing. This lets one script take
 * different paths with and without its rule.
 */
import { describeCell } from '../describe.ts';
import { History } from '../history.ts';
import { Invariants } from '../invariants.ts';
import { memberIndexOf } from '../../../kv/paxos/quorum.ts';
import type { Acceptor, AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import { describeBallot, lowWaterAbove } from '../../../kv/paxos/ballot.ts';
import { bindOf, EMPTY, NOTHING_HELD, type Change } from '../../../kv/paxos/change.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import type { Ballot, Bind, Cell, Config, Member, Lifetime, RegisterRequest } from '../../../kv/paxos/messages.ts';
import type { Operation } from '../../../kv/paxos/operation.ts';
import type { Proposer, ProposerEffect } from '../../../kv/paxos/proposer-state.ts';
import { isComplete, type Progress, type SourceState } from '../../../kv/paxos/transfer.ts';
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

interface ScriptedProposer {
  readonly proposer: Proposer;
  readonly sent: Sent[];
}

export interface StageOptions {
  readonly off?: readonly ShellRule[] | undefined;
  /** Receives one line per event. */
  readonly trace?: (line: string) => void;
}

/** Returns the configuration entry for the member with this letter. */
export function memberOf(name: string): Member {
  return { name, id: name };
}

export class Stage {
  newest: ClusterConfig;
  readonly #cores: Cores;
  readonly #off: readonly ShellRule[];
  readonly #trace: StageOptions['trace'];
  readonly #invariants = new Invariants();
  readonly #history = new History();
  readonly #acceptors = new Map<string, Acceptor>();
  readonly #syncedEpochs = new Map<string, number>();
  readonly #lostEpochs = new Map<string, number>();
  /** The states that each member has read from its sources and has not merged yet. */
  readonly #copies = new Map<string, readonly SourceState[] | null>();
  readonly #preCopied = new Set<string>();
  readonly #proposers = new Map<string, ScriptedProposer>();
  readonly #open = new Map<Operation, HistoryOperation | null>();
  readonly #erases = new Map<number, true>();
  #ids = 0;
  #nowMs = 0;

  /** `members` contains one letter for each initial member. */
  constructor(cores: Cores, members: string, { off = [], trace }: StageOptions) {
    this.#trace = trace;
    this.#cores = cores;
    this.#off = off;
    this.newest = firstConfig('c', members.length, [...members].map(memberOf), 'memory');
    this.#invariants.onConfig(this.newest);
    for (const name of members) this.#syncedEpochs.set(name, 1);
    this.adopt(members);
  }

  /** Creates a proposer that is not a member. Its id is its character code, so within a round Z's ballot beats X's. */
  proposer(name: string, clock = 0): void {
    const base = this.#cores.createProposer(name.charCodeAt(0));
    const limits = {
      ...base.limits,
      attemptMs: ATTEMPT_MS,
      slowMsMin: 0,
      slowMsMax: 0,
      rereads: 0, // Repeated reads change no state.
      purges: true,
      deliversOnce: false,
    };
    const proposer: Proposer = { ...base, limits, clock };
    this.#proposers.set(name, { proposer, sent: [] });
    this.learnConfig(name);
  }

  put(name: string, isBound = false): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createPut(KEY, [id], isBound ? BIND : null, { tag: id }), 'put', id);
  }

  change(name: string): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createChange(KEY, appending(id), { tag: id }), 'change', id);
  }

  /** Starts a change that expects a new key, and so offers a fast cell. */
  create(name: string, isBound = false): Operation {
    const id = ++this.#ids;
    const operation = this.#cores.createChange(KEY, appending(id, isBound ? BIND : undefined), { tag: id });
    return this.#start(name, Object.assign(operation, { isKeyNew: true }), 'change', id);
  }

  /** Starts a change that does nothing if the key does not exist. */
  extend(name: string): Operation {
    const id = ++this.#ids;
    const change: Change = (cell, b) => (cell?.live ? appending(id)(cell, b) : { draft: null, result: null });
    return this.#start(name, this.#cores.createChange(KEY, change, { tag: id }), 'extend', id);
  }

  /** Starts a change that gives the key a new lifetime. */
  touch(name: string): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createChange(KEY, appending(id, BIND), { tag: id }), 'change', id);
  }

  read(name: string): Operation {
    const id = ++this.#ids;
    return this.#start(name, this.#cores.createRead(KEY, { tag: id }), 'read', id);
  }

  /** Starts an erase of the value that `holder` stores, after `observers` have observed the end of its lifetime. */
  erase(name: string, holder: string, observers: string): Operation | null {
    const cell = this.cellAt(holder);
    if (cell === null || !cell.live || cell.bind === null) return null;
    const life = this.observe(holder, observers);
    const creator = (cell.value as number[])[0] as number;
    if (!this.#erases.has(creator)) this.#history.call(KEY, -1, 'erase', creator);
    this.#erases.set(creator, true);
    return this.eraseAfter(name, life);
  }

  /** Lets `observers` observe the end of the lifetime that the key has at `holder`, and returns that lifetime. */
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

  /** Starts an erase for this lifetime without recording it in the history. */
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
        { kind: 'purge', epoch, key: 'other', ballot, lowWater: lowWaterAbove(ballot) },
        [],
      );
    }
  }

  /**
   * Delivers the proposer's newest request of this kind to each member, and returns the replies to the proposer. `nth`
   * selects an older request, where 0 is the first.
   */
  deliver(name: string, to: string, kind: RegisterRequest['kind'], nth = -1): void {
    for (const member of to) this.#deliver(name, member, kind, nth, true);
  }

  /** Works like `deliver`, but the replies are lost. */
  deliverSilently(name: string, to: string, kind: RegisterRequest['kind'], nth = -1): void {
    for (const member of to) this.#deliver(name, member, kind, nth, false);
  }

  /** Exchanges requests and replies with these members, until the proposer sends nothing new or only a hint. */
  round(name: string, to: string): void {
    const { sent } = this.#proposerNamed(name);
    for (let last = sent.at(-1); last !== undefined && !isHint(last); last = sent.at(-1)) {
      this.deliver(name, to, last.message.kind);
      if (sent.at(-1) === last) return;
    }
  }

  /** Times out the current attempt. The proposer decides with the replies that it has, or starts another attempt. */
  retry(name: string): void {
    const { sent } = this.#proposerNamed(name);
    const before = sent.length;
    for (let i = 0; i < 2 && sent.length === before; i++) {
      this.#nowMs += 2 * ATTEMPT_MS;
      this.runTimers(name);
    }
  }

  /** Runs the proposer's timers, so that it stops waiting for the slowest members. */
  runTimers(name: string): void {
    this.#propose(name, (proposer, out) => this.#cores.stepTime(proposer, this.#nowMs, out));
  }

  /** Notifies the proposer that it has lost its connections to these members. */
  disconnect(name: string, members: string): void {
    const { proposer } = this.#proposerNamed(name);
    for (const member of members) {
      const place = memberIndexOf(proposer.config as Config, memberOf(member));
      if (place < 0) continue;
      this.#propose(name, (_, out) => this.#cores.stepConnected(proposer, place, false, this.#nowMs, out));
    }
  }

  cellAt(member: string): Cell | null {
    return this.#at(member).keys.get(KEY)?.cell ?? null;
  }

  /** Decides the next configuration. No member or proposer knows it yet. */
  decide(step: Step): void {
    this.newest = this.#cores.nextConfig(this.newest, step);
    this.#trace?.(`epoch ${this.newest.epoch} is decided: ${JSON.stringify(step)}`);
    this.#invariants.onConfig(this.newest);
    this.#copies.clear();
    this.#checkCopies();
  }

  /** These members adopt the newest configuration. */
  adopt(members: string): void {
    for (const name of members) this.#cores.adopt(this.#at(name), this.newest, this.#syncedEpochs.get(name) ?? 0);
  }

  /** The member loses its table and keeps its id. */
  lose(name: string): void {
    this.#trace?.(`${name} loses its table`);
    this.#acceptors.delete(name);
    this.#copies.delete(name);
    this.#syncedEpochs.delete(name);
    if (!this.#off.includes('lost-epoch')) this.#lostEpochs.set(name, this.newest.epoch);
    this.adopt(name);
  }

  /** All members lose their tables, and the cluster restarts empty in the next epoch. */
  restartEmpty(): void {
    const { members } = this.newest;
    const names = members.map(({ id }) => id).join('');
    for (const name of names) this.lose(name);
    this.#history.answer(this.#history.call(KEY, -1, 'lost'), null);
    this.decide({ kind: 'restart', members });
    for (const name of names) this.transfer(name, names);
  }

  /** The proposer learns the configuration of this epoch, which defaults to the newest. */
  learnConfig(name: string, e: number = this.newest.epoch): void {
    const config = this.#invariants.configAt(e);
    const all = (1 << config.members.length) - 1;
    this.#propose(name, (proposer, out) => this.#cores.stepConfig(proposer, config, all, this.#nowMs, out));
  }

  /** A node that is not a member yet copies the key. Its state transfer then treats the key as changed (7.9). */
  preCopy(name: string, sources: string): void {
    this.#cores.applyTransfer(this.#at(name), this.newest, this.#statesOf(sources), [KEY]);
    this.#preCopied.add(name);
  }

  /** If the member needs a state transfer, it reads the key from as many candidates as it needs, in this order. */
  copy(name: string, candidates: string): void {
    this.adopt(this.#off.includes('seal') ? name : name + candidates);
    if (this.#at(name).isComplete || this.#lostEpochs.get(name) === this.newest.epoch) return;
    this.#copies.set(name, this.#cores.selectSources(this.newest, this.#statesOf(candidates)));
  }

  /** The member merges what it has read, which completes its state transfer. */
  merge(name: string): void {
    const states = this.#copies.get(name) ?? null;
    if (states === null) return;
    this.#copies.delete(name);
    if (this.#preCopied.delete(name) && !this.#off.includes('replace-keys')) this.#at(name).keys.delete(KEY);
    this.#cores.applyTransfer(this.#at(name), this.newest, states, [KEY]);
    this.#trace?.(`${name} completes its state transfer and holds ${describeCell(this.cellAt(name))}`);
    this.#syncedEpochs.set(name, this.newest.epoch);
    this.adopt(name);
    this.#checkCopies();
  }

  transfer(name: string, candidates: string): void {
    this.copy(name, candidates);
    this.merge(name);
  }

  /** Runs the final checks. Throws a `Violation`. */
  finish(): void {
    this.#invariants.finish();
    this.#history.finish();
  }

  #statesOf(candidates: string): (SourceState & Progress)[] {
    return [...candidates].map((id) => {
      const { lowWater, keys } = this.#at(id);
      const entries = Array.from(keys, ([key, entry]) => [key, { ...entry }] as const);
      return { id, syncedEpoch: this.#syncedEpochs.get(id) ?? 0, lowWater, entries };
    });
  }

  #checkCopies(): void {
    const complete = this.newest.members.filter(({ id }) =>
      isComplete(this.newest, { id, syncedEpoch: this.#syncedEpochs.get(id) ?? 0 }),
    );
    this.#invariants.checkCopies(
      this.newest,
      complete.map(({ id }) => this.#at(id)),
    );
  }

  #at(name: string): Acceptor {
    let acceptor = this.#acceptors.get(name);
    if (acceptor === undefined) {
      acceptor = this.#cores.createAcceptor(memberOf(name), false);
      this.#acceptors.set(name, acceptor);
    }
    return acceptor;
  }

  #proposerNamed(name: string): ScriptedProposer {
    const actor = this.#proposers.get(name);
    if (actor === undefined) throw new Error(`The script has not created the proposer ${name}.`);
    return actor;
  }

  #start(name: string, operation: Operation, kind: HistoryOperation['kind'] | null, id: number): Operation {
    this.#trace?.(`${name} starts ${kind ?? operation.kind} ${id}`);
    this.#open.set(operation, kind === null ? null : this.#history.call(KEY, id, kind));
    this.#propose(name, (proposer, out) => this.#cores.startOperation(proposer, operation, this.#nowMs, out));
    return operation;
  }

  #deliver(name: string, to: string, kind: RegisterRequest['kind'], nth: number, isAnswered: boolean): void {
    const fitting = this.#proposerNamed(name).sent.filter((s) => s.to === to && s.message.kind === kind);
    const sent = fitting.at(nth);
    if (sent === undefined) return;
    const acceptor = this.#at(to);
    const before = this.#invariants.before(acceptor, KEY);
    const effects: AcceptorEffect[] = [];
    this.#cores.stepAcceptor(acceptor, sent.message, effects);
    this.#trace?.(
      `${to} receives ${kind} ${describeBallot(sent.message.ballot)} and holds ${describeCell(this.cellAt(to))}`,
    );
    this.#invariants.after(acceptor, KEY, before);
    const entry = acceptor.keys.get(KEY);
    if (entry !== undefined) this.#invariants.onAccepted(KEY, entry, acceptor.me);
    for (const effect of effects) {
      if (effect.kind !== 'reply') continue;
      this.#invariants.onReply(acceptor, sent.message, effect.message);
      if (!isAnswered) continue;
      this.#propose(name, (proposer, out) => this.#cores.stepReply(proposer, effect.message, this.#nowMs, out));
    }
  }

  #propose(name: string, step: (proposer: Proposer, out: ProposerEffect[]) => void): void {
    const actor = this.#proposerNamed(name);
    const out: ProposerEffect[] = [];
    step(actor.proposer, out);
    for (const effect of out) {
      if (effect.kind === 'send') {
        this.#checkRequest(actor.proposer, effect.message);
        this.#send(actor, effect.message, effect.to);
      } else if (effect.kind === 'hint') {
        if (effect.message.kind === 'purge') this.#invariants.onForget(KEY, effect.message.ballot);
        this.#send(actor, effect.message, -1);
      } else if (effect.kind === 'backOff') effect.operation.wakeAtMs = this.#nowMs;
      else if (effect.kind === 'answer') this.#answer(effect.operation, effect.outcome);
    }
  }

  #checkRequest(proposer: Proposer, message: RegisterRequest): void {
    if (message.kind !== 'prepare' && message.kind !== 'accept') return;
    const operation = proposer.running.get(message.ballot.round) as Operation;
    // The ballot of a Prepare whose fast cell is chosen passes to the next change (3.16).
    const at = (message.kind === 'prepare' ? message.fast?.created : undefined) ?? message.ballot;
    this.#invariants.onBallot(KEY, at, operation);
    const cell = message.kind === 'prepare' ? message.fast : message.cell;
    if (cell === null) return;
    this.#invariants.onOffer(KEY, at, message.kind === 'prepare', cell);
    if (operation.kind === 'erase' && !cell.live && operation.offer !== null && operation.life !== null)
      this.#invariants.onEraseProposed(KEY, operation.life, message.epoch);
  }

  #send(actor: ScriptedProposer, message: RegisterRequest, places: number): void {
    const { members: M } = actor.proposer.config as Config;
    M.forEach((m, place) => {
      if ((places & (1 << place)) !== 0) actor.sent.push({ to: m.name, message });
    });
  }

  #answer(operation: Operation, outcome: Outcome): void {
    const called = this.#open.get(operation) ?? null;
    this.#open.delete(operation);
    if (called === null) return;
    this.#trace?.(`${called.kind} ${called.id} ends as ${outcome.kind}`);
    if (outcome.kind === 'no_quorum') this.#history.withdraw(KEY, called);
    else if (outcome.kind === 'applied') this.#history.answer(called, undefined);
    else if (outcome.kind === 'ok') {
      const isRead = operation.kind === 'read';
      this.#history.answer(called, isRead ? valueOf(outcome.cell) : (outcome.result as Value));
    }
  }
}

function isHint({ message }: Sent): boolean {
  return message.kind === 'chosen' || message.kind === 'purge';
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
