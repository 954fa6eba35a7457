/**
 * A node that took a seat in the cluster's configuration merges the system registers, and only then votes on buckets:
 * from r sealed members of the configuration before, or from r members of its own that have merged already. Between
 * them these hold all that was decided before, as those who join the next configuration rely on; and of the former
 * members some may be gone for good by the time that a late one comes.
 */
import type { NodeName } from '../paxos/messages.ts';
import type { Config } from '../paxos/messages.ts';
import { epochOf, memberIdOf, mergeSystem, newestOf, type BootRecord } from './record/record.ts';
import type { Hello } from './messages/hello.ts';
import type { ClusterEffect, ClusterState, GivenSnapshot, StepContext } from './state.ts';
import type { SnapshotAsk, SnapshotGiven } from './messages/system-messages.ts';
import { helloOf, isMergedInto } from './evidence.ts';
import { hasRecord } from './config.ts';

const ASK_AGAIN_MS = 500;

/** Asks for the snapshots that are missing, and merges when there are enough. */
export function joinStep(state: ClusterState, context: StepContext, effects: ClusterEffect[]): void {
  const { record, snapshots } = state;
  const own = newestOf(record.system);
  if (own === null || own.prev === null || record.active || !hasRecord(own, record)) return;
  const { from, need } = sourcesOf(own, own.prev);
  const given = [...snapshots.values()];
  const former = given.filter(({ isFormer }) => isFormer).length + (mayServe(record, own) ? 1 : 0);
  if (former >= need || given.filter(({ isMerged }) => isMerged).length >= own.mergeSize) {
    state.record = mergeSystem(
      record,
      given.map(({ buckets }) => buckets),
    );
    snapshots.clear();
    return;
  }
  if (state.snapshotsAskedAt !== 0 && context.now - state.snapshotsAskedAt < ASK_AGAIN_MS) return;
  state.snapshotsAskedAt = context.now;
  for (const name of new Set([...from.members, ...own.members].map((m) => m.name))) {
    const hello = helloOf(state, name);
    if (hello === null || !mayHelp(own, from, hello, snapshots.get(name))) continue;
    effects.push({ kind: 'send', to: name, message: { kind: 'snapshotAsk', config: own } });
  }
}

/** Has it something that it did not give yet? */
function mayHelp(own: Config, from: Config, hello: Hello, given: GivenSnapshot | undefined): boolean {
  if (isMergedInto(own, hello)) return given?.isMerged !== true;
  return given === undefined && memberIdOf(from, hello.name) === hello.id;
}

/** Only a record that stands at the asked configuration - sealed for the one before - and voted in that one answers. */
export function answerSnapshot(
  state: ClusterState,
  from: NodeName,
  message: SnapshotAsk,
  effects: ClusterEffect[],
): void {
  const { record } = state;
  const { epoch } = message.config;
  if (epochOf(record.system) !== epoch || !mayServe(record, message.config)) return;
  effects.push({
    kind: 'send',
    to: from,
    message: { kind: 'snapshotGiven', epoch, id: record.id, buckets: record.buckets, ticket: message.ticket },
  });
}

/**
 * A forced configuration goes on with what its own members hold; otherwise enough of those before it tell what was
 * chosen.
 */
function sourcesOf(config: Config, prev: Config): { readonly from: Config; readonly need: number } {
  return config.forced ? { from: config, need: config.members.length } : { from: prev, need: prev.mergeSize };
}

/**
 * Members that have merged, and sealed ones of the former epoch that were active in it. What they learned to be decided
 * since takes nothing from what they hold.
 */
function mayServe(record: BootRecord, config: Config): boolean {
  if (config.forced) return hasRecord(config, record);
  if (record.active) return true;
  return config.prev !== null && hasRecord(config.prev, record) && record.sealed === true;
}

export function takeSnapshot(state: ClusterState, from: NodeName, message: SnapshotGiven): void {
  const own = newestOf(state.record.system);
  if (own === null || own.prev === null || own.epoch !== message.epoch || state.record.active) return;
  const hello = helloOf(state, from);
  const isFormer = memberIdOf(sourcesOf(own, own.prev).from, from) === message.id;
  // a node says that it has merged before it gives what it holds since then
  const isMerged = hello?.id === message.id && isMergedInto(own, hello);
  if (isFormer || isMerged) state.snapshots.set(from, { buckets: message.buckets, isFormer, isMerged });
}
