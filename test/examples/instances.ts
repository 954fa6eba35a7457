/** Three instances of an example, each an OS process on its own port, that share a real Postgres database. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { exampleProgram } from '../kit/package.ts';
import { freePort } from '../kit/ports.ts';
import { PostgresServer } from '../kit/postgres.ts';
import { startProgram, type Program } from '../kit/programs.ts';

export class Instance {
  readonly url: string;
  readonly #start: () => Program;
  #program: Program | undefined;

  constructor(port: number, start: () => Program) {
    this.url = `http://127.0.0.1:${port}`;
    this.#start = start;
  }

  /** What the instance has printed since its latest start. */
  get output(): string {
    return this.#program?.output() ?? '';
  }

  async start(): Promise<void> {
    this.#program = this.#start();
    await this.#program.printed(new RegExp(`at ${this.url}\n`));
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#program?.kill(signal);
    assert.equal(await this.#program?.ended(), signal, this.output);
    assert.doesNotMatch(this.output, /shutdown_skipped|handoff_interrupted|locks_in_use/);
  }
}

export async function startInstances(
  context: TestContext,
  example: string,
  ...args: string[]
): Promise<[Instance, Instance, Instance]> {
  const postgres = await PostgresServer.start(context);
  const start = async (): Promise<Instance> => {
    const port = await freePort();
    const env = { QUORATE_POSTGRES: postgres.url, PORT: String(port) };
    const instance = new Instance(port, () =>
      startProgram(context, process.execPath, [exampleProgram(example), ...args], env),
    );
    await instance.start();
    return instance;
  };
  return Promise.all([start(), start(), start()]);
}
