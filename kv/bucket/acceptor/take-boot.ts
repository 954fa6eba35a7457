/**
 * How a bucket gets its boot on this node: the number by which the cluster knows what its tables hold. It is a new one
 * for empty tables, and the one before for those that are still there, in memory or on the disk.
 */
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Env } from '../../../runtime/env.ts';
import { QuorateError } from '../../../runtime/errors.ts';
import type { Folder } from '../../../runtime/files.ts';
import { StateError } from '../../errors.ts';
import { presentEnv } from '../../../runtime/node/default.ts';
import type { Self } from '../../../runtime/process/self.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { ClusterServer } from '../../cluster/cluster-server.ts';
import { createAcceptor } from '../../paxos/acceptor.ts';
import type { Incarnation } from '../../paxos/messages.ts';
import { sameIncarnation } from '../../paxos/quorum.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import type { Recovered } from '../disk/recover.ts';
import { KeyTable } from '../memory/key-table.ts';
import { askAtStart, clusterProcess, type Caller } from '../attach.ts';
import { bucketFolder, findTable, keepTable, openPlaces } from './kept-table.ts';
import type { Partition, BucketStorage } from '../partition.ts';

/**
 * All tables of the boot before are gone when the first partition is started: the others ended with their supervisors.
 */
export function takeBoot(
  self: Self,
  { bucket, partitions, storage, env }: { bucket: string; partitions: number; storage: BucketStorage; env: Env },
): Promise<number> {
  const server = clusterProcess(self, bucket);
  return askAtStart(self, bucket, async (timeoutMs) => {
    const caller = { self, timeoutMs };
    const isKept = storage === 'disk';
    const boot = isKept ? await bootOnDisk(env, server, bucket, partitions, caller) : null;
    const request = { kind: 'bucketUp', bucket, partitions, boot, isKept, owner: self.pid } as const;
    return assertKept(bucket, await ClusterServer.call(server, request, caller)).boot;
  });
}

/**
 * Null: the partitions have not all the same one. Each is read to its end for that: under its former boot a damaged
 * one would vote with an empty table.
 */
async function bootOnDisk(
  env: Env,
  server: Pid,
  bucket: string,
  partitions: number,
  caller: Caller,
): Promise<number | null> {
  const stateDir = await stateDirOf(server, bucket, caller);
  const placeOf = await openPlaces(caller.self, env, stateDir, bucket);
  const boots = new Set<number | null>();
  for (let partition = 0; partition < partitions; partition++) {
    const found = await findOwnTable(placeOf(partition).folder, { server, bucket, stateDir, caller });
    boots.add(found?.acceptor.me.boot ?? null);
  }
  const [boot = null] = boots;
  return boots.size === 1 ? boot : null;
}

interface Asking {
  readonly server: Pid;
  readonly bucket: string;
  readonly stateDir: string;
  readonly caller: Caller;
}

/**
 * Before a boot is taken, since a new one gives up what is there. Null: there is nothing, or it is damaged. Rejects
 * with `state_damaged` when nobody else has what is damaged here, and when it is of another record, whose boots have
 * the same numbers.
 */
async function findOwnTable(
  folder: Folder,
  { server, bucket, stateDir, caller }: Asking,
  onDamage?: (why: string) => void,
): Promise<Recovered | null> {
  const place = bucketFolder(stateDir, bucket);
  const refusal = (why: string): StateError => new StateError('state_damaged', `bucket ${bucket} cannot start: ${why}`);
  const found = await findTable(folder, async (why) => {
    if (!(await ClusterServer.call(server, { kind: 'holdsAlone', bucket }, caller))) return onDamage?.(why);
    throw refusal(
      `${why}, and no other member has its values: put a backup of ${place} back ` +
        `(of a node that was not stopped for it: all of ${dirname(place)}), or remove the bucket's folder to begin empty`,
    );
  });
  if (found === null || (await ClusterServer.call(server, { kind: 'isOwn', member: found.acceptor.me }, caller)))
    return found;
  throw refusal(
    `${place} is of another boot record than the one in ${stateDir}: put back what belongs together, ` +
      `or remove the bucket's folder, which gives up the values that no other member has`,
  );
}

/** Announces the acceptor's table, and gives it one if it has none. */
export async function announceTable(shared: Partition, self: Self, server: Pid, caller: Caller): Promise<void> {
  const { bucket, partitions, partition, table, storage, env } = shared;
  const isKept = storage === 'disk';
  const stateDir = isKept ? await stateDirOf(server, bucket, caller) : null;
  const isOpening = stateDir !== null && table.disk === null;
  const place = isOpening ? (await openPlaces(self, env, stateDir, bucket))(partition) : null;
  const say = (level: 'info' | 'error', text: string): void =>
    castTo(self, CLUSTER, { kind: 'said', level, text: `bucket ${bucket}: ${text}` });
  const onDamage = (why: string): void =>
    say('error', `${why}: what this node kept is given up, and it takes its values over from the others`);
  const isRead = stateDir !== null && place !== null && table.core === null;
  const found = isRead ? await findOwnTable(place.folder, { server, bucket, stateDir, caller }, onDamage) : null;
  const boot = table.core?.me.boot ?? shared.boot ?? found?.acceptor.me.boot ?? null;
  const owner = shared.ownerPid ?? table.holder ?? self.pid;
  const request = { kind: 'bucketUp', bucket, partitions, boot, isKept, owner } as const;
  const me = assertKept(bucket, await ClusterServer.call(server, request, caller));
  if (table.core !== null && !sameIncarnation(me, table.core.me)) {
    table.isInStep = true;
    throw new QuorateError(
      'boot_given_up',
      `bucket ${bucket}: this node's record is another one now, the table was of the one before`,
    );
  }
  if (!isKept) table.core ??= createAcceptor(me, false, new KeyTable());
  else if (place !== null) await keepTable(table, place, found, me, env, say);
}

/** Nobody counts on it any more before it is removed. */
export async function destroyKept(self: Self, bucket: string): Promise<void> {
  const server = clusterProcess(self, bucket);
  const stateDir = await ClusterServer.call(server, { kind: 'place' }, { self });
  if (!(await ClusterServer.call(server, { kind: 'destroyBucket', bucket }, { self })))
    throw new QuorateError('bucket_runs', `bucket ${bucket} runs on this node: stop it before you destroy it`);
  if (stateDir === null) return;
  await rm(bucketFolder(stateDir, bucket), { recursive: true, force: true, maxRetries: 3 });
  // its last values are in the log of the node too
  await openPlaces(self, presentEnv(), stateDir, bucket);
}

async function stateDirOf(server: Pid, bucket: string, caller: Caller): Promise<string> {
  const place = await ClusterServer.call(server, { kind: 'place' }, caller);
  if (place !== null) return place;
  throw new QuorateError(
    'no_state_dir',
    `bucket ${bucket} cannot be kept on disk: this node has no folder for its state; give it a stateDir`,
  );
}

function assertKept(bucket: string, me: Incarnation | null): Incarnation {
  if (me !== null) return me;
  throw new QuorateError(
    'kept_on_disk',
    `bucket ${bucket} keeps its values on this node's disk: start it with storage: 'disk' (--disk), or give them up: ` +
      'quorate reset makes the stopped nodes of this machine forget their values and their cluster',
  );
}
