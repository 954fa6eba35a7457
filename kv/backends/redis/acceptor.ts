/** A Redis server as one member of one configuration. Every call fails if the server is no longer that member. */
import type { Config, Key } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { encodeEpoch } from './encoding.ts';
import { redisError } from './error-messages.ts';
import type { ScriptName } from './scripts.ts';
import type { RedisServer } from './server.ts';

/** Garbage is an entry without a value. */
type Selection = 'all' | 'garbage';

export class RedisAcceptor {
  readonly server: RedisServer;
  readonly id: string;
  readonly epoch: number;

  constructor(server: RedisServer, id: string, epoch: number) {
    this.server = server;
    this.id = id;
    this.epoch = epoch;
  }

  /** Resolves to null if the server refuses. */
  tryRun(script: ScriptName, args: readonly string[] = []): Promise<unknown> {
    return this.server.run(script, [this.id, encodeEpoch(this.epoch), ...args]);
  }

  async run(script: ScriptName, args: readonly string[] = []): Promise<unknown> {
    const reply = await this.tryRun(script, args);
    if (reply === null) throw redisError('redis_not_voting', { address: this.server.address });
    return reply;
  }

  /** Resolves to the next cursor and some keys. The first and the last cursor are empty. */
  scanPage(prefix: Key, cursor: string, which: Selection = 'all'): Promise<readonly [string, readonly Key[]]> {
    return this.run('scan', [cursor, prefix, which]) as Promise<[string, Key[]]>;
  }

  /** Yields every key that the server has during the whole scan. A key may occur more than once. */
  async *scan(which: Selection): AsyncGenerator<readonly Key[]> {
    let cursor = '';
    do {
      const [next, keys] = await this.scanPage('', cursor, which);
      cursor = next;
      yield keys;
    } while (cursor !== '');
  }
}

interface ScanPosition {
  readonly epoch: number;
  /** The ids of the members that were scanned completely. */
  readonly scanned: readonly string[];
  /** The member that is being scanned, and the cursor there. */
  readonly id?: string;
  readonly cursor?: string;
}

/**
 * Lists one page of keys by scanning one server after another. Every quorum of one epoch has each chosen value
 * somewhere, so `voters` must be a quorum. The keys may be deleted, and may occur on several pages. Rejects if a server
 * fails.
 */
export async function scanQuorum(
  { epoch, size }: Config,
  voters: readonly RedisAcceptor[],
  prefix: Key,
  from: string,
): Promise<{ readonly keys: readonly Key[]; readonly cursor: string | null }> {
  const given = from === '' ? null : (JSON.parse(from) as ScanPosition);
  const position: ScanPosition = given?.epoch === epoch ? given : { epoch, scanned: [] };
  const remaining = voters.filter(({ id }) => !position.scanned.includes(id));
  const acceptor = remaining.find(({ id }) => id === position.id) ?? (remaining[0] as RedisAcceptor);
  const [cursor, keys] = await acceptor.scanPage(prefix, position.cursor ?? '');
  if (cursor !== '') return { keys, cursor: JSON.stringify({ ...position, id: acceptor.id, cursor }) };
  const scanned = [...position.scanned, acceptor.id];
  return { keys, cursor: scanned.length < quorumSize(size) ? JSON.stringify({ epoch, scanned }) : null };
}
