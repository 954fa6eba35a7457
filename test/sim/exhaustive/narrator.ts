/** Describes the steps of a trace. Members keep their letters throughout, although the search reorders them. */
import { ballotText } from './intern.ts';
import { LEARNED, TIMEOUT } from './proposal-step.ts';
import { NO_REPLY, replyText, requestText } from './intern-tables.ts';
import type { Config } from '../../../kv/paxos/messages.ts';
import type { Model } from './model.ts';
import type { MemberStep } from './members.ts';
import type { ProposalStep } from './proposal-step.ts';

export class Narrator {
  readonly #model: Model;
  readonly #names: readonly string[];
  readonly #steps: (() => string)[] = [];
  /** The order into which the members of the last encoded state were sorted. */
  order: number[] = [];

  constructor(model: Model, names: readonly string[]) {
    this.#model = model;
    this.#names = names;
  }

  push(describe: () => string): void {
    this.#steps.push(describe);
  }

  pop(): void {
    this.#steps.pop();
  }

  /** Describes the steps that lead to the state that is being emitted. */
  lines(): string[] {
    return this.#steps.map((describe) => describe()).filter((line) => line !== '');
  }

  newOrder(): number[] {
    this.order = this.#names.map((_, m) => m);
    return this.order;
  }

  delivery(m: number, request: number, step: MemberStep): string {
    const { slot, message } = this.#model.tables.requests.at(request);
    const reply = step.reply === NO_REPLY ? '' : ` and replies ${replyText(this.#model.tables.replies.at(step.reply))}`;
    return `${this.#name(m)} receives ${this.#operation(slot)}'s ${requestText(message)}${reply}; its state is now ${this.#model.members.describe(step.state)}`;
  }

  proposal(slot: number, step: ProposalStep): string {
    const { tables } = this.#model;
    const parts = step.inputs.map(([m, reply]) => {
      if (m === LEARNED) return `learning of epoch ${reply}`;
      return m === TIMEOUT ? 'a timeout' : `${tables.replies.at(reply).kind} of ${this.#name(m)}`;
    });
    const does: string[] = [];
    for (const request of step.sent) does.push(`sends ${requestText(tables.requests.at(request).message)}`);
    const answer = tables.answers.at(step.answer);
    if (answer !== null) {
      const result =
        answer.result === undefined ? '' : answer.result === null ? ' nothing' : ` [${String(answer.result)}]`;
      does.push(`answers ${answer.kind}${result}`);
    }
    const head = parts.length === 0 ? 'begins' : `after ${parts.join(', ')}`;
    return `${this.#operation(slot)} ${head}: ${does.join(', ')}`;
  }

  observation(m: number, life: number): string {
    const { created } = this.#model.tables.lives.at(life);
    return `${this.#name(m)} observes the end of the lifetime of ${ballotText(created)}`;
  }

  adoption(m: number, config: Config): string {
    return `${this.#name(m)} adopts epoch ${config.epoch}`;
  }

  copy(m: number, source: number, page: number): string {
    return `${this.#name(m)} reads from ${this.#name(source)}: ${this.#model.members.describePage(page)}`;
  }

  merge(m: number): string {
    return `${this.#name(m)} merges the pages of its sources`;
  }

  #operation(slot: number): string {
    return `${String(this.#model.variant.operations[slot]?.kind)} ${slot}`;
  }

  #name(m: number): string {
    return this.#names[m] ?? '?';
  }
}

export function memberNames(count: number): string[] {
  return Array.from({ length: count }, (_, m) => String.fromCharCode(65 + m));
}
