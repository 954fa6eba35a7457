/**
 * The acceptors of a search, as interned states of one key. Each step runs the real core on a copy, once per distinct
 * state and message, and checks the invariants of a single member (PROTOCOL.md, 9.1).
 */
import { PlainEntries } from '../../../kv/paxos/entries.ts';
import { compareBallots, isLower, sameBallot } from '../../../kv/paxos/ballot.ts';
import { ballotText, cellText, Interner } from './intern.ts';
import { memberName, memberOf } from './names.ts';
import { NO_REPLY } from './intern-tables.ts';
import type { Acceptor, AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import type { Config, Entry, RegisterRequest } from '../../../kv/paxos/messages.ts';
import type { Progress, SourceState } from '../../../kv/paxos/transfer.ts';
import type { Cores } from '../cores.ts';
import type { InternTables } from './intern-tables.ts';

export const KEY = 'k';

export interface MemberStep {
  readonly state: number;
  readonly reply: number;
  /** The offer that the reply reports as accepted, or -1. */
  readonly accepted: number;
  /** Whether the acceptance differs from the member's previous acceptance. */
  readonly isNew: boolean;
  readonly violation: string | null;
}

type MemberAcceptor = Acceptor & { syncedEpoch: number };
type Page = Progress & SourceState;

const PAIRED = 0x10000;
/** An acceptor's clock before each step. It exceeds every round of a scenario, so that a decrease can be detected. */
const CLOCK = 1_000_000;

export class Members {
  readonly #cores: Cores;
  readonly #tables: InternTables;
  readonly #states: Interner<MemberAcceptor> = new Interner('states of members');
  readonly #pages: Interner<Page> = new Interner('pages');
  readonly #steps: Map<number, MemberStep> = new Map();
  readonly #observations: Map<number, number> = new Map();
  readonly #adoptions: Map<string, number> = new Map();

  constructor(cores: Cores, tables: InternTables) {
    this.#cores = cores;
    this.#tables = tables;
  }

  /** The members of the first configuration are complete in it. The other nodes know nothing. */
  initial(member: number, first: Config): number {
    const blank = this.#cores.createAcceptor(memberOf(member), false);
    if (!this.#cores.hasMember(first, blank.me.id)) return this.#keep({ ...blank, syncedEpoch: 0 });
    return this.adopt(this.#keep({ ...blank, syncedEpoch: 1 }), member, first);
  }

  at(state: number): MemberAcceptor {
    return this.#states.at(state);
  }

  pageAt(page: number): Page {
    return this.#pages.at(page);
  }

  /** Returns the incarnation that the member holds, or -1 if there is none or it has no lifetime. */
  boundLife(state: number): number {
    const cell = this.at(state).keys.get(KEY)?.cell ?? null;
    return cell === null || !cell.live || cell.bind === null ? -1 : this.#tables.life(cell);
  }

  deliver(state: number, request: number): MemberStep {
    const at = state * PAIRED + request;
    let step = this.#steps.get(at);
    if (step === undefined) {
      step = this.#deliver(state, this.#tables.requests.at(request).message);
      this.#steps.set(at, step);
    }
    return step;
  }

  #deliver(state: number, message: RegisterRequest): MemberStep {
    const before = this.at(state);
    const acceptor = this.#copy(state, 0);
    const effects: AcceptorEffect[] = [];
    this.#cores.stepAcceptor(acceptor, message, effects);
    const replied = effects.find((effect) => effect.kind === 'reply');
    const reply = replied?.kind === 'reply' ? replied.message : null;
    const entry = acceptor.keys.get(KEY);
    const violation = describeRegress(before, acceptor);
    const isAcceptance = reply?.kind === 'accepted' || reply?.kind === 'taken';
    const at = (message.kind === 'prepare' ? message.fast?.created : undefined) ?? message.ballot;
    let accepted = -1;
    if (isAcceptance && entry !== undefined && entry.cell !== null) {
      const cell = message.kind === 'accept' ? message.cell : entry.cell;
      accepted = this.#tables.offer(at, message.kind === 'prepare', cell);
    }
    const held = before.keys.get(KEY);
    const isNew = held === undefined || !sameBallot(held.acceptedAt, at) || held.fast !== (message.kind === 'prepare');
    const kept = reply === null ? NO_REPLY : this.#tables.reply(reply);
    return { state: this.#keep(acceptor), reply: kept, accepted, isNew, violation };
  }

  /** Returns the state after the member has observed the end of the incarnation's lifetime. */
  observe(state: number, life: number): number {
    const at = state * PAIRED + life;
    let after = this.#observations.get(at);
    if (after === undefined) {
      const acceptor = this.#copy(state, 0);
      this.#cores.observe(acceptor, KEY, this.#tables.lives.at(life).created, []);
      after = this.#keep(acceptor);
      this.#observations.set(at, after);
    }
    return after;
  }

  adopt(state: number, member: number, config: Config): number {
    const at = `${state} ${member} ${config.epoch}`;
    let after = this.#adoptions.get(at);
    if (after === undefined) {
      const acceptor = this.#copy(state, member);
      this.#cores.adopt(acceptor, config, acceptor.syncedEpoch);
      after = this.#keep(acceptor);
      this.#adoptions.set(at, after);
    }
    return after;
  }

  /** Whether the core would ever select this member as a source. The test offers it before members that qualify. */
  canServe(state: number, member: number, config: Config): boolean {
    const own = { id: memberName(member), syncedEpoch: this.at(state).syncedEpoch };
    return [config, config.prev as Config].some(({ members, syncEpoch }) => {
      const others = members.filter(({ id }) => id !== own.id).map(({ id }) => ({ id, syncedEpoch: syncEpoch }));
      const selects = (count: number) => this.#cores.selectSources(config, [own, ...others.slice(0, count)]);
      return [...others.keys(), others.length].some((count) => selects(count)?.includes(own));
    });
  }

  serve(state: number, member: number): number {
    const { syncedEpoch, lowWater, keys } = this.at(state);
    const page = { id: memberName(member), syncedEpoch, lowWater, entries: [...keys] };
    return this.#pages.id(pageText(page), () => page);
  }

  /** Returns the state after the member has completed its state transfer, or null if these pages are not enough. */
  merge(state: number, member: number, pages: readonly number[]): number | null {
    const config = this.at(state).config as Config;
    const sources = this.#cores.selectSources(
      config,
      pages.map((page) => this.pageAt(page)),
    );
    if (sources === null) return null;
    const acceptor = { ...this.#copy(state, member), syncedEpoch: config.epoch };
    this.#cores.applyTransfer(acceptor, config, sources, [KEY]);
    this.#cores.withdrawObservations(acceptor);
    return this.adopt(this.#keep(acceptor), member, config);
  }

  describe(state: number): string {
    return acceptorText(this.at(state));
  }

  describePage(page: number): string {
    return pageText(this.pageAt(page));
  }

  #copy(state: number, member: number): MemberAcceptor {
    const acceptor = this.at(state);
    const me = memberOf(member);
    const keys = new PlainEntries();
    const entry = acceptor.keys.get(KEY);
    if (entry !== undefined) keys.set(KEY, { ...entry });
    const memberIndex = acceptor.config?.members.findIndex(({ id }) => id === me.id) ?? -1;
    return { ...acceptor, me, memberIndex, keys, clock: CLOCK };
  }

  /** Interns the acceptor without its clock. The clock only affects ballots, and the scenario defines those. */
  #keep(acceptor: MemberAcceptor): number {
    return this.#states.id(acceptorText(acceptor), () => ({ ...acceptor, clock: 0 }));
  }
}

function acceptorText({ epoch, active, isComplete, syncedEpoch, lowWater, keys }: MemberAcceptor): string {
  const flags = `${active ? '' : ' inactive'}${isComplete ? '' : ' incomplete'}`;
  return `e${epoch}${flags} synced ${syncedEpoch} lowWater ${ballotText(lowWater)}: ${entryText(keys.get(KEY))}`;
}

function pageText({ id, syncedEpoch, lowWater, entries }: Page): string {
  return `${id} synced ${syncedEpoch} lowWater ${ballotText(lowWater)}: ${entryText([...entries][0]?.[1])}`;
}

function entryText(entry: Entry | undefined): string {
  if (entry === undefined) return 'unknown';
  const { promised, acceptedAt, fast, cell, chosen, acceptedEpoch: ae, lowWaterBefore: fl, seen } = entry;
  const held = `${fast ? 'fast ' : ''}${ballotText(acceptedAt)} ${cellText(cell)}${chosen ? ' chosen' : ''}`;
  return `promised ${ballotText(promised)} accepted ${held} acceptedEpoch ${ae} lowWaterBefore ${ballotText(fl)} seen ${seen === null ? '' : ballotText(seen)}`;
}

/** Checks that a step has kept the invariants of one acceptor, and returns the violation or null. */
function describeRegress(before: Acceptor, after: Acceptor): string | null {
  if (isLower(after.lowWater, before.lowWater)) return 'the low-water mark of a member decreased';
  if (after.epoch < before.epoch) return 'the epoch of a member decreased';
  if (after.clock < CLOCK) return 'the clock of a member decreased';
  const [was, is] = [before.keys.get(KEY), after.keys.get(KEY)];
  if (is === undefined) return null;
  if (was !== undefined && isLower(is.promised, was.promised)) return 'the promised ballot of a member decreased';
  if (compareBallots(is.acceptedAt, is.promised) > 0) return 'an acceptance is above the promise';
  if (was === undefined && isLower(is.promised, before.lowWater))
    return 'an entry was created below the low-water mark';
  return null;
}
