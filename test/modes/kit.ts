/** Runs shop-program.ts and the `quorate` command from the installed package, on a store in any mode. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, type TestContext } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { installPackage, type Installed } from '../kit/installed.ts';
import { freePort, unreachableName } from '../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import { skipWithoutRedis, startServers } from '../kit/redis-servers.ts';

export type Mode = 'local' | 'Paxos' | 'Postgres' | 'Redis';
type Variables = Readonly<Record<string, string | undefined>>;

export const SKIPS: Readonly<Record<Mode, string | false>> = {
  local: false,
  Paxos: false,
  Postgres: skipWithoutPostgres(),
  Redis: skipWithoutRedis(),
};

let installing: Promise<Installed> | undefined;
after(async () => (await installing)?.remove());

async function install(): Promise<Installed> {
  const application = await installPackage(['pg', 'redis']);
  const compiled = readFileSync(join(repositoryRoot, 'dist/test/modes/shop-program.js'), 'utf8');
  const source = compiled.replace(/\.\.\/\.\.\/(\w+)\/index\.js/g, (_, part) =>
    part === 'kv' ? 'quorate' : `quorate/${part}`,
  );
  application.write('shop.mjs', source);
  return application;
}

export class Store {
  readonly id: string = randomUUID();
  readonly directory: string;
  readonly variables: Variables;
  readonly #t: TestContext;
  readonly #ofInstance: (place: number) => Promise<Variables>;

  /** Without `hasLinks`, the instances cannot dial each other. */
  static async open(t: TestContext, mode: Mode, hasLinks = true): Promise<Store> {
    const { directory } = await (installing ??= install());
    const apart = async (): Promise<Variables> => (hasLinks ? {} : { QUORATE_NAME: await unreachableName() });
    const data = temporaryDirectory();
    if (mode === 'local')
      return new Store(t, directory, { QUORATE_LOCAL: 'true', QUORATE_DATA_DIR: join(data, 'local') }, apart);
    if (mode === 'Postgres')
      return new Store(t, directory, { QUORATE_POSTGRES: (await PostgresServer.start(t)).url }, apart);
    if (mode === 'Redis')
      return new Store(t, directory, { QUORATE_REDIS: (await startServers(t)).map(({ url }) => url).join() }, apart);
    const names = (await Promise.all([0, 1, 2].map(freePort))).map((port) => `quorate-${port}@127.0.0.1`);
    return new Store(t, directory, { QUORATE_PEERS: names.join(), QUORATE_COOKIE: 'shop' }, async (place) => ({
      QUORATE_NAME: names[place] as string,
      QUORATE_DATA_DIR: join(data, String(place)),
    }));
  }

  private constructor(
    t: TestContext,
    directory: string,
    variables: Variables,
    ofInstance: (place: number) => Promise<Variables>,
  ) {
    this.#t = t;
    setMaxListeners(Infinity, t.signal);
    this.directory = directory;
    this.variables = variables;
    this.#ofInstance = ofInstance;
  }

  async launch(place: number): Promise<Program> {
    const variables = { ...this.variables, ...(await this.#ofInstance(place)), TESTS_STORE: this.id };
    return startProgram(this.#t, process.execPath, ['shop.mjs'], variables, this.directory);
  }

  async start(place: number): Promise<Program> {
    const program = await this.launch(place);
    await program.printed(/^started$/m);
    return program;
  }

  startCommand(args: readonly string[], variables: Variables = {}): Program {
    const command = join(this.directory, 'node_modules/.bin/quorate');
    return startProgram(
      this.#t,
      process.execPath,
      [command, ...args],
      { ...this.variables, ...variables },
      this.directory,
    );
  }

  /** Resolves to the output of the command, which must exit with `status`. */
  async run(args: readonly string[], status = 0, variables: Variables = {}): Promise<string> {
    const program = this.startCommand(args, variables);
    assert.equal(await program.ended(), status, `quorate ${args.join(' ')}: ${program.output()}`);
    return program.output();
  }

  /** Resolves to the lines that the command prints with `--json`. */
  async json<T = Record<string, unknown>>(...args: string[]): Promise<T[]> {
    return (await this.run(['--json', ...args]))
      .split('\n')
      .flatMap((line) => (line === '' ? [] : [JSON.parse(line) as T]));
  }
}

export async function ask<T = unknown>(program: Program, command: string): Promise<T> {
  const id = randomUUID();
  program.child.stdin?.write(`${id} ${command}\n`);
  return JSON.parse((await program.printed(new RegExp(`^${id} (.*)\\n`, 'm')))[1] as string) as T;
}

export async function stop(program: Program, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  program.kill(signal);
  await program.ended();
}
