/** What a start makes of the files that it finds: it goes on with them, gives them up, or is refused. */
import { dirname } from 'node:path';
import { innerOf, sleep } from '../../../runtime/internal.ts';
import type { Folder, Pid, Self } from '../../../runtime/index.ts';
import { ClusterServer } from '../../cluster/cluster-server.ts';
import { hasMember } from '../../cluster/config.ts';
import type { Keeping } from '../../cluster/record/record.ts';
import { StateError } from '../../errors.ts';
import type { Incarnation, NodeName } from '../../paxos/messages.ts';
import { castTo, CLUSTER, STOPPING } from '../../server/cast.ts';
import { tellStep } from '../../server/start-steps.ts';
import type { Caller } from '../attach.ts';
import type { Recovered } from '../disk/recover.ts';
import { bucketFolder, findTable, type Say, type DataDir } from './kept-table.ts';

/** For members that are started together with this one. */
const OTHERS_MS = 20_000;
const LOOK_MS = 200;

export interface Asking {
  readonly server: Pid;
  readonly bucket: string;
  readonly caller: Caller;
}

/** What a start found in the bucket's directory. */
interface Finding {
  /** Null: nothing, or it is damaged. */
  readonly member: Incarnation | null;
  readonly epoch: number;
  readonly hasKeys: boolean;
  readonly isOfOtherBucket: boolean;
  readonly damage: string | null;
}

export async function inspect(folder: Folder, bucket: string): Promise<readonly [Finding, Recovered | null]> {
  let damage: string | null = null;
  const found = await findTable(folder, (why) => void (damage = why));
  const { me: member = null, keys, config } = found?.acceptor ?? {};
  const isOfOtherBucket = (config?.bucket ?? bucket) !== bucket;
  return [{ member, epoch: config?.epoch ?? 0, hasKeys: (keys?.size ?? 0) > 0, isOfOtherBucket, damage }, found];
}

export function sayer(self: Self, bucket: string): Say {
  return (level, text) => {
    if (!self.signal.aborted)
      castTo(self, CLUSTER, { kind: 'said', code: `bucket_${level}`, text: `bucket ${bucket}: ${text}` });
  };
}

/**
 * Resolves to the incarnation number under which the files are valid, or to null if the member must start empty, which
 * discards them. Rejects with `state_damaged` if that could lose data: too few other members have the values, the files
 * are a backup that was restored too late, or they belong to another hard state, which reuses the same numbers.
 */
export async function bootOf(finding: Finding, home: DataDir, asking: Asking): Promise<number | null> {
  const { dataDir } = home;
  const { server, bucket, caller } = asking;
  const { member, hasKeys, isOfOtherBucket, damage } = finding;
  const place = bucketFolder(dataDir, bucket);
  const refusal = (why: string): StateError => new StateError('state_damaged', `bucket ${bucket} cannot start: ${why}`);
  const { config, boot, isAlone } = await ClusterServer.call(server, { kind: 'keeps', bucket }, caller);
  if (member !== null && !(await ClusterServer.call(server, { kind: 'isOwn', member }, caller)))
    throw refusal(
      `${place} is of another boot record than the one in ${dataDir}: put back what belongs together, ` +
        `or remove the bucket's folder, which gives up the values that no other member has`,
    );
  if (member?.boot === boot) return boot;
  await home.assertThere(); // it may have gone while it was read
  if (isLateBackup(finding, { config, boot, isAlone }))
    throw refusal(
      `${place} is from before this node ran without it, and would be deleted. If other members have the values, move it away; ` +
        `else put back all of ${dataDir} as it was then, on every member while all are stopped`,
    );
  const mayBeNeeded = isOfOtherBucket || (hasKeys && (isAlone || (member?.boot ?? 0) >= (boot ?? 0)));
  if (damage === null && !mayBeNeeded) return null;
  const what = damage ?? `${place} is not what this node kept there`;
  const lacking = isAlone ? [] : await waitForOthers(what, asking);
  if (lacking !== null) throw refusal(`${what}, and ${waysOut(place, lacking)}`);
  await home.assertThere();
  const text = `${what}: what this node kept is given up, and it takes its values over from the others`;
  if (boot !== null) sayer(caller.self, bucket)('error', text);
  return null;
}

/** What struck this member may have struck all, as a faulty copy does. Resolves as `lackingWithoutThis` at the end. */
async function waitForOthers(what: string, { server, bucket, caller }: Asking): Promise<readonly NodeName[] | null> {
  const { scheduler } = innerOf(caller.self);
  for (let waitedMs = 0; ; waitedMs += LOOK_MS) {
    const lacking = await ClusterServer.call(server, { kind: 'lacking', bucket }, caller);
    if (lacking === null || waitedMs >= OTHERS_MS || scheduler.whereis(STOPPING) !== undefined) return lacking;
    tellStep(scheduler, `other members that have the values of bucket ${bucket}, as ${what}`);
    await sleep(scheduler.env, LOOK_MS, true);
  }
}

function waysOut(place: string, lacking: readonly NodeName[]): string {
  const restore = `put a backup of ${place} back (in its place, not over it; of a node that was not stopped for it: all of ${dirname(place)})`;
  if (lacking.length === 0)
    return `no other member has its values: ${restore}, or remove the bucket's folder to begin empty`;
  return (
    `too few other members were seen to have its values, so its folder is kept: start this node again when the bucket runs on ${lacking.join(', ')}. ` +
    `If it is lost there too: ${restore}, or move the bucket's folder away, which gives up what no other member has`
  );
}

/**
 * Whether the files belong to an earlier incarnation whose values may exist nowhere else: that incarnation is still a
 * member, or the bucket restarted empty after it.
 */
function isLateBackup({ member: former, epoch, hasKeys }: Finding, { config, boot, isAlone }: Keeping): boolean {
  if (!hasKeys || (former?.boot ?? 0) >= (boot ?? 0)) return false;
  if (isAlone) return true;
  if (former === null || config === null) return false;
  return hasMember(config, former) || [config, config.prev].some((one) => one?.fresh === true && one.epoch > epoch);
}
