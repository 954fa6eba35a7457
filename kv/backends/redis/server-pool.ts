/** The servers that an instance is connected to, by address, and descriptions of their problems. */
import type { Config } from '../../paxos/messages.ts';
import { redisError } from './error-messages.ts';
import { roleOf, votersOf } from './plan.ts';
import type { Progress } from './progress.ts';
import { RedisServer, type ServerContext } from './server.ts';
import type { Status, Statuses } from './status.ts';

export class ServerPool {
  readonly progress: Progress;
  readonly #context: ServerContext;
  readonly #servers: Map<string, RedisServer> = new Map();

  constructor(context: ServerContext) {
    this.progress = context.progress;
    this.#context = context;
  }

  /** Returns the server with this address. A new server connects at its first poll. */
  get(address: string): RedisServer {
    const server = this.#servers.get(address) ?? new RedisServer(address, this.#context);
    this.#servers.set(address, server);
    return server;
  }

  /** Disconnects from all other servers. */
  keepOnly(addresses: readonly string[]): void {
    for (const [address, server] of this.#servers) {
      if (addresses.includes(address)) continue;
      this.#servers.delete(address);
      server.close();
    }
  }

  /** Resolves when these servers have answered or failed, or after the timeout. */
  poll(addresses: readonly string[], timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#context.env.setTimer(timeoutMs, resolve);
      void Promise.all(addresses.map((address) => this.get(address).poll())).then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  statuses(): Statuses {
    const statuses = new Map<string, Status>();
    for (const { address, status } of this.#servers.values()) if (status !== null) statuses.set(address, status);
    return statuses;
  }

  /** The progress of all members as far as it is known, in the form in which the servers store it. */
  witness({ cluster, members }: Config): string {
    const statuses = this.statuses();
    const known: Record<string, string> = {};
    for (const { name } of members) known[name] = this.progress.knownOf(name, cluster, statuses);
    return JSON.stringify(known);
  }

  /** Returns why the server at this address cannot be used, or null. */
  problemOf(address: string, config: Config | null): Error | null {
    const { status, failure, refusal } = this.get(address);
    if (status === null) return failure;
    const statuses = this.statuses();
    const member = config?.members.find(({ name }) => name === address);
    if (config === null || member === undefined) {
      const [first] = [...statuses].find(([, { run }]) => run === status.run) ?? [];
      return first === address ? null : redisError('redis_duplicate', { address });
    }
    if (votersOf(statuses, config).includes(member)) return refusal;
    const role = roleOf(member, statuses, config);
    if (role === 'foreign') return redisError('redis_foreign_data', { address });
    return redisError(role === 'duplicate' ? 'redis_duplicate' : 'redis_not_voting', { address });
  }
}
