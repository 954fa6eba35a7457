/**
 * Real Redis servers, each with an append-only file in its own directory. Without Redis, the tests are skipped, except
 * with `CI=true`, where they fail.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Redis as ioredis } from 'ioredis';
import * as redis from 'redis';
import { openRedis, type RedisBackend } from '../../kv/backends/redis/backend.ts';
import type { RedisHost } from '../../kv/backends/redis/membership.ts';
import { LocalNode, QuorateError } from '../../runtime/index.ts';
import { realEnv } from '../../runtime/internal.ts';
import { temporaryDirectory } from './directories.ts';
import { startProgram, type Owner, type Program } from './programs.ts';
import { freePort } from './ports.ts';

/** `REDIS_SERVER` selects another Redis-compatible server. */
const PROGRAM = process.env['REDIS_SERVER'] ?? 'redis-server';
const DURABLE_SETTINGS = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];

/** The `skip` option of a test that needs Redis. */
export function skipWithoutRedis(): string | false {
  if (isInstalled(PROGRAM) || process.env['CI'] === 'true') return false;
  return `there is no ${PROGRAM} on the path (with CI=true this is a failure)`;
}

/** The path of `valkey-server`. While the variable is set, a missing program fails the tests of Valkey. */
export const VALKEY: string | undefined = process.env['TESTS_VALKEY'];

export function skipWithoutValkey(): string | false {
  return VALKEY === undefined && 'runs in .ci/nightly, which sets TESTS_VALKEY';
}

function isInstalled(program: string): boolean {
  return spawnSync(program, ['--version']).error === undefined;
}

/** A client that rejects commands while it is disconnected and reconnects quickly. */
export type Client = redis.RedisClientType;

async function connect(port: number): Promise<Client> {
  const client: Client = redis.createClient({
    url: `redis://127.0.0.1:${port}`,
    disableOfflineQueue: true,
    socket: { reconnectStrategy: 20 },
  });
  client.on('error', () => undefined);
  await client.connect();
  return client;
}

export class RedisServerProgram {
  readonly port: number;
  readonly #test: Owner;
  readonly #directory: string;
  readonly #settings: readonly string[];
  readonly #name: string;
  #program!: Program;

  private constructor(test: Owner, port: number, settings: readonly string[], name: string) {
    this.#test = test;
    this.port = port;
    this.#settings = settings;
    this.#name = name;
    this.#directory = mkdtempSync(join(tmpdir(), 'quorate-redis-'));
    test.after(async () => {
      // A running server would write new files while the directory is removed.
      await this.kill();
      rmSync(this.#directory, { recursive: true, force: true, maxRetries: 10 });
    });
  }

  static async start(
    test: Owner,
    settings: readonly string[] = [],
    name: string = PROGRAM,
  ): Promise<RedisServerProgram> {
    const server = new RedisServerProgram(test, await freePort(), settings, name);
    await server.begin();
    return server;
  }

  get url(): string {
    return `redis://127.0.0.1:${this.port}`;
  }

  /** The directory of the append-only files. */
  get files(): string {
    return join(this.#directory, 'appendonlydir');
  }

  async begin(): Promise<void> {
    const at = ['--port', String(this.port), '--bind', '127.0.0.1', '--dir', this.#directory];
    this.#program = startProgram(this.#test, this.#name, [...at, ...DURABLE_SETTINGS, ...this.#settings]);
    await this.#program.printed(/Ready to accept connections/);
  }

  async connect(): Promise<Client> {
    const client = await connect(this.port);
    this.#test.after(() => client.destroy());
    return client;
  }

  /** Pauses the server. Its connections stay open. */
  freeze(): void {
    this.#program.kill('SIGSTOP');
  }

  thaw(): void {
    this.#program.kill('SIGCONT');
  }

  async kill(): Promise<void> {
    this.#program.kill('SIGKILL');
    await this.#program.ended();
  }

  /** Copies the files. Returns a function that gives the copy to `target`, which must not be running then. */
  backUp(target: RedisServerProgram = this): () => void {
    const backup = temporaryDirectory();
    cpSync(this.files, backup, { recursive: true });
    return () => {
      target.loseFiles();
      cpSync(backup, target.files, { recursive: true });
    };
  }

  /** Deletes the server's persisted data. */
  loseFiles(): void {
    rmSync(this.files, { recursive: true, force: true, maxRetries: 10 });
  }
}

export function startServers(test: Owner, count = 3, name?: string): Promise<RedisServerProgram[]> {
  return Promise.all(Array.from({ length: count }, () => RedisServerProgram.start(test, [], name)));
}

export interface Instance {
  readonly backend: RedisBackend;
  /** What the backend has reported to its host. */
  readonly reported: {
    readonly warnings: string[];
    readonly recoveries: number[];
    dataLosses: number;
    startSteps: number;
  };
}

export interface InstanceOptions {
  /** The client package that appears to be installed, or null for none. */
  readonly client?: 'redis' | 'ioredis' | null;
  readonly namespace?: string;
}

/** Opens a backend, which is closed after the test. */
export async function openInstance(
  test: TestContext,
  urls: readonly string[],
  { client = 'redis', namespace = 'test' }: InstanceOptions = {},
): Promise<Instance> {
  const reported = { warnings: [] as string[], recoveries: [] as number[], dataLosses: 0, startSteps: 0 };
  const host: RedisHost = {
    env: realEnv,
    namespace,
    load: (name) =>
      name === client
        ? Promise.resolve({ redis: redis.createClient, ioredis }[client])
        : Promise.reject(new QuorateError('module_not_found', name)),
    onOutageChange: () => undefined,
    onDataLost: () => (reported.dataLosses += 1),
    onRecovery: (sinceMs) => reported.recoveries.push(sinceMs),
    onStartProgress: () => (reported.startSteps += 1),
    warn: (detail) => reported.warnings.push(detail),
  };
  const node = await LocalNode.start({ threads: 0, logger: false });
  test.after(() => node.stop());
  const backend = await new Promise<RedisBackend>((resolve, reject) =>
    node.spawn((self) =>
      openRedis(urls, host, self)
        .then(resolve, reject)
        .then(() => self.receive()),
    ),
  );
  test.after(() => backend.close());
  return { backend, reported };
}

export function urlsOf(servers: readonly RedisServerProgram[]): string[] {
  return servers.map(({ url }) => url);
}
