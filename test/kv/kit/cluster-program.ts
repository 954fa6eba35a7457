/**
 * A cluster of OS processes on loopback, with its own temporary directory and EPMD port. `end` kills the processes and
 * removes the directory.
 */
import { fork, type ChildProcess } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ClusterStatus } from '../../../kv/index.ts';
import { testProgram } from '../../kit/package.ts';
import { freePort } from '../../kit/ports.ts';
import { freeze } from '../../kit/programs.ts';
import type { Answer, Command } from './node-program.ts';

const PROGRAM = testProgram('kv/kit/node-program.js');

export interface ProgramFile {
  readonly program?: URL | string;
  /** The executable to use instead of the current Node.js binary. `execArgv` is passed before the script. */
  readonly execPath?: string;
  readonly execArgv?: readonly string[];
}

export class NodeProgram<Op extends string = Command['op']> {
  readonly #child: ChildProcess;
  readonly #waiting: Map<number, (answer: Answer) => void> = new Map();
  readonly ended: Promise<void>;
  stderr = '';
  /** The exit code, or the signal that ended the OS process. Null while it runs. */
  exit: number | string | null = null;
  #commands = 0;

  constructor(options: object, { program = PROGRAM, execPath, execArgv }: ProgramFile = {}) {
    this.#child = fork(program, [JSON.stringify(options)], {
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
      ...(execPath === undefined ? {} : { execPath }),
      ...(execArgv === undefined ? {} : { execArgv: [...execArgv] }),
    });
    this.#child.stderr?.on('data', (chunk: Buffer) => (this.stderr += chunk.toString()));
    this.#child.on('message', (answer: Answer) => {
      this.#waiting.get(answer.id)?.(answer);
      this.#waiting.delete(answer.id);
    });
    this.ended = new Promise((resolve) => {
      this.#child.on('exit', (code, signal) => {
        this.exit = code ?? signal;
        for (const [id, settle] of this.#waiting)
          settle({ id, error: { code: 'ended', message: `The node's OS process exited: ${this.stderr}` } });
        this.#waiting.clear();
        resolve();
      });
    });
  }

  started(): Promise<unknown> {
    return this.#answer(0);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  ask(op: Op, ...args: unknown[]): Promise<unknown> {
    this.#commands += 1;
    const id = this.#commands;
    if (!this.#child.connected) return Promise.reject(new Error(`The node's OS process exited: ${this.stderr}`));
    const answer = this.#answer(id);
    this.#child.send({ id, op, args });
    return answer;
  }

  status(this: NodeProgram): Promise<ClusterStatus> {
    return this.ask('status') as Promise<ClusterStatus>;
  }

  async stop(this: NodeProgram): Promise<void> {
    await this.ask('stop');
    this.#child.disconnect();
    await this.ended;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  freeze(): Promise<void> {
    return freeze(this.#child);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.ended;
  }

  #answer(id: number): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, ({ value, error }) => {
        if (error === undefined) resolve(value);
        else reject(Object.assign(new Error(error.message), { code: error.code }));
      });
    });
  }
}

export class ClusterProgram {
  readonly directory: string;
  readonly #port: number;
  readonly #options: object;
  readonly #file: ProgramFile;
  readonly #nodes: Map<number, NodeProgram> = new Map();

  private constructor(directory: string, port: number, options: object, file: ProgramFile) {
    this.directory = directory;
    this.#file = file;
    this.#port = port;
    this.#options = options;
  }

  /** Creates the cluster's temporary directory inside the directory `within`. */
  static async create(
    options: object = {},
    file: ProgramFile = {},
    within: string = tmpdir(),
  ): Promise<ClusterProgram> {
    return new ClusterProgram(await mkdtemp(join(within, 'quorate-cluster-')), await freePort(), options, file);
  }

  name(number: number): string {
    return `n${number}@127.0.0.1`;
  }

  async start(number: number, options: object = {}): Promise<NodeProgram> {
    const all = {
      name: this.name(number),
      cookie: 'cluster-test',
      epmd: { port: this.#port },
      dataDir: join(this.directory, String(number)),
      ...this.#options,
      ...options,
    };
    const program = new NodeProgram(all, this.#file);
    this.#nodes.set(number, program);
    await program.started();
    return program;
  }

  async end(): Promise<void> {
    for (const program of this.#nodes.values()) await program.kill();
    await rm(this.directory, { recursive: true, force: true });
  }
}
