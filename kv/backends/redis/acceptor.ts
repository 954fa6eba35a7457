/** A Redis server as one member of one configuration. Every call fails if the server is no longer that member. */
import type { Key } from '../../paxos/messages.ts';
import { redisError } from './error-messages.ts';
import type { ScriptName } from './scripts.ts';
import type { RedisServer } from './server.ts';

/** Garbage is an entry without a value. */
type Selection = 'all' | 'garbage';

export class RedisAcceptor {
  readonly server: RedisServer;
  readonly id: string;
  /** The encoded epoch, or the server's run id for the merge after a rollback. */
  readonly term: string;

  constructor(server: RedisServer, id: string, term: string) {
    this.server = server;
    this.id = id;
    this.term = term;
  }

  /** Resolves to null if the server refuses. */
  tryRun(script: ScriptName, args: readonly string[] = []): Promise<unknown> {
    return this.server.run(script, [this.id, this.term, ...args]);
  }

  async run(script: ScriptName, args: readonly string[] = []): Promise<unknown> {
    const reply = await this.tryRun(script, args);
    if (reply === null) throw redisError('redis_not_voting', { address: this.server.address });
    return reply;
  }

  /** Resolves to the next cursor and some keys. The first and the last cursor are empty. */
  scanPage(cursor: string, which: Selection = 'all'): Promise<readonly [string, readonly Key[]]> {
    return this.run('scan', [cursor, which]) as Promise<[string, Key[]]>;
  }

  /** Yields every key that the server has during the whole scan. A key may occur more than once. */
  async *scan(which: Selection): AsyncGenerator<readonly Key[]> {
    let cursor = '';
    do {
      const [next, keys] = await this.scanPage(cursor, which);
      cursor = next;
      yield keys;
    } while (cursor !== '');
  }
}
