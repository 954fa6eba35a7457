/** Runs the `quorate` command as an OS process, with its own EPMD port and state directory. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { repositoryRoot } from '../../../../scripts/repository.ts';
import { COMMAND } from '../../../kit/package.ts';
import { freePort } from '../../../kit/ports.ts';
import type { Owner } from '../../../kit/programs.ts';

/** Long enough for any step, even on a busy machine. */
const OUTPUT_TIMEOUT_MS = 180_000;

export interface Ended {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** An isolated environment for commands. When the test ends, its processes are killed and its files are removed. */
export class Machine {
  readonly directory: string = mkdtempSync(join(tmpdir(), 'quorate-cli-'));
  readonly epmdPort: number;
  readonly #running = new Set<RunningCommand>();

  private constructor(epmdPort: number) {
    this.epmdPort = epmdPort;
  }

  static async create(context: Owner): Promise<Machine> {
    const machine = new Machine(await freePort());
    context.after(() => machine.#remove());
    return machine;
  }

  start(args: readonly string[], program: string = COMMAND): RunningCommand {
    return this.#spawn(process.execPath, [program, ...args], false, this.directory);
  }

  /** Runs `npm start`, as a user does in a clone of the repository. */
  startByNpm(args: readonly string[]): RunningCommand {
    return this.#spawn('npm', ['start', '--silent', '--', ...args]);
  }

  /** Runs a shell command in its own process group, so that `kill` also reaches its children. */
  startShell(line: string): RunningCommand {
    return this.#spawn('sh', ['-c', line], true);
  }

  #spawn(program: string, args: readonly string[], isGroup = false, cwd = repositoryRoot): RunningCommand {
    const child = spawn(program, args, {
      cwd,
      env: {
        ...process.env,
        ERL_EPMD_PORT: String(this.epmdPort),
        XDG_STATE_HOME: join(this.directory, 'state'),
        TMPDIR: this.directory,
      },
      detached: isGroup,
    });
    const command = new RunningCommand(child, isGroup);
    this.#running.add(command);
    return command;
  }

  /** Runs a command to completion, with `input` as its stdin. */
  run(args: readonly string[], input = ''): Promise<Ended> {
    const command = this.start(args);
    command.child.stdin?.end(input);
    return command.ended;
  }

  async #remove(): Promise<void> {
    for (const command of this.#running) command.kill('SIGKILL');
    await Promise.all([...this.#running].map(({ ended }) => ended));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

export class RunningCommand {
  readonly child: ChildProcess;
  readonly ended: Promise<Ended>;
  readonly #isGroup: boolean;
  #stdout = '';
  #stderr = '';
  #output = '';
  #onOutput: () => void = () => {};

  constructor(child: ChildProcess, isGroup: boolean) {
    this.child = child;
    this.#isGroup = isGroup;
    child.stdout?.on('data', (chunk: Buffer) => {
      this.#stdout += String(chunk);
      this.#output += String(chunk);
      this.#onOutput();
    });
    child.stderr?.on('data', (chunk: Buffer) => {
      this.#stderr += String(chunk);
      this.#output += String(chunk);
      this.#onOutput();
    });
    child.stdin?.on('error', () => {});
    this.ended = new Promise((resolve) => {
      child.once('close', (status) => {
        resolve({ status, stdout: this.#stdout, stderr: this.#stderr });
        this.#onOutput();
      });
    });
  }

  kill(signal: NodeJS.Signals): void {
    const { pid } = this.child;
    if (!this.#isGroup || pid === undefined) this.child.kill(signal);
    else {
      try {
        process.kill(-pid, signal);
      } catch (error) {
        // ESRCH means that the whole process group has already exited.
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
      }
    }
  }

  /** Stdout and stderr, in the order of arrival. */
  get output(): string {
    return this.#output;
  }

  /** Resolves when the output after the offset `from` matches. Rejects with the output on exit or timeout. */
  async until(pattern: RegExp, from = 0): Promise<RegExpExecArray> {
    const deadline = performance.now() + OUTPUT_TIMEOUT_MS;
    for (;;) {
      const found = pattern.exec(this.output.slice(from));
      if (found !== null) return found;
      if (this.child.exitCode !== null || this.child.signalCode !== null) await this.ended;
      const late = pattern.exec(this.output.slice(from));
      if (late !== null) return late;
      const gone = this.child.exitCode !== null || this.child.signalCode !== null;
      assert.ok(!gone && performance.now() < deadline, `no ${pattern} in the output:\n${this.output}`);
      await this.#nextOutput(deadline - performance.now());
    }
  }

  /** Writes a line to stdin, and resolves when the output that follows it matches. */
  async type(line: string, pattern: RegExp): Promise<RegExpExecArray> {
    const from = this.output.length;
    this.child.stdin?.write(`${line}\n`);
    return this.until(pattern, from);
  }

  #nextOutput(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, timeoutMs);
      this.#onOutput = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}
