/**
 * A deterministic cluster of acceptors and proposers for tests of the step functions. Messages stay in a queue until
 * the test delivers or drops them, and time advances only on request.
 */
import { firstConfig } from '../../../kv/membership/config.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { createAcceptor, stepAcceptor } from '../../../kv/paxos/acceptor.ts';
import { createProposer, startOperation, stepReply, stepTime } from '../../../kv/paxos/proposer.ts';
import { adopt } from '../../../kv/paxos/transfer.ts';
import type { Acceptor, AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import { createChange, type Operation } from '../../../kv/paxos/operation.ts';
import type { Proposer, ProposerEffect, ProposerLimits } from '../../../kv/paxos/proposer-state.ts';
import type { Cell, Config, Member, RegisterReply, RegisterRequest } from '../../../kv/paxos/messages.ts';

export interface InFlight {
  readonly proposer: number;
  readonly member: number;
  /** A request to the member, or the member's reply. */
  readonly message: RegisterRequest | RegisterReply;
  readonly isReply: boolean;
}

export function configOf(size: number, epoch = 1): ClusterConfig {
  const members = Array.from({ length: size }, (_, i) => ({ name: `n${i}`, id: `r${i}` }));
  return { ...firstConfig('c', size, members, 'memory'), epoch };
}

/** Proposer i runs on member i and has the id 10 * (i + 1). */
export class SmallCluster {
  config: ClusterConfig;
  readonly acceptors: Acceptor[] = [];
  readonly proposers: Proposer[] = [];
  readonly outcomes: Map<Operation, Outcome> = new Map();
  /** The newer configurations that proposers have learned from members. */
  readonly adopted: Config[] = [];
  inFlight: InFlight[] = [];
  /** The number of messages between different nodes. Hints are counted separately in `hints`. */
  messages = 0;
  hints = 0;
  /** The same count as `messages`, by the proposer that sent the request or received the reply. */
  messagesOf: number[] = [];
  nowMs = 0;

  constructor(members: number, limits?: Partial<ProposerLimits>) {
    this.config = configOf(members);
    for (let i = 0; i < members; i++) {
      const acceptor = createAcceptor(this.config.members[i] as Member, false);
      adopt(acceptor, this.config, 1);
      this.acceptors.push(acceptor);
      const base = createProposer(10 * (i + 1));
      const proposer: Proposer = { ...base, limits: { ...base.limits, ...limits } };
      proposer.config = this.config;
      proposer.connected = (1 << members) - 1;
      this.proposers.push(proposer);
    }
  }

  start(proposer: number, operation: Operation): Operation {
    // The acceptor and the proposer of a node share one logical clock.
    const own = this.proposers[proposer] as Proposer;
    own.clock = Math.max(own.clock, (this.acceptors[proposer] as Acceptor).clock);
    this.#propose(proposer, (out) => startOperation(this.proposers[proposer] as Proposer, operation, this.nowMs, out));
    return operation;
  }

  /** Runs an operation to completion by delivering all messages in order. A read also gets one backoff. */
  finish(proposer: number, operation: Operation): Outcome {
    this.start(proposer, operation);
    this.deliverAll();
    if (operation.kind === 'read' && operation.phase === 'waiting') {
      this.pass(proposer, operation.wakeAtMs - this.nowMs);
      this.deliverAll();
    }
    return this.outcomeOf(operation);
  }

  /** Lets a started operation make further attempts until it completes. */
  retry(proposer: number, operation: Operation): Outcome {
    for (let i = 0; i < 10 && !this.outcomes.has(operation); i++) {
      this.pass(proposer, operation.wakeAtMs - this.nowMs);
      this.deliverAll();
    }
    return this.outcomeOf(operation);
  }

  outcomeOf(operation: Operation): Outcome {
    const outcome = this.outcomes.get(operation);
    if (outcome === undefined) throw new Error(`the ${operation.kind} has no outcome yet (${operation.phase})`);
    return outcome;
  }

  /** Delivers the oldest matching message. Returns false if no message matches. */
  deliverOne(matches: (m: InFlight) => boolean = () => true): boolean {
    const at = this.inFlight.findIndex(matches);
    if (at < 0) return false;
    const [m] = this.inFlight.splice(at, 1) as [InFlight];
    if (m.isReply) {
      const reply = m.message as RegisterReply;
      this.#propose(m.proposer, (out) => stepReply(this.proposers[m.proposer] as Proposer, reply, this.nowMs, out));
      return true;
    }
    const effects: AcceptorEffect[] = [];
    stepAcceptor(this.acceptors[m.member] as Acceptor, m.message as RegisterRequest, effects);
    for (const effect of effects) {
      if (effect.kind === 'reply') this.#send({ ...m, message: effect.message, isReply: true });
    }
    return true;
  }

  deliverAll(matches: (m: InFlight) => boolean = () => true): void {
    while (this.deliverOne(matches));
  }

  drop(matches: (m: InFlight) => boolean): void {
    this.inFlight = this.inFlight.filter((m) => !matches(m));
  }

  /** Advances time for one proposer, which ends its backoffs and its waits for slow members. */
  pass(proposer: number, ms: number): void {
    this.nowMs += ms;
    this.#propose(proposer, (out) => stepTime(this.proposers[proposer] as Proposer, this.nowMs, out));
  }

  cellAt(member: number, key: string): Cell | null {
    return this.acceptors[member]?.keys.get(key)?.cell ?? null;
  }

  #propose(proposer: number, step: (out: ProposerEffect[]) => void): void {
    const out: ProposerEffect[] = [];
    step(out);
    for (const effect of out) {
      if (effect.kind === 'adopt') this.adopted.push(effect.config);
      if (effect.kind === 'answer') this.outcomes.set(effect.operation, effect.outcome);
      if (effect.kind !== 'send' && effect.kind !== 'hint') continue;
      for (let member = 0; member < this.config.members.length; member++) {
        if (effect.kind === 'send' && (effect.to & (1 << member)) === 0) continue;
        if (effect.kind === 'hint' && member !== proposer) this.hints += 1;
        this.#send({ proposer, member, message: effect.message, isReply: false });
      }
    }
  }

  #send(m: InFlight): void {
    this.inFlight.push(m);
    if (m.proposer === m.member || m.message.kind === 'chosen' || m.message.kind === 'purge') return;
    this.messages += 1;
    this.messagesOf[m.proposer] = (this.messagesOf[m.proposer] ?? 0) + 1;
  }
}

/** Returns the result of a successful outcome, and throws for any other outcome. */
export function resultOf(outcome: Outcome): unknown {
  if (outcome.kind !== 'ok') throw new Error(`Expected the outcome ok, but got ${outcome.kind}.`);
  return outcome.result;
}

/** Creates a change that appends a letter to the string at the key `k`. */
export function append(letter: string): Operation {
  return createChange('k', (cell) => ({
    draft: { live: true, value: ((cell?.value ?? '') as string) + letter, bind: null },
    result: null,
  }));
}
