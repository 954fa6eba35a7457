/**
 * Random scripts for one key. Each request reaches an arbitrary subset of the members, at any later time, so a short
 * walk reaches races around a state transfer that a timed simulation finds only once in thousands of runs.
 */
import type { Step } from '../../../kv/membership/config.ts';
import { quorumSize } from '../../../kv/paxos/quorum.ts';
import { streamOf, type Random } from '../../../kv/tools/testing/random.ts';
import type { Cores } from '../cores.ts';
import { play } from './script.ts';
import { memberOf, type Stage, type StageOptions } from './stage.ts';

const LETTERS = 'ABCDEFGHIJ';
export const MOVES = 60;

/** Runs the random script of this seed, and returns the violation or null. */
export function walk(seed: number, cores: Cores, options: StageOptions = {}, moves: number = MOVES): string | null {
  const random = streamOf(seed, 'walk');
  const members = LETTERS.slice(0, random.pick([3, 3, 5]));
  return play({ members, steps: (stage) => new Walk(random, stage, members).run(moves) }, cores, options);
}

class Walk {
  readonly #random: Random;
  readonly #stage: Stage;
  /** All present and former members. */
  #nodes: string;
  readonly #proposers: string[] = [];

  constructor(random: Random, stage: Stage, members: string) {
    this.#random = random;
    this.#nodes = members;
    this.#stage = stage;
  }

  run(moves: number): void {
    const random = this.#random;
    const usual = [() => this.#start(), () => this.#deliver()];
    const changes = [
      () => this.#reconfigure(),
      () => this.#reconfigure(),
      () => this.#stage.copy(this.#member(), this.#some(0.7)),
      () => this.#stage.merge(this.#member()),
      () => this.#stage.transfer(this.#member(), this.#some(0.8)),
      () => (random.chance(0.3) ? this.#stage.lose(this.#member()) : undefined),
    ];
    // Every walk has its own mix, so that some leave transfers unfinished for long and others lose nothing.
    const mix = changes.flatMap((move) => new Array<() => void>(random.below(3)).fill(move));
    this.#start();
    for (let i = 0; i < moves; i++) random.pick(mix.length > 0 && random.chance(0.4) ? mix : usual)();
  }

  #start(): void {
    const stage = this.#stage;
    const name = String.fromCharCode(97 + this.#proposers.length);
    this.#proposers.push(name);
    stage.proposer(name, 4 * this.#proposers.length);
    if (this.#random.chance(0.4)) stage.disconnect(name, this.#member());
    const kind = this.#random.pick(['put', 'put', 'change', 'read', 'erase'] as const);
    if (kind === 'erase') stage.erase(name, this.#member(), this.#nodes);
    else if (kind === 'put') stage.put(name, true);
    else if (kind === 'change' && this.#proposers.length % 2 === 1) stage.create(name);
    else stage[kind](name);
    if (this.#random.chance(0.4)) {
      stage.round(name, this.#some(0.95));
      stage.deliver(name, this.#some(0.8), 'purge');
    } else {
      stage.deliver(name, this.#some(0.7), 'prepare');
      stage.runTimers(name);
      stage.deliver(name, this.#some(0.3), 'accept');
    }
  }

  #deliver(): void {
    const stage = this.#stage;
    const name = this.#random.pick(this.#proposers.slice(-4));
    const kind = this.#random.pick(['accept', 'accept', 'prepare', 'read', 'chosen', 'purge', 'retry'] as const);
    if (kind !== 'retry') return stage.deliver(name, this.#some(0.7), kind, this.#random.pick([-1, -1, 0]));
    stage.retry(name);
    stage.learnConfig(name);
    stage.round(name, this.#some(0.8));
  }

  #reconfigure(): void {
    const { size, members } = this.#stage.newest;
    const id = this.#member();
    const spare = LETTERS[this.#nodes.length];
    const steps: Step[] = [{ kind: 'replace', id, member: memberOf(id) }];
    if (size > 1 && members.length > quorumSize(size - 1)) steps.push({ kind: 'remove', id }, { kind: 'remove', id });
    if (members.length >= quorumSize(size + 1)) steps.push({ kind: 'resize', by: 1 });
    if (members.length < size) steps.push({ kind: 'resize', by: -1 });
    if (spare !== undefined) {
      const member = memberOf(spare);
      steps.push({ kind: 'replace', id, member }, { kind: 'add', member, grows: members.length === size });
    }
    const step = this.#random.pick(steps);
    if ('member' in step && step.member.id === spare) this.#nodes += spare;
    this.#stage.decide(step);
    this.#stage.adopt(this.#some(this.#random.pick([0.3, 1])));
  }

  #member(): string {
    return this.#random.pick(this.#stage.newest.members).id;
  }

  /** Picks each node with this probability, and returns the picked nodes in random order. */
  #some(probability: number): string {
    const nodes = [...this.#nodes].filter(() => this.#random.chance(probability));
    return Array.from({ length: nodes.length }, () => nodes.splice(this.#random.below(nodes.length), 1)).join('');
  }
}
