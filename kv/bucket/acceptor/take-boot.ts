/**
 * How a bucket gets its incarnation number on this node. An empty table gets a new number. A table that still exists,
 * in memory or on disk, keeps the number that it had.
 */
import { QuorateError, type Pid, type Self } from '../../../runtime/index.ts';
import { messageOf, presentEnv } from '../../../runtime/internal.ts';
import { StateError } from '../../errors.ts';
import type { CallOptions } from '../../../supervisors/index.ts';
import { ClusterServer } from '../../cluster/cluster-server.ts';
import { acceptorName } from '../../cluster/messages/view.ts';
import { givenUp } from '../../cluster/record/hang.ts';
import { assertOurs, prepareRemoval, remedyOf, resetCommandFor } from '../../cluster/record/record-file.ts';
import { createAcceptor } from '../../paxos/acceptor.ts';
import { sameIncarnation } from '../../paxos/quorum.ts';
import { Tenure } from '../disk/tenure.ts';
import { KeyTable } from '../memory/key-table.ts';
import { clusterProcess, type Caller } from '../attach.ts';
import { bootOf, inspect, sayer } from './former-boot.ts';
import { bucketFolder, keepTable, openPlace, removeFromLog, type DataDir } from './kept-table.ts';
import type { BucketContext } from '../context.ts';

/** Announces the acceptor's table, and gives it one if it has none. */
export async function announceTable(shared: BucketContext, self: Self, server: Pid, caller: Caller): Promise<void> {
  const { bucket, table, storage, env } = shared;
  const isKept = storage === 'disk';
  const home = isKept && table.disk === null ? await dataDirOf(server, bucket, caller) : null;
  const place = home && (await openPlace(self, env, home, bucket));
  const isRead = home !== null && place !== null && table.core === null;
  const [finding, found] = isRead ? await inspect(place.folder, bucket) : [null, null];
  const formerBoot = home && finding && (await bootOf(finding, home, { server, bucket, caller }));
  const boot = table.core?.me.boot ?? formerBoot;
  const request = { kind: 'bucketUp', bucket, boot, isKept, owner: table.holder ?? self.pid } as const;
  const me = (await ClusterServer.call(server, request, caller)) ?? (await refuseKept(server, bucket, caller));
  if (table.core !== null && !sameIncarnation(me, table.core.me)) {
    table.isInStep = true;
    throw new QuorateError(
      'boot_given_up',
      `bucket ${bucket}: this node's record is another one now, the table was of the one before`,
    );
  }
  if (!isKept) table.core ??= createAcceptor(me, false, new KeyTable());
  else if (place !== null) await keepTable(table, place, found, me, env, sayer(self, bucket));
}

/** Nobody counts on it any more before it is removed. */
export async function destroyKept(self: Self, bucket: string): Promise<void> {
  const server = clusterProcess(self, bucket, 'be destroyed');
  const running = new QuorateError('bucket_runs', `bucket ${bucket} runs on this node: stop it before you destroy it`);
  if (self.whereis(acceptorName(bucket)) !== undefined) throw running;
  // what has stopped may still be closing its files; and a start waits for these, until this process has ended
  const tenure = await Tenure.take(self, bucket, 'the data directory');
  // the cluster's process gives up a save that hangs, and only its answer tells the outcome
  const caller = { self, timeoutMs: Infinity };
  const home = await findDataDir(server, `destroy bucket ${bucket}`, caller);
  const removeFiles = await prepareRemoval(home === null ? [] : [bucketFolder(home.dataDir, bucket)]);
  const { runs, unsaved } = await ClusterServer.call(server, { kind: 'destroyBucket', bucket }, caller);
  if (runs) throw running;
  if (unsaved !== null)
    throw new StateError('state_unusable', `nothing of bucket ${bucket} is deleted: ${givenUp(unsaved, 'destroy it')}`);
  if (home === null) return;
  // after a stop the folder is the next node's, whose files may have the same names
  const removed = removeFiles(self.signal);
  tenure.writer = { close: () => removed.catch(() => undefined) };
  try {
    await removed;
    await removeFromLog(self, presentEnv(), home, bucket);
  } catch (cause) {
    const remedy = remedyOf(cause) || 'see to that folder; ';
    const text = `bucket ${bucket} is given up, but files of it are left (${messageOf(cause)}): ${remedy}destroy it again then`;
    throw new StateError('state_unusable', text, { cause });
  }
}

/** Null: the node has none. Rejects with `state_unusable` while it is gone, which says what it is needed `to` do. */
async function findDataDir(server: Pid, to: string, caller: CallOptions): Promise<DataDir | null> {
  const { folder: dataDir, lockName } = await ClusterServer.call(server, { kind: 'place' }, caller);
  if (dataDir === null) return null;
  const assertThere = async (what = 'use its files'): Promise<void> => {
    if (lockName !== undefined) await assertOurs(dataDir, lockName, what);
  };
  await assertThere(to);
  return { dataDir, assertThere };
}

async function dataDirOf(server: Pid, bucket: string, caller: Caller): Promise<DataDir> {
  const home = await findDataDir(server, `start bucket ${bucket}`, caller);
  if (home !== null) return home;
  throw new QuorateError(
    'no_data_dir',
    `bucket ${bucket} cannot be kept on disk: this node has no folder for its state; give it a dataDir`,
  );
}

async function refuseKept(server: Pid, bucket: string, caller: Caller): Promise<never> {
  const { dataDir } = await dataDirOf(server, bucket, caller);
  throw new QuorateError(
    'kept_on_disk',
    `bucket ${bucket} keeps its values on this node's disk: start it without ephemeral: true or storage: 'memory', or give them up: ` +
      `${resetCommandFor(dataDir)} makes this node forget all its values and its cluster; ` +
      'those of a bucket that is not built in are deleted by Bucket.destroy, on a node that runs without it',
  );
}
