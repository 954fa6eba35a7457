/** One node of a simulated cluster, as a test sees it. */
import { hasCode, QuorateError, type Self } from '../../../runtime/index.ts';
import { BadArgumentError } from '../../../runtime/internal.ts';
import type { Quorate } from '../../node/quorate.ts';
import { describeFunction, describeResult, shorten } from './story.ts';

export interface WithinOptions {
  /** How long it may take, by the clock of the cluster; default ten minutes. */
  readonly withinMs?: number;
}

/** The program that runs on its machine. */
interface Program {
  /** Null while it does not run, and while it starts. */
  readonly quorate: Quorate | null;
  readonly life: { readonly isOver: boolean } | null;
}

/** What of the cluster a node needs. */
interface Surroundings {
  note(what: string, detail?: string): void;
  /** Lets time run until it has settled. */
  settled<T>(promise: Promise<T>, what: string, options: WithinOptions): Promise<T>;
}

export class TestNode {
  /** `n1`, `n2`, ...; its full name is `node.quorate.node.name`. */
  readonly name: string;
  readonly #site: Program;
  readonly #surroundings: Surroundings;

  constructor(name: string, site: Program, surroundings: Surroundings) {
    this.name = name;
    this.#site = site;
    this.#surroundings = surroundings;
  }

  get isUp(): boolean {
    return this.#site.quorate !== null;
  }

  /** What `startQuorate` gave to the program of this node. @throws `node_down` */
  get quorate(): Quorate {
    const { quorate } = this.#site;
    if (quorate !== null) return quorate;
    throw new QuorateError('node_down', `${this.name} does not run: cluster.restart('${this.name}') starts it again`);
  }

  /**
   * Runs a function in a process of this node: what it imports from the package (`PaxosKV`, `Paxtor`,
   * `cron`, `GenServer`, `spawn`, ...) is that of the node. Time runs until it has returned. What it has started,
   * and the locks that it has not given back, stay until the node ends.
   *
   * ```ts
   * const answer = await n1.run(() => PaxosKV.put('apple', 1)); // { ok: true, value: 1 }
   * ```
   *
   * Rejects with what the function throws, `timeout` when it has not returned within `withinMs`, and `node_down` when
   * the node does not run, or ended meanwhile.
   */
  run<T>(fn: (self: Self) => T | Promise<T>, options: WithinOptions = {}): Promise<T> {
    const { life } = this.#site;
    const ran: Promise<T> = this.#run(fn, options).catch((error: unknown) => {
      // the test has ended that node itself, and may look at this later
      if (life !== null && hasCode(error, 'node_down')) ran.catch(() => undefined);
      throw error;
    });
    return ran;
  }

  async #run<T>(fn: (self: Self) => T | Promise<T>, options: WithinOptions): Promise<T> {
    if (typeof fn !== 'function') throw new BadArgumentError(`${this.name}.run: takes a function, not ${typeof fn}`);
    const { quorate } = this;
    const { life } = this.#site;
    const what = describeFunction(fn);
    const note = (how: string, detail = ''): void => this.#surroundings.note(`${how} ${what}`, detail);
    note('runs');
    const returned = new Promise<T>((resolve, reject) => {
      const process = quorate.node.run(async (self) => {
        resolve(await fn(self));
        await new Promise(() => undefined);
      });
      process.catch((error: unknown) => {
        const isGone = life?.isOver === true || (quorate.node.isStopping && hasCode(error, 'exited'));
        reject(isGone ? new QuorateError('node_down', `${this.name} ended while it ran ${what}`) : (error as Error));
      });
    });
    try {
      const value = await this.#surroundings.settled(returned, `${this.name}.run: ${what}`, options);
      note('has run', value === undefined ? '' : describeResult(value));
      return value;
    } catch (error) {
      note('failed in', shorten(String(error)));
      throw error;
    }
  }
}
