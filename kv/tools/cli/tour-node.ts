/**
 * A node of the tour: an OS process that runs `quorate node N --json` and reads code from its stdin. If the tour's own
 * OS process exits for any reason, that pipe closes and the node stops.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Env } from '../../../runtime/index.ts';
import { CommandError } from './exit-codes.ts';
import type { Reply } from './script.ts';

const PROGRAM = fileURLToPath(new URL('./main.js', import.meta.url));
const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 5_000;

/** The number of a node, and the settings that it shares with the other nodes of the tour. */
export interface NodeSettings {
  readonly number: number;
  /** The nodes also share their cookie through this directory, because all users can read command lines. */
  readonly dataDir: string;
  readonly epmdPort: number;
}

export interface TourNodeOptions extends NodeSettings {
  readonly env: Env;
  /** Receives the node's log lines. */
  readonly onLog: (line: string) => void;
}

interface NodeLine {
  readonly event: 'started' | 'ready' | 'log' | 'reply';
  readonly node?: string;
  readonly text?: string;
  readonly kind?: Reply['kind'];
}

export class TourNode {
  readonly number: number;
  readonly #child: ChildProcess;
  readonly #env: Env;
  readonly #onLog: (line: string) => void;
  readonly #waiting: { resolve: (reply: Reply) => void; reject: (error: Error) => void }[] = [];
  readonly #exited: Promise<void>;
  #onStarted: (() => void) | null = null;
  #stderr = '';
  #isRunning = true;

  constructor(options: TourNodeOptions) {
    this.number = options.number;
    this.#env = options.env;
    this.#onLog = options.onLog;
    this.#child = spawnNode(options, ['--json', '--wait', '0'], 'pipe');
    // Writing to a killed node fails. The error is ignored, because `#onExit` reports the exit.
    this.#child.stdin?.on('error', () => {});
    this.#child.stderr?.on('data', (chunk: Buffer) => (this.#stderr += String(chunk)));
    if (this.#child.stdout !== null) {
      createInterface({ input: this.#child.stdout }).on('line', (line) => this.#onLine(JSON.parse(line) as NodeLine));
    }
    this.#exited = new Promise((resolve) => this.#child.once('close', () => resolve(this.#onExit())));
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Resolves when the node has started. Rejects with `failed` if it exits first or times out. */
  started(): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#env.setTimer(START_TIMEOUT_MS, () => reject(this.#failure('did not start in time')));
      this.#onStarted = () => {
        timer.cancel();
        resolve();
      };
      void this.#exited.then(() => {
        timer.cancel();
        reject(this.#failure('exited during its start'));
      });
    });
  }

  /** Runs code on the node. Rejects with `failed` if the node exits before it replies. */
  evaluate(code: string): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (!this.#isRunning) return reject(this.#failure('is no longer running'));
      this.#waiting.push({ resolve, reject });
      this.#child.stdin?.write(`${JSON.stringify(code)}\n`);
    });
  }

  /** Sends SIGKILL, and resolves when the node has exited. */
  kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    return this.#exited;
  }

  /** Shuts the node down gracefully, and kills it after a timeout. */
  async stop(): Promise<void> {
    this.#child.stdin?.end();
    const timer = this.#env.setTimer(STOP_TIMEOUT_MS, () => void this.#child.kill('SIGKILL'));
    await this.#exited;
    timer.cancel();
  }

  /** Sends SIGKILL without waiting, for signal and exit handlers. */
  killNow(): void {
    this.#child.kill('SIGKILL');
  }

  #onLine(line: NodeLine): void {
    if (line.event === 'started') this.#onStarted?.();
    else if (line.event === 'log') this.#onLog(`${line.node} ${line.text}`);
    else if (line.event === 'reply')
      this.#waiting.shift()?.resolve({ kind: line.kind ?? 'value', text: line.text ?? '' });
  }

  #onExit(): void {
    this.#isRunning = false;
    for (const { reject } of this.#waiting.splice(0)) reject(this.#failure('exited before it replied'));
  }

  #failure(what: string): CommandError {
    const lastLine = this.#stderr.trim().split('\n').at(-1) ?? '';
    return new CommandError('failed', `Node n${this.number} ${what}${lastLine === '' ? '' : `: ${lastLine}`}`);
  }
}

function spawnNode(settings: NodeSettings, extra: readonly string[], stdio: 'pipe' | 'inherit'): ChildProcess {
  const { number, dataDir, epmdPort } = settings;
  const args = ['node', String(number), '--data-dir', dataDir, ...extra];
  const environment = { ...process.env, ERL_EPMD_PORT: String(epmdPort) };
  return spawn(process.execPath, [PROGRAM, ...args], { stdio, env: environment });
}

/** Runs a node with a REPL on this terminal. Resolves when the node exits. Aborting `signal` stops the node. */
export function runNodeOnTerminal(settings: NodeSettings, signal: AbortSignal): Promise<void> {
  const child = spawnNode(settings, ['--repl'], 'inherit');
  signal.addEventListener('abort', () => void child.kill('SIGTERM'), { once: true });
  return new Promise((resolve) => child.once('close', () => resolve()));
}
