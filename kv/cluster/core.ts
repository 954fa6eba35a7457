/**
 * The cluster of one node as a step machine: an input goes in, the state changes, effects come out. No clock, no I/O.
 * The caller makes the record durable when it changed (`state.record` is another object) and only then carries the
 * effects out: a vote, and everything that follows from it, leaves after it was written.
 *
 * Liveness rests on `tick`: lost messages are asked for again, rounds that got stuck are dropped and tried later at
 * random.
 */
import {
  bucketsThatList,
  chainOf,
  changeBuckets,
  CLUSTER_CHAIN,
  completeSince,
  epochOf,
  isRetired,
  keptBoot,
  newestOf,
  recordChain,
  recordComplete,
  recordDecided,
  takeBoot,
  wasAlwaysAlone,
  withoutKept,
} from './record/record.ts';
import type { BootRecord } from './record/record.ts';
import type { Config, NodeName } from '../paxos/messages.ts';
import { isSalvaged } from './config.ts';
import { helloRefusal, type BucketHello, type Hello, type RunningBucket, type Settings } from './messages/hello.ts';
import { answerSnapshot, joinStep, takeSnapshot } from './join.ts';
import { connectedHellos, hangsOnJoiner, hasMergedQuorum, hasVotingQuorum, isKept } from './evidence.ts';
import { noteLate } from './late.ts';
import { noteStarts, tryDisk } from './heirs.ts';
import { knowPeer, peersToTry } from './peers.ts';
import { finishResize, openRequest, settleRequests, withdrawRequest } from './requests.ts';
import { advanceRounds, answerVote, dropRound, takeVote } from './rounds.ts';
import { sayHello, tellChanges } from './say-hello.ts';
import type { ClusterEffect, ClusterInput, ClusterState, StepContext } from './state.ts';
import type { SystemMessage } from './messages/system-messages.ts';

export interface CoreOptions {
  readonly record: BootRecord;
  readonly settings: Settings;
  readonly mayFound: boolean;
  /** Nodes to say Hello to, besides the founders. */
  readonly join: readonly NodeName[];
  readonly listensFirst?: boolean;
  /** Buckets that run here already: this process was restarted. */
  readonly running?: ReadonlyMap<string, RunningBucket>;
  /** Buckets that seem to run here although this process has not heard of their boots yet. */
  readonly unannounced?: ReadonlySet<string>;
  /** A random 53-bit number, new at every start of the process. */
  readonly proposer: number;
}

export function createCluster(options: CoreOptions): ClusterState {
  const state: ClusterState = {
    record: options.record,
    settings: options.settings,
    join: options.join,
    listensFirst: options.listensFirst ?? false,
    mayFound: options.mayFound,
    proposer: options.proposer,
    round: 0,
    question: Math.floor(options.proposer / 2),
    peers: new Map(),
    running: new Map(options.running ?? []),
    unannounced: new Set(options.unannounced ?? []),
    isStopping: false,
    leaving: new Set(),
    late: new Map(),
    requests: [],
    rounds: new Map(),
    pending: new Map(),
    snapshots: new Map(),
    snapshotsAskedAt: 0,
    unreachable: new Map(),
    lookupFailure: null,
    unsaved: null,
  };
  for (const name of [...options.settings.founders, ...options.join]) knowPeer(state, name);
  for (const config of options.record.system.configs) for (const member of config.members) knowPeer(state, member.name);
  return state;
}

export function stepCluster(state: ClusterState, input: ClusterInput, context: StepContext): ClusterEffect[] {
  const effects: ClusterEffect[] = [];
  switch (input.kind) {
    case 'message':
      if (input.message.kind === 'hello') noteStarts(knowPeer(state, input.from), input.message.hello, context);
      onMessage(state, input.from, input.message, effects);
      break;
    case 'down':
      onDown(state, input.name, context);
      break;
    case 'bucketUp':
      onBucketUp(state, input);
      break;
    case 'bootGivenUp':
      if (keptBoot(state.record, input.bucket) === input.boot) state.record = withoutKept(state.record, input.bucket);
      break;
    case 'destroyBucket':
      if (state.unsaved === null && keptBoot(state.record, input.bucket) !== null)
        state.record = withoutKept(state.record, input.bucket);
      break;
    case 'bucketActive': {
      const here = state.running.get(input.bucket);
      const { epoch: activeIn, merged, trouble = null } = input;
      if (here?.boot === input.boot) state.running.set(input.bucket, { ...here, activeIn, merged, trouble });
      break;
    }
    case 'bucketDown':
      if (state.running.get(input.bucket)?.boot === input.boot) state.running.delete(input.bucket);
      break;
    case 'learned':
      learn(state, input.bucket, [input.config], effects);
      break;
    case 'request':
      openRequest(state, input, context, effects, learn);
      break;
    case 'withdraw':
      withdrawRequest(state, input.id);
      break;
    case 'discovered':
      state.join = input.names;
      state.lookupFailure = input.failure;
      for (const name of input.names) knowPeer(state, name);
      break;
    case 'unreachable':
      state.unreachable = input.reasons;
      break;
    case 'unsaved':
      state.unsaved = input.why;
      // the others say once what they know
      for (const hello of connectedHellos(state)) learn(state, CLUSTER_CHAIN, hello.configs, effects);
      break;
    case 'tick':
      for (const peer of peersToTry(state, context.now)) sayHello(state, peer, true, effects);
      break;
  }
  if (state.unsaved === null) {
    renewRecord(state, context);
    joinStep(state, context, effects);
    advanceRounds(state, context, effects, learn);
  } else state.rounds.clear();
  noteComplete(state);
  noteCompany(state);
  noteLate(state, context, effects);
  settleRequests(state, context, effects);
  tellChanges(state, effects);
  return effects;
}

function onMessage(state: ClusterState, from: NodeName, message: SystemMessage, effects: ClusterEffect[]): void {
  if (message.kind === 'hello') return onHello(state, from, message.hello, message.ask, effects);
  const peer = knowPeer(state, from);
  if (peer.hello === null) {
    return sayHello(state, peer, true, effects);
  }
  if (peer.refusal !== null) return;
  switch (message.kind) {
    case 'vote':
      return answerVote(state, peer, message, effects, learn);
    case 'voted':
      return takeVote(state, from, message);
    case 'snapshotAsk':
      learn(state, CLUSTER_CHAIN, [message.config], effects);
      return answerSnapshot(state, from, message, effects);
    case 'snapshotGiven':
      return takeSnapshot(state, from, message);
  }
}

function onHello(state: ClusterState, from: NodeName, hello: Hello, ask: boolean, effects: ClusterEffect[]): void {
  const peer = knowPeer(state, from);
  const before = peer.refusal;
  if (hello.stopping && peer.hello?.stopping !== true) tryDisk(state, from);
  peer.hello = hello;
  peer.seesTwin = hello.yourTwin === true;
  peer.refusal = helloRefusal(state.record, state.settings, hello);
  if (peer.refusal !== null && peer.refusal !== before)
    effects.push({ kind: 'log', code: 'cluster_error', text: peer.refusal });
  if (peer.refusal === null) {
    learn(state, CLUSTER_CHAIN, hello.configs, effects);
    state.record = changeBuckets(state.record, Object.keys(hello.buckets), (alone, bucket) => {
      const there = hello.buckets[bucket] as BucketHello;
      return recordChain(learnOfBucket(state, alone, bucket, there.configs, effects), bucket, there);
    });
    for (const name of hello.knows) if (name !== state.record.name) knowPeer(state, name);
  }
  if (ask) sayHello(state, peer, false, effects);
}

function onDown(state: ClusterState, name: NodeName, context: StepContext): void {
  const peer = state.peers.get(name);
  if (peer === undefined) return;
  finishResize(state, peer.hello?.resizing ?? null, context);
  if (peer.hello !== null) tryDisk(state, name);
  peer.hasLeft = peer.hello?.stopping === true;
  peer.hello = null;
  peer.told = '';
  peer.refusal = null;
  peer.tries = 0;
  peer.tryAt = 0;
  for (const round of [...state.rounds.values()]) {
    if (round.voters.includes(name) && round.voters.length - 1 < round.quorum) dropRound(state, round);
  }
}

function onBucketUp(state: ClusterState, input: ClusterInput & { kind: 'bucketUp' }): void {
  const { bucket, isKept = false } = input;
  let { boot } = input;
  if (boot !== null && boot <= (state.record.bootsBefore ?? 0)) return; // of a record that this node gave up: it has to come as a new one
  if (boot === null) {
    if (state.unsaved !== null) return;
    state.record = takeBoot(state.record, isKept ? bucket : null);
    boot = state.record.boots;
  }
  state.unannounced.delete(bucket);
  state.leaving.delete(bucket);
  // The acceptor announces the same incarnation again after it or the cluster service has restarted.
  const here = state.running.get(bucket);
  if (here?.boot !== boot) state.running.set(bucket, { boot, isKept, activeIn: 0, merged: 0, trouble: null });
}

/** Records decided configurations, in order. What that means for rounds and Hellos is seen at the end of the step. */
function learn(state: ClusterState, chain: string, configs: readonly Config[], effects: ClusterEffect[]): void {
  if (chain !== CLUSTER_CHAIN) state.record = learnOfBucket(state, state.record, chain, configs, effects);
  // a configuration of the cluster seals this node's votes under the one before
  else if (state.unsaved === null) learnOfCluster(state, configs, effects);
}

function learnOfCluster(state: ClusterState, configs: readonly Config[], effects: ClusterEffect[]): void {
  for (const config of configs) {
    const next = recordDecided(state.record, CLUSTER_CHAIN, config);
    if (next === state.record) continue;
    state.record = next;
    state.snapshots.clear();
    state.snapshotsAskedAt = 0;
    refuseStrangers(state, effects);
    for (const member of config.members) knowPeer(state, member.name);
  }
}

function learnOfBucket(
  state: ClusterState,
  before: BootRecord,
  bucket: string,
  configs: readonly Config[],
  effects: ClusterEffect[],
): BootRecord {
  let record = before;
  for (const config of configs) {
    const known = newestOf(chainOf(record, bucket));
    const next = recordDecided(record, bucket, config);
    if (next === record) continue;
    record = next;
    if (config.forced) effects.push({ kind: 'log', code: 'data_lost', text: forcedText(config) });
    else if (config.fresh && known !== null)
      effects.push({
        kind: 'log',
        code: config.seats === 1 ? 'memory_reset' : 'data_lost',
        text: freshText(state, config),
      });
    if ((config.forced || config.fresh) && known !== null) effects.push({ kind: 'dataLost', bucket, config });
  }
  return record;
}

function forcedText(config: Config): string {
  const names = config.members.map((m) => m.name).join(', ');
  if (config.prev !== null && isSalvaged(config.prev, config))
    return (
      `bucket ${config.bucket ?? ''} goes on with what is left: ` +
      'too many members ended before others had taken over their values, and what only they had is lost: keys may be as they were before'
    );
  const what = config.bucket === undefined ? 'the cluster' : `bucket ${config.bucket}`;
  return `${what} was reset by force: it goes on with what ${names} hold, in epoch ${config.epoch}; values may be lost or be back`;
}

/** All who held the values have ended since, and no disk has them. Who runs a single node knows that. */
function freshText(state: ClusterState, config: Config): string {
  const onDisk = isKept(state, config.bucket ?? '')
    ? ', and has found none of its values on the disk, as when they were kept in memory so far'
    : '';
  if (config.seats === 1)
    return `bucket ${config.bucket ?? ''} begins empty: its only member was started again${onDisk}`;
  const names = (config.prev ?? config).members.map((m) => m.name).join(', ');
  return `bucket ${config.bucket ?? ''} begins anew, empty: all that held its values (${names}) ended before others had taken them over`;
}

/**
 * A record that lost its seat takes another id before it may ask for one again: nobody must take it for the member that
 * it was. Not while a bucket's chain lists it, as a newer record of its name would prove its state to be lost; and not
 * before a quorum has merged without it, as what it holds may be needed for that.
 */
function renewRecord(state: ClusterState, context: StepContext): void {
  const { record } = state;
  if (state.isStopping || !isRetired(record) || bucketsThatList(record).length > 0) return;
  const own = newestOf(record.system);
  if (own === null || !hasMergedQuorum(state, own)) return;
  state.record = {
    ...record,
    id: `${context.newId()}${context.newId()}`,
    active: false,
    sealed: false,
    bootsBefore: record.boots,
    kept: {},
  };
  // their tables are of boots of the old record: they are dropped, and each bucket asks for a boot again
  state.running.clear();
}

/** A quorum of a bucket's members was seen active in its newest configuration. */
function noteComplete(state: ClusterState): void {
  const complete = Object.keys(state.record.buckets).filter((bucket) => {
    const chain = chainOf(state.record, bucket);
    const newest = newestOf(chain);
    if (newest === null || completeSince(chain) === newest.epoch) return false;
    return hasVotingQuorum(state, bucket, newest) && !hangsOnJoiner(state, bucket, newest);
  });
  state.record = changeBuckets(state.record, complete, (alone, bucket) =>
    recordComplete(alone, bucket, epochOf(chainOf(alone, bucket))),
  );
}

/** Before that node is told of the bucket of locks, and so before it can have one (PROTOCOL.md, 10.11). */
function noteCompany(state: ClusterState): void {
  if (state.unsaved === null && wasAlwaysAlone(state.record) && connectedHellos(state).length > 0)
    state.record = { ...state.record, hadCompany: true };
}

/** With a configuration of its own a node may find that some it talks to are of another cluster. */
function refuseStrangers(state: ClusterState, effects: ClusterEffect[]): void {
  for (const peer of state.peers.values()) {
    if (peer.hello === null) continue;
    const refusal = helloRefusal(state.record, state.settings, peer.hello);
    if (refusal !== null && refusal !== peer.refusal)
      effects.push({ kind: 'log', code: 'cluster_error', text: refusal });
    peer.refusal = refusal;
  }
}
