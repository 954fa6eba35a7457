/**
 * Runs the tour: starts nodes as OS processes on loopback, executes the steps, and compares each result with the
 * expected one. The tour has its own temporary directory and EPMD port, so it does not affect other nodes or another
 * tour. It stops its nodes and removes the directory when it exits.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import type { Env } from '../../../runtime/index.ts';
import { sleep } from '../../../runtime/internal.ts';
import { CommandError } from './exit-codes.ts';
import type { Reply } from './script.ts';
import { runNodeOnTerminal, TourNode, type NodeSettings } from './tour-node.ts';
import type { TourAction } from './tour-steps.ts';

export interface CheckResult {
  readonly node: number;
  readonly code: string;
  readonly expected: string;
  readonly actual: string;
  readonly passed: boolean;
  readonly elapsedMs: number;
}

export interface TourReport {
  step(number: number, text: string): void;
  news(line: string): void;
  check(result: CheckResult): void;
  end(results: readonly CheckResult[]): void;
}

export function createTextReport(out: Writable): TourReport {
  const line = (text = ''): void => void out.write(`${text}\n`);
  return {
    step: (number, text) => line(`\n${number}. ${text}`),
    news: (text) => line(`   ${text}`),
    check({ node, code, expected, actual, passed, elapsedMs }) {
      line(`   n${node}> ${code}`);
      line(`      expected  ${expected}`);
      line(`      actual    ${actual}   ${passed ? 'passed' : 'FAILED'}, ${elapsedMs.toFixed(0)} ms`);
    },
    end(results) {
      const failed = results.filter(({ passed }) => !passed).length;
      line(
        `\n${failed === 0 ? `All ${results.length} checks passed.` : `${failed} of ${results.length} checks failed.`}`,
      );
    },
  };
}

export function createJsonReport(out: Writable): TourReport {
  const line = (event: string, fields: object): void => void out.write(`${JSON.stringify({ event, ...fields })}\n`);
  return {
    step: (number, text) => line('step', { number, text }),
    news: (text) => line('news', { text }),
    check: (result) => line('check', result),
    end: (results) => line('end', { checks: results.length, failed: results.filter(({ passed }) => !passed).length }),
  };
}

/** The delay before a check is retried. */
const RETRY_MS = 50;

type Check = Extract<TourAction, { kind: 'check' }>;

function createDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'quorate-tour-'));
  } catch (error) {
    const text = `Cannot create a directory for the tour in ${tmpdir()} (${(error as Error).message})`;
    throw new CommandError('state', `${text}. Set TMPDIR to a writable directory.`, error);
  }
}

export class Tour {
  readonly #env: Env;
  readonly #report: TourReport;
  readonly #directory = createDirectory();
  readonly #nodes = new Map<number, TourNode>();
  readonly #interrupt = new AbortController();
  readonly #onExit = (): void => this.#cleanNow();
  #onLog: (line: string) => void;
  #epmdPort = 0;

  constructor(env: Env, report: TourReport) {
    this.#env = env;
    this.#report = report;
    this.#onLog = (line) => report.news(line);
    process.once('exit', this.#onExit);
  }

  /**
   * Runs the steps, and resolves to true if all checks passed. Rejects with `interrupted`, or with `failed` if a node
   * cannot start.
   */
  async run(steps: readonly TourAction[]): Promise<boolean> {
    try {
      return await this.#runSteps(steps);
    } catch (error) {
      // An interrupt kills the nodes, so it is the real cause of this error.
      if (this.#interrupt.signal.aborted) throw new CommandError('interrupted', 'The tour was interrupted.');
      throw error;
    }
  }

  async #runSteps(steps: readonly TourAction[]): Promise<boolean> {
    this.#epmdPort = await findFreePort();
    const results: CheckResult[] = [];
    let stepNumber = 0;
    for (const action of steps) {
      if (action.kind === 'say') this.#report.step(++stepNumber, action.text);
      else if (action.kind === 'start') await this.start(action.node);
      else if (action.kind === 'kill') await this.#kill(action.node);
      else {
        const result = await this.#check(action);
        this.#report.check(result);
        results.push(result);
      }
    }
    this.#report.end(results);
    return results.length > 0 && results.every(({ passed }) => passed);
  }

  async start(number: number): Promise<TourNode> {
    this.#interrupt.signal.throwIfAborted();
    const node = new TourNode({ ...this.#place(number), env: this.#env, onLog: (line) => this.#onLog(line) });
    this.#nodes.set(number, node);
    await node.started();
    return node;
  }

  /**
   * Starts a node with a REPL on this terminal, and mutes the logs of the other nodes. Resolves when the REPL closes.
   */
  startOnTerminal(number: number): Promise<void> {
    this.#onLog = () => {};
    return runNodeOnTerminal(this.#place(number), this.#interrupt.signal);
  }

  /** Stops all nodes and removes the temporary directory. */
  async close(): Promise<void> {
    await this.stopNodes();
    process.off('exit', this.#onExit);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async stopNodes(): Promise<void> {
    await Promise.all([...this.#nodes.values()].filter((node) => node.isRunning).map((node) => node.stop()));
    this.#nodes.clear();
  }

  /** Kills all nodes, which makes `run` reject with `interrupted`. */
  interrupt(): void {
    this.#interrupt.abort();
    for (const node of this.#nodes.values()) node.killNow();
  }

  #place(number: number): NodeSettings {
    return { number, dataDir: join(this.#directory, 'state'), epmdPort: this.#epmdPort };
  }

  async #kill(number: number): Promise<void> {
    await this.#nodeOf(number).kill();
    this.#report.news(`n${number} was killed with SIGKILL`);
  }

  async #check({ node, code, expected, withinMs = 0 }: Check): Promise<CheckResult> {
    const begin = this.#env.now();
    for (;;) {
      const actual = await this.#evaluate(node, code);
      const elapsedMs = this.#env.now() - begin;
      const passed = actual === expected;
      if (passed || elapsedMs >= withinMs) return { node, code, expected, actual, passed, elapsedMs };
      await sleep(this.#env, RETRY_MS);
    }
  }

  async #evaluate(number: number, code: string): Promise<string> {
    let reply: Reply;
    try {
      reply = await this.#nodeOf(number).evaluate(code);
    } catch (error) {
      if (this.#interrupt.signal.aborted) throw error;
      return (error as Error).message;
    }
    return reply.kind === 'value' ? reply.text : (reply.text.split('\n')[0] ?? '');
  }

  #nodeOf(number: number): TourNode {
    const node = this.#nodes.get(number);
    if (node === undefined) throw new CommandError('bug', `the steps use node n${number} before they start it`);
    return node;
  }

  #cleanNow(): void {
    this.#interrupt.abort();
    for (const node of this.#nodes.values()) node.killNow();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** Returns a port that is free at the moment. */
async function findFreePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}
