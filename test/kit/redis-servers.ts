/**
 * Real Redis servers, each with its append-only file in a folder of its own. Where there is none the tests are
 * skipped with a message, except in CI (`CI=true`), where they fail.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { createClient, type RedisClientType } from 'redis';
import { Bucket, waitForBucket, type BucketOptions } from '../../kv/index.ts';
import type { RedisClient } from '../../kv/backends/redis/client.ts';
import { LocalNode } from '../../runtime/index.ts';
import { startProgram, type Program } from './programs.ts';
import { freePort } from './ports.ts';

/** `REDIS_SERVER` names another program that speaks as Redis does. */
const PROGRAM = process.env['REDIS_SERVER'] ?? 'redis-server';
const SAFE = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];

/** For the `skip` option of a test: false to run it, else why not. */
export function skipWithoutRedis(): string | false {
  if (isThere(PROGRAM) || process.env['CI'] === 'true') return false;
  return `there is no ${PROGRAM} on the path (with CI=true this is a failure)`;
}

/** Tested beside Redis where it is; not every CI can install it. */
export const VALKEY = 'valkey-server';

export function skipWithoutValkey(): string | false {
  return isThere(VALKEY) ? false : `there is no ${VALKEY} on the path`;
}

function isThere(program: string): boolean {
  return spawnSync(program, ['--version']).error === undefined;
}

/** A client that gives up at once what it cannot send, and looks again soon. */
export type Client = RedisClientType;

async function connect(port: number): Promise<Client> {
  const client: Client = createClient({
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
  readonly #test: TestContext;
  readonly #folder: string;
  readonly #settings: readonly string[];
  readonly #name: string;
  #program!: Program;

  private constructor(test: TestContext, port: number, settings: readonly string[], name: string) {
    this.#test = test;
    this.port = port;
    this.#settings = settings;
    this.#name = name;
    this.#folder = mkdtempSync(join(tmpdir(), 'quorate-redis-'));
    test.after(async () => {
      // A running server would write new files while the directory is removed.
      await this.kill();
      rmSync(this.#folder, { recursive: true, force: true, maxRetries: 10 });
    });
  }

  static async start(
    test: TestContext,
    settings: readonly string[] = [],
    name: string = PROGRAM,
  ): Promise<RedisServerProgram> {
    const server = new RedisServerProgram(test, await freePort(), settings, name);
    await server.begin();
    return server;
  }

  async begin(): Promise<void> {
    const at = ['--port', String(this.port), '--bind', '127.0.0.1', '--dir', this.#folder];
    this.#program = startProgram(this.#test, this.#name, [...at, ...SAFE, ...this.#settings]);
    await this.#program.printed(/Ready to accept connections/);
  }

  async connect(): Promise<Client> {
    const client = await connect(this.port);
    this.#test.after(() => client.destroy());
    return client;
  }

  /** It stands still, and its connections stay. */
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

  /** What it had on its disk is gone. */
  loseFiles(): void {
    rmSync(join(this.#folder, 'appendonlydir'), { recursive: true, force: true, maxRetries: 10 });
  }
}

export function startServers(test: TestContext, count = 3, name?: string): Promise<RedisServerProgram[]> {
  return Promise.all(Array.from({ length: count }, () => RedisServerProgram.start(test, [], name)));
}

/** A node that talks to nobody, and runs that bucket. */
export async function startBucketNode(test: TestContext, options: BucketOptions): Promise<LocalNode> {
  const node = await LocalNode.start({ threads: 0, logger: false });
  test.after(() => node.stop());
  await node.run(async (self) => self.unlink(await Bucket.startLink(options, { self })));
  return node;
}

type StartClient = (test: TestContext, clients: readonly RedisClient[], timeoutMs?: number) => Promise<LocalNode>;

/** Starts such nodes with a bucket in the servers of some clients, and waits until it works. */
export function clientsOf(bucket: string): StartClient {
  return async (test, _clients, timeoutMs = 15_000) => {
    const node = await startBucketNode(test, { bucket });
    await node.run(() => waitForBucket(bucket, { timeoutMs }));
    return node;
  };
}
