/**
 * What was written while a member with a disk was away, or could not write. It votes without it, as whoever missed a
 * message does; but what only the others have has one copy fewer than it could have. So the member looks through what
 * they hold, a part at a time, and fetches what is newer there.
 */
import { hasCode, type RemoteName, type Self } from '../../../runtime/index.ts';
import { innerOf, messageOf, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { CallError, GenServer } from '../../../supervisors/index.ts';
import { isLower, sameBallot } from '../../paxos/ballot.ts';
import { historyOf } from '../../paxos/change.ts';
import type { Ballot, Config, Entry, Key, NodeName } from '../../paxos/messages.ts';
import { transferQuorum } from '../../paxos/transfer.ts';
import { acceptorName } from '../../common/bucket-names.ts';
import { tellTrouble } from '../../common/cast.ts';
import { SHARDS } from '../../storage/keys/shards.ts';
import type { StoredAcceptor } from '../../storage/table.ts';
import { ENTRIES_A_TURN, readPart } from '../listing.ts';

const ANSWER_MS = 5000;
/** Before a member that does not answer is asked again: it may be starting, too. */
const AGAIN_MS = 2000;
/** Between two parts, so that nobody else waits for this. */
const PAUSE_MS = 5;

export interface Missing {
  readonly acceptor: StoredAcceptor;
  /** The member has ended, or begins anew with this. */
  readonly isOver: () => boolean;
  /** Others accepted it at that ballot. */
  fetch(key: Key, acceptedAt: Ballot): void;
}

/** The process. It ends when enough others were looked through: what was chosen without this member is at one. */
export function catchUp(bucket: string, missing: Missing): (self: Self) => unknown {
  return (self) => askEnough(self, bucket, missing);
}

async function askEnough(self: Self, bucket: string, missing: Missing): Promise<void> {
  const done = new Set<NodeName>([self.node]);
  while (!missing.isOver()) {
    // The members may change meanwhile.
    const config = missing.acceptor.config as Config;
    for (const { name } of config.members) {
      if (done.size >= transferQuorum(config)) return;
      const acceptor = tuple2(nameAtom(acceptorName(bucket)), nameAtom(name));
      if (!done.has(name) && (await lookThrough(self, acceptor, missing))) done.add(name);
    }
    await self.receive({ timeoutMs: AGAIN_MS, otherwise: null });
  }
}

/** False when it does not answer to the end. */
async function lookThrough(self: Self, acceptor: RemoteName, missing: Missing): Promise<boolean> {
  try {
    for (let from = 0; from < SHARDS && !missing.isOver();) {
      const request = { kind: 'keys', selector: null, from } as const;
      const answer = await GenServer.call(acceptor, request, { self, timeoutMs: ANSWER_MS });
      if (answer === null) return false;
      const { next, entries } = readPart(answer, from);
      for (const [i, [key, theirs]] of entries.entries()) {
        if ((i + 1) % ENTRIES_A_TURN === 0) await self.receive({ timeoutMs: 1, otherwise: null });
        if (isBehind(missing.acceptor.keys.peek(key), theirs)) missing.fetch(key, theirs.acceptedAt);
      }
      from = next;
      await self.receive({ timeoutMs: PAUSE_MS, otherwise: null });
    }
    return true;
  } catch (error) {
    if (error instanceof CallError) return false;
    if (!hasCode(error, 'bad_frame')) throw error;
    const [name, node] = acceptor;
    tellTrouble(
      innerOf(self).scheduler,
      'bucket_error',
      `${name.name} cannot catch up from ${node.name}: ${messageOf(error)}`,
    );
    return false;
  }
}

/** Not for what was only written again, as by the fetch of another member: they would keep each other at it. */
function isBehind(own: Entry | undefined, theirs: Entry): boolean {
  if (own === undefined) return true;
  const [here, there] = [own, theirs].map(({ cell }) => (cell?.live === true ? historyOf(cell)[0] : undefined));
  const isSame = here !== undefined && there !== undefined && sameBallot(here, there);
  return !isSame && isLower(own.acceptedAt, theirs.acceptedAt);
}
