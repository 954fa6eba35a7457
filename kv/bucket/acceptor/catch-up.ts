/**
 * Anti-entropy: fetches the values that were written while this member was down or was dropping requests. The member
 * can vote safely without them, as after any lost message, but those values have one replica too few. So it pages
 * through the key listings of other members and fetches each key that is newer there.
 */
import { hasCode, type RemoteName, type Self } from '../../../runtime/index.ts';
import { innerOf, messageOf, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { CallError, GenServer } from '../../../supervisors/index.ts';
import { ALL_KEYS } from '../../order.ts';
import { isLower, sameBallot } from '../../paxos/ballot.ts';
import { historyOf } from '../../paxos/change.ts';
import type { Ballot, Config, Entry, Key, NodeName } from '../../paxos/messages.ts';
import { transferQuorum } from '../../paxos/transfer.ts';
import { acceptorName } from '../names.ts';
import { logStoreError } from '../../servers/casts.ts';
import type { StoredAcceptor } from '../../storage/table.ts';
import { INDEXING, PAGE_ENTRIES_MAX, readKeysPage } from '../listing-pages.ts';

const REPLY_TIMEOUT_MS = 5000;
/** The delay before retrying a member that did not answer. That member may be starting too. */
const RETRY_MS = 2000;
/** The pause between two pages, which leaves time for other work. */
const PAUSE_MS = 5;

export interface CatchUpTarget {
  readonly acceptor: StoredAcceptor;
  /** True if the acceptor has closed, or if a newer catch-up replaces this one. */
  readonly isCanceled: () => boolean;
  /** Schedules the fetch of a key that another member accepted at `acceptedAt`. */
  fetch(key: Key, acceptedAt: Ballot): void;
}

/**
 * Returns the function of the catch-up process. The process exits once it has compared its table with enough members to
 * intersect every quorum (PROTOCOL.md, 7).
 */
export function catchUp(bucket: string, target: CatchUpTarget): (self: Self) => unknown {
  return (self) => compareWithMembers(self, bucket, target);
}

async function compareWithMembers(self: Self, bucket: string, target: CatchUpTarget): Promise<void> {
  const done = new Set<NodeName>([self.node]);
  while (!target.isCanceled()) {
    // The configuration is read again in each pass, because the members may change.
    const config = target.acceptor.config as Config;
    for (const { name } of config.members) {
      if (done.size >= transferQuorum(config)) return;
      const acceptor = tuple2(nameAtom(acceptorName(bucket)), nameAtom(name));
      if (!done.has(name) && (await compareWithMember(self, acceptor, target))) done.add(name);
    }
    await self.receive({ timeoutMs: RETRY_MS, otherwise: null });
  }
}

/** Compares all entries of one member with the local table. Returns false if the member stops answering. */
async function compareWithMember(self: Self, acceptor: RemoteName, target: CatchUpTarget): Promise<boolean> {
  try {
    const { to } = ALL_KEYS;
    for (let { from } = ALL_KEYS; from < to && !target.isCanceled();) {
      const request = { kind: 'page', from, to, limit: PAGE_ENTRIES_MAX } as const;
      const answer = await GenServer.call(acceptor, request, { self, timeoutMs: REPLY_TIMEOUT_MS });
      if (answer === null) return false;
      const { next, entries } = answer === INDEXING ? { next: from, entries: [] } : readKeysPage(answer, request);
      for (const [key, theirs] of entries)
        if (isBehind(target.acceptor.keys.peek(key), theirs)) target.fetch(key, theirs.acceptedAt);
      from = next;
      await self.receive({ timeoutMs: PAUSE_MS, otherwise: null });
    }
    return true;
  } catch (error) {
    if (error instanceof CallError) return false;
    if (!hasCode(error, 'bad_frame')) throw error;
    const [, node] = acceptor;
    logStoreError(
      innerOf(self).scheduler,
      'bucket_error',
      `This node cannot catch up from ${node.name}: ${messageOf(error)}`,
    );
    return false;
  }
}

/**
 * Whether the other member has a newer change. A higher ballot alone is not enough: a fetch rewrites the same change at
 * a higher ballot, so members would keep triggering each other's fetches.
 */
function isBehind(own: Entry | undefined, theirs: Entry): boolean {
  if (own === undefined) return true;
  const [here, there] = [own, theirs].map(({ cell }) => (cell?.live === true ? historyOf(cell)[0] : undefined));
  const isSame = here !== undefined && there !== undefined && sameBallot(here, there);
  return !isSame && isLower(own.acceptedAt, theirs.acceptedAt);
}
