/**
 * Checks the invariants (PROTOCOL.md, 9) on the results and the chosen cells of a state. Many states share those, so
 * the verdicts are cached.
 */
import { compareBallots, isLower, sameBallot, ZERO } from '../../../kv/paxos/ballot.ts';
import { historyOf } from '../../../kv/paxos/change.ts';
import { findStaleVersion } from '../invariants.ts';
import { isLinearizable } from '../linearizable.ts';
import { ballotText, cellText } from './intern.ts';
import type { Ballot } from '../../../kv/paxos/messages.ts';
import type { HistoryOperation } from '../linearizable.ts';
import type { OperationPlan, Scope } from './scenario.ts';
import type { State } from './state.ts';
import type { Answer, Offer, InternTables } from './intern-tables.ts';

export class Properties {
  readonly #variant: Scope;
  readonly #tables: InternTables;
  readonly #verdicts: Map<string, string | null> = new Map();

  constructor(variant: Scope, tables: InternTables) {
    this.#variant = variant;
    this.#tables = tables;
  }

  /** Returns the violation, or null. The model calls this after every result and every newly chosen cell. */
  check(state: State): string | null {
    const { called, answers, chosen, sent } = state;
    const forgotten = this.forgottenAt(sent);
    const at = `${called.join()} ${answers.join()} ${state.targets.join()} ${chosen.join()} ${ballotText(forgotten)}`;
    let verdict = this.#verdicts.get(at);
    if (verdict === undefined) {
      verdict = this.#checkAnswers(state) ?? this.#checkChosen(state, forgotten);
      this.#verdicts.set(at, verdict);
    }
    return verdict;
  }

  /** Returns the ballot of the highest tombstone that a member may have purged, or ZERO. */
  forgottenAt(sent: readonly number[]): Ballot {
    let highest = ZERO;
    for (const request of sent) {
      const { message } = this.#tables.requests.at(request);
      if (message.kind === 'purge' && isLower(highest, message.ballot)) highest = message.ballot;
    }
    return highest;
  }

  #answer(state: State, slot: number): Answer | null {
    return this.#tables.answers.at(state.answers[slot] as number);
  }

  #checkAnswers(state: State): string | null {
    const history = this.#history(state);
    if (!isLinearizable(history)) return `the history is not linearizable:\n${describeHistory(history)}`;
    return this.#checkTokens(state);
  }

  /**
   * Builds a history for the linearizability check. A state records only which operations had ended before each call,
   * so any timestamps in that order will do.
   */
  #history(state: State): HistoryOperation[] {
    const history: HistoryOperation[] = [];
    const operations = new Map<number, HistoryOperation>();
    let stamp = 0;
    const answer = (slot: number): void => {
      const operation = operations.get(slot);
      const outcome = this.#answer(state, slot);
      if (operation === undefined || operation.answeredAt !== Infinity || outcome === null) return;
      operation.answeredAt = ++stamp;
      operation.result = outcome.result;
    };
    const order = state.called.map((mask, slot) => ({ mask, slot })).filter(({ mask }) => mask > 0);
    order.sort((a, b) => countBits(a.mask - 1) - countBits(b.mask - 1) || a.slot - b.slot);
    for (const { mask, slot } of order) {
      for (let other = 0; other < state.called.length; other++) if (((mask - 1) >> other) & 1) answer(other);
      const { kind } = this.#variant.operations[slot] as OperationPlan;
      const outcome = this.#answer(state, slot)?.kind;
      if (kind === 'collect' || outcome === 'no_quorum') continue;
      const aim = (state.targets[slot] as number) - 1;
      const target = aim < 0 ? -1 : this.#tables.lives.at(aim).creator;
      const operation = {
        id: slot,
        kind: kind === 'settle' ? ('read' as const) : kind,
        target,
        calledAt: ++stamp,
        answeredAt: Infinity,
        result: undefined,
      };
      operations.set(slot, operation);
      history.push(operation);
    }
    for (const slot of operations.keys()) if (isDefinite(this.#answer(state, slot))) answer(slot);
    return history;
  }

  /** Checks that no operation returns an older incarnation than an operation that had ended before it was called. */
  #checkTokens(state: State): string | null {
    for (let later = 0; later < state.called.length; later++) {
      const mask = (state.called[later] as number) - 1;
      const to = this.#answer(state, later)?.created ?? null;
      if (mask <= 0 || to === null) continue;
      for (let earlier = 0; earlier < state.called.length; earlier++) {
        const from = ((mask >> earlier) & 1) === 0 ? null : (this.#answer(state, earlier)?.created ?? null);
        if (from === null || !isLower(to, from)) continue;
        return `operation ${later} was called after ${earlier} answered, and got the older token ${ballotText(to)}`;
      }
    }
    return null;
  }

  /** Whether a reset lies between the two offers. Even then, no operation may be applied twice. */
  #hasResetBetween(earlier: Offer, later: Offer): boolean {
    return this.#variant.configs.some(({ resetEpoch }) => earlier.b.epoch < resetEpoch && resetEpoch <= later.b.epoch);
  }

  #checkChosen(state: State, forgotten: Ballot): string | null {
    const chosen = state.chosen.map((id) => this.#tables.offers.at(id));
    chosen.sort((a, b) => compareBallots(a.b, b.b) || Number(b.fast) - Number(a.fast));
    for (let i = 1; i < chosen.length; i++) {
      const [earlier, later] = [chosen[i - 1] as Offer, chosen[i] as Offer];
      if (this.#hasResetBetween(earlier, later)) continue;
      const broken = describeBreak(earlier, later, forgotten);
      if (broken !== null) return broken;
    }
    const lives = new Map<number, Ballot>();
    for (const { cell, b } of chosen) {
      if (!cell.live) continue;
      const value = cell.value as readonly number[];
      if (new Set(value).size !== value.length)
        return `an operation was applied twice: ${cellText(cell)} at ${ballotText(b)}`;
      for (const slot of value) {
        const created = lives.get(slot);
        if (created !== undefined && !sameBallot(created, cell.created)) {
          return `operation ${slot} was applied in two incarnations, ${ballotText(created)} and ${ballotText(cell.created)}`;
        }
        lives.set(slot, cell.created);
        const broken = describeFalseAnswer(slot, this.#answer(state, slot), cell.created);
        if (broken !== null) return broken;
        const result = this.#answer(state, slot)?.result ?? [];
        const before = (list: readonly number[]): string => list.slice(0, list.indexOf(slot)).join();
        if (result.includes(slot) && before(result) !== before(value))
          return `operation ${slot} reported [${result.join()}], but ${cellText(cell)} was chosen`;
      }
    }
    return findStaleVersion(chosen, this.#variant.configs);
  }
}

/** Checks that the result of an operation does not deny that the operation is part of a chosen cell. */
function describeFalseAnswer(slot: number, answer: Answer | null, created: Ballot): string | null {
  if (answer === null || answer.kind === 'unknown' || answer.kind === 'applied') return null;
  if (answer.kind === 'ok' && answer.result?.includes(slot) === true) return null;
  return `operation ${slot} reported no effect (${answer.kind}), but it was applied in incarnation ${ballotText(created)}`;
}

/** Checks that the later cell's history contains the earlier cell's newest change, unless a purge lies between them. */
function describeBreak(earlier: Offer, later: Offer, forgotten: Ballot): string | null {
  const newest = historyOf(earlier.cell)[0];
  const history = historyOf(later.cell);
  const wasPurged = !earlier.cell.live && !isLower(forgotten, earlier.b);
  const shows = `chosen at ${ballotText(later.b)}: ${cellText(later.cell)}; before at ${ballotText(earlier.b)}: ${cellText(earlier.cell)}`;
  if (newest === undefined || !isLower(later.cell.historyCut, newest)) return null;
  if (history.some((h) => sameBallot(h, newest))) return null;
  if (wasPurged && history.every((h) => isLower(earlier.b, h))) return null;
  return `the chosen cells do not form one lineage: ${shows}`;
}

function isDefinite(answer: Answer | null): boolean {
  return answer !== null && (answer.kind === 'ok' || answer.kind === 'applied');
}

function countBits(mask: number): number {
  let count = 0;
  for (let rest = mask; rest !== 0; rest &= rest - 1) count += 1;
  return count;
}

function describeHistory(history: readonly HistoryOperation[]): string {
  return history
    .map((o) => {
      const result =
        o.answeredAt === Infinity ? 'no answer' : o.result === undefined ? 'applied' : `[${String(o.result)}]`;
      return `    ${o.kind} (operation ${o.id}) from ${o.calledAt} to ${o.answeredAt}: ${result}`;
    })
    .join('\n');
}
