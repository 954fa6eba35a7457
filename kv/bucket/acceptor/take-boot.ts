/**
 * How a bucket gets its boot on this node: the number by which the cluster knows what its tables hold. It is a new one
 * for empty tables, and the one before for those that are still there, in memory or on the disk.
 */
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Env } from '../../../runtime/env.ts';
import { QuorateError } from '../../../runtime/errors.ts';
import { StateError } from '../../errors.ts';
import { presentEnv } from '../../../runtime/node/default.ts';
import type { Self } from '../../../runtime/process/self.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { ClusterServer } from '../../cluster/cluster-server.ts';
import { createAcceptor } from '../../paxos/acceptor.ts';
import type { Incarnation } from '../../paxos/messages.ts';
import { sameIncarnation } from '../../paxos/quorum.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import { KeyTable } from '../memory/key-table.ts';
import { askAtStart, clusterProcess, type Caller } from '../attach.ts';
import { bucketFolder, findOwner, findTable, keepTable, openPlaces } from './kept-table.ts';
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

/** Null: the partitions have not all the same one. */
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
    const { folder } = placeOf(partition);
    const owner = await findOwner(folder);
    // a new number gives up what is there: not before it is known that others have it
    if (owner === null) await findTable(folder, (why) => assertElsewhere(server, bucket, stateDir, why, caller));
    boots.add(owner?.boot ?? null);
  }
  const [boot = null] = boots;
  return boots.size === 1 ? boot : null;
}

/** Rejects with `state_damaged` when nobody else has what is damaged here. */
async function assertElsewhere(
  server: Pid,
  bucket: string,
  stateDir: string,
  why: string,
  caller: Caller,
): Promise<void> {
  if (await ClusterServer.call(server, { kind: 'holdsAlone', bucket }, caller)) throw onlyHere(bucket, stateDir, why);
}

function onlyHere(bucket: string, stateDir: string, why: string, remedy = ''): StateError {
  const folder = bucketFolder(stateDir, bucket);
  return new StateError(
    'state_damaged',
    `bucket ${bucket} cannot start: ${why}, and no other member has its values: ${remedy}put a backup of ${folder} back ` +
      `(of a node that was not stopped for it: all of ${dirname(folder)}), or remove the bucket's folder to begin empty`,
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
  const onDamage = async (why: string): Promise<void> => {
    if (stateDir !== null) await assertElsewhere(server, bucket, stateDir, why, caller);
    say('error', `${why}: what this node kept is given up, and it takes its values over from the others`);
  };
  const found = place !== null && table.core === null ? await findTable(place.folder, onDamage) : null;
  const boot = table.core?.me.boot ?? shared.boot ?? found?.acceptor.me.boot ?? null;
  const owner = shared.ownerPid ?? table.holder ?? self.pid;
  const request = { kind: 'bucketUp', bucket, partitions, boot, isKept, owner } as const;
  const me = assertKept(bucket, await ClusterServer.call(server, request, caller));
  const isOwn = async (member: Incarnation): Promise<boolean> =>
    member.id === me.id || ClusterServer.call(server, { kind: 'wasOwn', member }, caller);
  if (stateDir !== null && found !== null && !(await isOwn(found.acceptor.me))) {
    const why = `${bucketFolder(stateDir, bucket)} is of another boot record than the present one`;
    if (found.acceptor.config?.members.length === 1)
      throw onlyHere(bucket, stateDir, why, `put the former record.json back into ${stateDir}, `);
    say('error', `${why} (is record.json lost?): what is there is given up`);
  }
  if (table.core !== null && !sameIncarnation(me, table.core.me)) {
    table.isInStep = true;
    throw new QuorateError(
      'boot_given_up',
      `bucket ${bucket}: this node's record is another one now, the table was of the one before`,
    );
  }
  if (!isKept) table.core ??= createAcceptor(me, false, new KeyTable());
  else if (place !== null) {
    await keepTable(table, place, found, me, env, (why) => {
      if (why === null) say('info', 'its values can be written again: this node votes on');
      else say('error', `${why}; until then this node does not vote, and has what it has in memory`);
    });
  }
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
