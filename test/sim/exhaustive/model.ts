/**
 * Generates the successors of a state:
 *
 * - Any message that was ever sent arrives, possibly again. A lost message is one that never arrives.
 * - An operation continues after replies or timeouts.
 * - A member observes the end of a lifetime.
 * - A member adopts a configuration or takes a step of a state transfer (epochs.ts).
 *
 * To reduce the number of states, a step that only sends is combined with the first arrival of its message. The step is
 * invisible until then, and the latest possible call time gives the strictest linearizability check.
 */
import { isLower } from '../../../kv/paxos/ballot.ts';
import { quorumSize } from '../../../kv/paxos/quorum.ts';
import { expandEpochs } from './epochs.ts';
import { Members } from './members.ts';
import { memberNumber } from './names.ts';
import type { Narrator } from './narrator.ts';
import { Properties } from './properties.ts';
import { ENDED, UNSTARTED } from './proposal-step.ts';
import { Proposals } from './proposals.ts';
import { copyMember, copyState, decode, encodeHead, encodeMember, initialState, join, withNumber } from './state.ts';
import { NO_REPLY, InternTables } from './intern-tables.ts';
import type { Config } from '../../../kv/paxos/messages.ts';
import type { Cores } from '../cores.ts';
import type { MemberStep } from './members.ts';
import type { ProposalStep } from './proposal-step.ts';
import type { OperationPlan, Scope } from './scenario.ts';
import type { MemberState, Shape, State } from './state.ts';

/** Receives each successor state, and its violation if it has one. */
export type Emit = (text: string, violation: string | null) => void;

export interface Arrival {
  readonly step: MemberStep;
  readonly next: MemberState;
  readonly chosen: State | null;
  readonly violation: string | null;
}

export class Model {
  readonly tables: InternTables = new InternTables();
  readonly members: Members;
  readonly proposals: Proposals;
  readonly properties: Properties;
  readonly variant: Scope;
  readonly shape: Shape;
  /** Set while a trace is being described, and null during the search. */
  narrator: Narrator | null = null;
  readonly #proposerOf: readonly number[];
  readonly #sharesProposer: readonly boolean[];
  readonly #alike: readonly (readonly [number, number])[];
  #emit: Emit = () => undefined;
  #blocks: readonly string[] = [];
  #head: string = '';

  constructor(cores: Cores, variant: Scope) {
    this.variant = variant;
    const count = new Set(variant.configs.flatMap(({ members }) => members.map(({ id }) => id))).size;
    const proposers = [...new Set(variant.operations.map(({ p }) => p))];
    this.#proposerOf = variant.operations.map(({ p }) => proposers.indexOf(p));
    this.#sharesProposer = variant.operations.map(({ p }) => variant.operations.filter((o) => o.p === p).length > 1);
    this.shape = { operations: variant.operations.length, proposers: proposers.length, members: count };
    this.#alike = variant.alike ?? (variant.configs.length === 1 ? [[0, count]] : []);
    this.members = new Members(cores, this.tables);
    this.proposals = new Proposals(cores, this.tables, variant, count);
    this.properties = new Properties(variant, this.tables);
  }

  initial(): State {
    const first = this.variant.configs[0] as Config;
    const acceptors = Array.from({ length: this.shape.members }, (_, m) => this.members.initial(m, first));
    return initialState(this.shape, acceptors);
  }

  /** Encodes a state in its canonical form. */
  encode(state: State): string {
    return join(encodeHead(state), state.members.map(encodeMember), this.#alike, null);
  }

  expand(text: string, emit: Emit): void {
    const { state, head, blocks } = decode(text, this.shape);
    this.#emit = emit;
    this.#head = head;
    this.#blocks = blocks;
    for (let m = 0; m < this.shape.members; m++) {
      for (const request of state.sent) this.#deliver(state, m, request, true);
      this.#observe(state, m);
    }
    for (let slot = 0; slot < this.shape.operations; slot++) this.#proceed(state, slot);
    if (this.variant.configs.length > 1) expandEpochs(this, state);
  }

  /** Emits the steps that the operation can take next. */
  #proceed(state: State, slot: number): void {
    const core = state.cores[slot] as number;
    if (core === ENDED) return;
    if (core === UNSTARTED) return this.#start(state, slot);
    for (const step of this.nextSteps(state, slot)) this.#take(state, slot, step);
    if (this.proposals.hasEnded(core)) return;
    for (const config of this.variant.configs) {
      if (config.epoch <= this.proposals.epochOf(core)) continue;
      for (const step of this.proposals.learn(slot, core, this.#cacheOf(state, slot), config))
        this.#take(state, slot, step);
    }
  }

  #start(state: State, slot: number): void {
    const plan = this.#plan(slot);
    for (const before of plan.after ?? []) if (!this.proposals.hasEnded(state.cores[before] as number)) return;
    for (const life of this.#targets(state, plan)) {
      const called = this.called(state, slot, life);
      for (const config of this.variant.configs) {
        for (const step of this.begin(called, slot, config, life)) this.#take(called, slot, step);
      }
    }
  }

  /** Returns the state after the operation has been called. */
  called(from: State, slot: number, life: number): State {
    const state = copyState(from);
    if (this.#plan(slot).kind !== 'collect') state.called[slot] = 1 + this.#answeredMask(from);
    state.targets[slot] = life + 1;
    return state;
  }

  begin(state: State, slot: number, config: Config, life: number): readonly ProposalStep[] {
    if ((this.#plan(slot).rounds[config.epoch - 1] ?? []).length === 0) return [];
    return this.proposals.start(slot, this.#cacheOf(state, slot), config, life);
  }

  /** Returns the visible steps that an operation can take after its waiting replies and timeouts. */
  nextSteps(state: State, slot: number): readonly ProposalStep[] {
    const marks = state.members.map((member) => member.marks[slot] as number);
    const replies = state.members.map((member) => member.replies[slot] as number[]);
    return this.proposals.nextSteps(slot, state.cores[slot] as number, this.#cacheOf(state, slot), marks, replies);
  }

  #cacheOf(state: State, slot: number): number {
    return state.caches[this.#proposerOf[slot] as number] as number;
  }

  /** For an erase, returns the incarnations whose end was observed. For other operations, returns -1. */
  #targets(state: State, plan: OperationPlan): readonly number[] {
    if (plan.kind !== 'erase') return [-1];
    return [...new Set(state.members.flatMap((member) => member.observed))];
  }

  #answeredMask(state: State): number {
    let mask = 0;
    state.answers.forEach((answer, slot) => {
      const kind = this.tables.answers.at(answer)?.kind;
      if (kind === 'ok' || kind === 'applied') mask |= 1 << slot;
    });
    return mask;
  }

  #take(from: State, slot: number, step: ProposalStep): void {
    const state = this.taken(from, slot, step);
    this.narrator?.push(() => this.narrator?.proposal(slot, step) ?? '');
    let violation = step.violation ?? (step.erases < 0 ? null : this.#checkErase(state, step.erases));
    if (step.answer !== 0) violation ??= this.properties.check(state);
    if (step.answer !== 0 || violation !== null || this.#sharesProposer[slot]) this.#emitState(state, violation);
    if (step.answer === 0 && violation === null) {
      for (let m = 0; m < this.shape.members; m++) {
        for (const request of step.sent) this.#deliver(state, m, request, false);
      }
      this.#proceed(state, slot);
    }
    this.narrator?.pop();
  }

  /** Returns the state after a visible step of an operation. */
  taken(from: State, slot: number, step: ProposalStep): State {
    const state = copyState(from);
    state.cores[slot] = step.core;
    state.caches[this.#proposerOf[slot] as number] = step.cache;
    for (const request of step.sent) state.sent = withNumber(state.sent, request);
    state.members.forEach((member, m) => {
      const next = copyMember(member);
      const marks = step.marks[m] as number;
      next.marks[slot] = marks;
      next.replies[slot] = (member.replies[slot] as number[]).filter((r) =>
        this.proposals.isUseful(step.core, marks, r),
      );
      state.members[m] = next;
    });
    if (step.answer !== 0 && this.#plan(slot).kind !== 'collect') state.answers[slot] = step.answer;
    return state;
  }

  /** Checks that an erase targets a lifetime that can end, and that a quorum has observed the end. */
  #checkErase(state: State, life: number): string | null {
    const { creator } = this.tables.lives.at(life);
    if (this.#plan(creator).mortal !== true)
      return `the value of operation ${creator} was erased, although its lifetime has not ended`;
    const observers = state.members.filter((member) => member.observed.includes(life)).length;
    const { size } = this.variant.configs[0] as Config;
    return observers >= quorumSize(size) ? null : `an erase was proposed with only ${observers} observations`;
  }

  /**
   * Delivers a request to member `m`. `isAlone` means that the state is unchanged since it was decoded, so only this
   * member has to be encoded again.
   */
  #deliver(state: State, m: number, request: number, isAlone: boolean): void {
    const arrived = this.arrived(state, m, request);
    if (arrived === null) return;
    const { step, next, chosen } = arrived;
    this.narrator?.push(() => this.narrator?.delivery(m, request, step) ?? '');
    if (chosen !== null) {
      this.#emitState(chosen, arrived.violation ?? this.properties.check(chosen));
    } else if (isAlone && this.narrator === null) {
      const blocks = [...this.#blocks];
      blocks[m] = encodeMember(next);
      this.#emit(join(this.#head, blocks, this.#alike, null), arrived.violation);
    } else {
      const changed = copyState(state);
      changed.members[m] = next;
      this.#emitState(changed, arrived.violation);
    }
    this.narrator?.pop();
  }

  /**
   * Returns the effect of a request on a member, or null if it has no relevant effect. If a cell becomes chosen,
   * `chosen` is the complete next state.
   */
  arrived(state: State, m: number, request: number): Arrival | null {
    const member = state.members[m] as MemberState;
    const isOnce = this.variant.once === true && this.variant.arrivesTwice !== true;
    if (isOnce && member.received.includes(request)) return null;
    const step = this.members.deliver(member.acceptor, request);
    const { slot, message } = this.tables.requests.at(request);
    const isReplyUseful =
      step.reply !== NO_REPLY &&
      !(member.replies[slot] as number[]).includes(step.reply) &&
      this.proposals.isUseful(state.cores[slot] as number, member.marks[slot] as number, step.reply);
    const accepts =
      step.accepted >= 0 && !member.accepted.includes(step.accepted) && !state.chosen.includes(step.accepted);
    if (step.state === member.acceptor && !isReplyUseful && !accepts) return null;
    const next = copyMember(member);
    next.acceptor = step.state;
    if (isOnce) next.received = withNumber(member.received, request);
    if (isReplyUseful) next.replies[slot] = withNumber(member.replies[slot] as number[], step.reply);
    let violation = step.violation;
    if (step.accepted >= 0) {
      this.#watch(next);
      if (
        step.isNew &&
        this.variant.forgets === true &&
        !isLower(this.properties.forgottenAt(state.sent), message.ballot)
      ) {
        violation ??= 'a ballot was accepted at or below that of a tombstone that may have been purged';
      }
    }
    if (accepts) next.accepted = withNumber(member.accepted, step.accepted);
    if (!accepts || !this.#isNowChosen(state, m, step.accepted)) return { step, next, chosen: null, violation };
    const chosen = copyState(state);
    chosen.chosen = withNumber(state.chosen, step.accepted);
    chosen.members[m] = next;
    for (let other = 0; other < chosen.members.length; other++) forgetAcceptance(chosen, other, step.accepted);
    return { step, next, chosen, violation };
  }

  #isNowChosen(state: State, m: number, offer: number): boolean {
    const { b, fast } = this.tables.offers.at(offer);
    const config = this.variant.configs[b.epoch - 1] as Config;
    let count = 0;
    config.members.forEach(({ name }) => {
      const at = memberNumber(name);
      if (at === m || (state.members[at] as MemberState).accepted.includes(offer)) count += 1;
    });
    return count >= (fast ? config.members.length : quorumSize(config.size));
  }

  /** Starts to watch the lifetime of the member's cell. It may end at any time, even after the cell is replaced. */
  #watch(member: MemberState): void {
    const life = this.members.boundLife(member.acceptor);
    if (life < 0 || this.#plan(this.tables.lives.at(life).creator).mortal !== true) return;
    member.watched = withNumber(member.watched, life);
  }

  #observe(state: State, m: number): void {
    for (const life of (state.members[m] as MemberState).watched) {
      const changed = this.observed(state, m, life);
      if (changed === null) continue;
      this.narrator?.push(() => this.narrator?.observation(m, life) ?? '');
      this.#emitState(changed, null);
      this.narrator?.pop();
    }
  }

  /**
   * Returns the state after the member has observed the end of the incarnation's lifetime, or null if the core ignores
   * the observation or has already recorded it.
   */
  observed(state: State, m: number, life: number): State | null {
    const member = state.members[m] as MemberState;
    const acceptor = this.members.observe(member.acceptor, life);
    if (acceptor === member.acceptor) return null;
    const changed = copyState(state);
    changed.members[m] = { ...copyMember(member), acceptor, observed: withNumber(member.observed, life) };
    return changed;
  }

  /** Emits a state in which a member has changed without a request. epochs.ts uses this. */
  emitMemberChange(state: State, describe: (narrator: Narrator) => string): void {
    const { narrator } = this;
    narrator?.push(() => describe(narrator));
    for (const member of state.members) this.#watch(member);
    this.#emitState(state, null);
    narrator?.pop();
  }

  #emitState(state: State, violation: string | null): void {
    const order = this.narrator?.newOrder() ?? null;
    const text = join(encodeHead(state), state.members.map(encodeMember), this.#alike, order);
    this.#emit(text, violation);
  }

  #plan(slot: number): OperationPlan {
    return this.variant.operations[slot] as OperationPlan;
  }
}

function forgetAcceptance(state: State, m: number, offer: number): void {
  const member = state.members[m] as MemberState;
  if (!member.accepted.includes(offer)) return;
  state.members[m] = { ...copyMember(member), accepted: member.accepted.filter((other) => other !== offer) };
}
