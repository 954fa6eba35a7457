/**
 * How a bucket gets its boot on this node: the number by which the cluster knows what its tables hold. It is a new one
 * for empty tables, and the one before for those that are still there, in memory or on the disk.
 */
import { QuorateError, type Env, type Folder, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, messageOf, presentEnv } from '../../../runtime/internal.ts';
import { StateError } from '../../errors.ts';
import type { CallOptions } from '../../../supervisors/index.ts';
import { ClusterServer } from '../../cluster/cluster-server.ts';
import { acceptorName } from '../../cluster/messages/view.ts';
import { givenUp } from '../../cluster/record/hang.ts';
import {
  assertOurs,
  partitionsIn,
  prepareRemoval,
  remedyOf,
  resetCommandFor,
} from '../../cluster/record/record-file.ts';
import { createAcceptor } from '../../paxos/acceptor.ts';
import type { Incarnation } from '../../paxos/messages.ts';
import { sameIncarnation } from '../../paxos/quorum.ts';
import { tellStep } from '../../server/start-steps.ts';
import type { Recovered } from '../disk/recover.ts';
import { Tenure } from '../disk/tenure.ts';
import { KeyTable } from '../memory/key-table.ts';
import { askAtStart, clusterProcess, type Caller } from '../attach.ts';
import { bootOf, inspect, sayer, type Asking, type Finding } from './former-boot.ts';
import { bucketFolder, keepBlank, keepTable, openPlaces, removeFromLog, type DataDir } from './kept-table.ts';
import type { Partition, BucketStorage } from '../partition.ts';

/**
 * All tables of the boot before are gone when the first partition is started: the others ended with their supervisors.
 */
export function takeBoot(
  self: Self,
  { bucket, partitions, storage, env }: { bucket: string; partitions: number; storage: BucketStorage; env: Env },
): Promise<number> {
  const server = clusterProcess(self, bucket);
  const tenures: Tenure[] = [];
  return askAtStart(self, bucket, async (timeoutMs) => {
    const caller = { self, timeoutMs };
    const announce = async (boot: number | null): Promise<Incarnation> => {
      const request = {
        kind: 'bucketUp',
        bucket,
        partitions,
        boot,
        isKept: storage === 'disk',
        owner: self.pid,
      } as const;
      return (await ClusterServer.call(server, request, caller)) ?? refuseKept(server, bucket, caller);
    };
    if (storage !== 'disk') return (await announce(null)).boot;
    const home = await dataDirOf(server, bucket, caller);
    while (tenures.length < partitions) tenures.push(await Tenure.take(self, bucket, tenures.length, home.dataDir));
    const placeOf = await openPlaces(self, env, home, bucket);
    const places = tenures.map((tenure, partition) => placeOf(partition, tenure));
    // each is read to its end: under its former boot a damaged one would vote with an empty table
    const findings: Finding[] = [];
    for (const { folder } of places) findings.push((await inspect(folder, bucket))[0]);
    const former = await bootOf(findings, home, { server, bucket, partitions, caller });
    const me = await announce(former);
    // before any of them votes: afterwards one that is missing was lost
    for (const place of me.boot === former ? [] : places) {
      tellStep(innerOf(self).scheduler, `new files in ${place.folder.place}`);
      await keepBlank(place, me, env, sayer(self, bucket));
    }
    return me.boot;
  }).finally(() => tenures.forEach(({ end }) => end()));
}

/** What the partition has on the disk, and the boot under which that counts. */
async function readTable(
  { boot }: Partition,
  folder: Folder,
  home: DataDir,
  asking: Asking,
): Promise<{ readonly found: Recovered | null; readonly boot: number | null }> {
  const [finding, found] = await inspect(folder, asking.bucket);
  if (boot === null) return { found, boot: await bootOf([finding], home, asking) };
  if (finding.member?.boot === boot) return { found, boot };
  const text = `${folder.place} has changed while it was read: see to that disk, and start again`;
  throw new StateError('state_unusable', text);
}

/** Announces the acceptor's table, and gives it one if it has none. */
export async function announceTable(shared: Partition, self: Self, server: Pid, caller: Caller): Promise<void> {
  const { bucket, partitions, partition, table, storage, env } = shared;
  const isKept = storage === 'disk';
  const home = isKept && table.disk === null ? await dataDirOf(server, bucket, caller) : null;
  const tenure = home && (await Tenure.take(self, bucket, partition, home.dataDir));
  const place = home && tenure && (await openPlaces(self, env, home, bucket))(partition, tenure);
  const isRead = home !== null && place !== null && table.core === null;
  const read = isRead ? await readTable(shared, place.folder, home, { server, bucket, partitions, caller }) : null;
  const boot = table.core?.me.boot ?? shared.boot ?? read?.boot ?? null;
  const owner = shared.ownerPid ?? table.holder ?? self.pid;
  const request = { kind: 'bucketUp', bucket, partitions, boot, isKept, owner } as const;
  const me = (await ClusterServer.call(server, request, caller)) ?? (await refuseKept(server, bucket, caller));
  if (table.core !== null && !sameIncarnation(me, table.core.me)) {
    table.isInStep = true;
    throw new QuorateError(
      'boot_given_up',
      `bucket ${bucket}: this node's record is another one now, the table was of the one before`,
    );
  }
  if (!isKept) table.core ??= createAcceptor(me, false, new KeyTable());
  else if (place !== null) await keepTable(table, place, read?.found ?? null, me, env, sayer(self, bucket));
}

/** Nobody counts on it any more before it is removed. */
export async function destroyKept(self: Self, bucket: string): Promise<void> {
  const server = clusterProcess(self, bucket, 'be destroyed');
  const running = new QuorateError('bucket_runs', `bucket ${bucket} runs on this node: stop it before you destroy it`);
  if (self.whereis(acceptorName(bucket)) !== undefined) throw running;
  // what has stopped may still be closing its files; and a start waits for these, until this process has ended
  const tenure = await Tenure.take(self, bucket, 0, 'the data directory');
  // the cluster's process gives up a save that hangs, and only its answer tells the outcome
  const caller = { self, timeoutMs: Infinity };
  const home = await findDataDir(server, `destroy bucket ${bucket}`, caller);
  const folders = home === null ? [] : [bucketFolder(home.dataDir, bucket)];
  for (const folder of folders)
    for (const partition of await partitionsIn(folder))
      if (partition > 0) await Tenure.take(self, bucket, partition, folder);
  const removeFiles = await prepareRemoval(folders);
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
    `bucket ${bucket} keeps its values on this node's disk: start it with storage: 'disk' (--disk), or give them up: ` +
      `${resetCommandFor(dataDir)} makes this node forget all its values and its cluster; ` +
      'those of a bucket that is not built in are deleted by Bucket.destroy, on a node that runs without it',
  );
}
