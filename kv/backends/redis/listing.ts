/** Lists keys by scanning one server after another. Every quorum of one epoch has each chosen value somewhere. */
import type { Config, Key } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { RedisAcceptor } from './acceptor.ts';

interface Position {
  readonly epoch: number;
  /** The ids of the members that were scanned completely. */
  readonly scanned: readonly string[];
  /** The member that is being scanned, and the cursor there. */
  readonly id?: string;
  readonly cursor?: string;
}

/** The keys may be deleted, and may occur on several pages. `voters` must be a quorum. Rejects if a server fails. */
export async function scanQuorum(
  { epoch, size }: Config,
  voters: readonly RedisAcceptor[],
  prefix: Key,
  from: string,
): Promise<{ readonly keys: readonly Key[]; readonly cursor: string | null }> {
  const given = from === '' ? null : (JSON.parse(from) as Position);
  const position: Position = given?.epoch === epoch ? given : { epoch, scanned: [] };
  const remaining = voters.filter(({ id }) => !position.scanned.includes(id));
  const acceptor = remaining.find(({ id }) => id === position.id) ?? (remaining[0] as RedisAcceptor);
  const [cursor, keys] = await acceptor.scanPage(prefix, position.cursor ?? '');
  if (cursor !== '') return { keys, cursor: JSON.stringify({ ...position, id: acceptor.id, cursor }) };
  const scanned = [...position.scanned, acceptor.id];
  return { keys, cursor: scanned.length < quorumSize(size) ? JSON.stringify({ epoch, scanned }) : null };
}
