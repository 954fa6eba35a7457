/** A test's handle on one node of a simulated cluster. */
import { hasCode, QuorateError, type Self } from '../../../runtime/index.ts';
import { BadArgumentError } from '../../../runtime/internal.ts';
import type { Quorate } from '../../node/quorate.ts';
import { describeFunction, describeResult, shorten } from './failure-report.ts';

/** The time limit of a step in a test. */
export interface WithinOptions {
  /** The limit in simulated milliseconds, after which the step rejects with `timeout`. Default: 600,000. */
  readonly withinMs?: number;
}

/** The state of the node's machine. */
interface MachineState {
  /** Null while the node is stopped or starting. */
  readonly quorate: Quorate | null;
  readonly life: { readonly isOver: boolean } | null;
}

/** The functions of the cluster that a node uses. */
interface ClusterHooks {
  note(what: string, detail?: string): void;
  /** Advances time until the promise has settled. */
  settled<T>(promise: Promise<T>, what: string, options: WithinOptions): Promise<T>;
}

/** One node of a `TestCluster`. The object stays valid across crashes and restarts. */
export class TestNode {
  /** The short name, such as `n1`. The full node name is `node.quorate.node.name`. */
  readonly name: string;
  readonly #site: MachineState;
  readonly #cluster: ClusterHooks;

  constructor(name: string, site: MachineState, cluster: ClusterHooks) {
    this.name = name;
    this.#site = site;
    this.#cluster = cluster;
  }

  /** Whether the node is running. */
  get isUp(): boolean {
    return this.#site.quorate !== null;
  }

  /** The result of `startQuorate` on this node. @throws `node_down` if the node is not running */
  get quorate(): Quorate {
    const { quorate } = this.#site;
    if (quorate !== null) return quorate;
    throw new QuorateError('node_down', `${this.name} is not running. Start it with cluster.restart('${this.name}').`);
  }

  /**
   * Runs `fn` in a new process on this node, and advances time until it returns. Inside `fn`, the package's exports
   * (`PaxosKV`, `cron`, `spawn` and so on) act on this node. The process stays alive afterwards, so anything that `fn`
   * has started, and any lock that it still holds, remains until the node stops.
   *
   * ```ts
   * const answer = await n1.run(() => PaxosKV.put('apple', 1)); // { ok: true, value: 1 }
   * ```
   *
   * Resolves to the result of `fn`. Rejects with any error that `fn` throws, with `timeout` after `withinMs`, and with
   * `node_down` if the node is not running or stops meanwhile.
   */
  run<T>(fn: (self: Self) => T | Promise<T>, options: WithinOptions = {}): Promise<T> {
    const { life } = this.#site;
    const ran: Promise<T> = this.#run(fn, options).catch((error: unknown) => {
      // The test has stopped this node on purpose, and may await the result later. It is not an unhandled rejection.
      if (life !== null && hasCode(error, 'node_down')) ran.catch(() => undefined);
      throw error;
    });
    return ran;
  }

  async #run<T>(fn: (self: Self) => T | Promise<T>, options: WithinOptions): Promise<T> {
    if (typeof fn !== 'function')
      throw new BadArgumentError(`${this.name}.run: the argument must be a function, not ${typeof fn}`);
    const { quorate } = this;
    const { life } = this.#site;
    const what = describeFunction(fn);
    const note = (how: string, detail = ''): void => this.#cluster.note(`${how} ${what}`, detail);
    note('runs');
    const returned = new Promise<T>((resolve, reject) => {
      const process = quorate.node.run(async (self) => {
        resolve(await fn(self));
        await new Promise(() => undefined);
      });
      process.catch((error: unknown) => {
        const isGone = life?.isOver === true || (quorate.node.isStopping && hasCode(error, 'exited'));
        reject(
          isGone
            ? new QuorateError('node_down', `${this.name} stopped while it was running ${what}`)
            : (error as Error),
        );
      });
    });
    try {
      const value = await this.#cluster.settled(returned, `${this.name}.run: ${what}`, options);
      note('has run', value === undefined ? '' : describeResult(value));
      return value;
    } catch (error) {
      note('failed in', shorten(String(error)));
      throw error;
    }
  }
}
