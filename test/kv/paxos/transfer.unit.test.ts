/**
 * Tests which members vote, which are sources, and what a state transfer keeps (PROTOCOL.md, 7). The races are tested
 * in test/sim/directed.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { forcedConfig, nextConfig, type Step } from '../../../kv/membership/config.ts';
import { createAcceptor, stepAcceptor, type Acceptor } from '../../../kv/paxos/acceptor.ts';
import { makeCell, TOMBSTONE } from '../../../kv/paxos/change.ts';
import type { Ballot, Config, Member, RegisterRequest } from '../../../kv/paxos/messages.ts';
import { createChange, createCollect, type Operation } from '../../../kv/paxos/operation.ts';
import {
  adopt,
  hasMember,
  mayVote,
  applyTransfer,
  selectSources,
  type SourceState,
} from '../../../kv/paxos/transfer.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { append, configOf, SmallCluster, type InFlight } from './small-cluster.ts';

const JOINER: Member = { name: 'n9', id: 'r9' };
const REPLACE: Step = { kind: 'replace', id: 'r2', member: JOINER };
const remove = (id: string): Step => ({ kind: 'remove', id });
const after = (...steps: Step[]): ClusterConfig => steps.reduce(nextConfig, configOf(3));
const forced = (count: number): ClusterConfig => forcedConfig(configOf(3), configOf(count).members, 0);
const ballot = (round: number): Ballot => ({ epoch: 1, round, proposer: 1 });
const stateOf = ({ lowWater, keys }: Acceptor): SourceState => ({ lowWater, entries: [...keys] });

/**
 * Creates a member of the first configuration that has accepted each key in the given round, with that round as its
 * value.
 */
function holding(rounds: Record<string, number>, isFast = false): Acceptor {
  const acceptor = createAcceptor({ name: 'n0', id: 'r0' }, false);
  adopt(acceptor, configOf(3), 1);
  for (const [key, round] of Object.entries(rounds)) {
    const head = { epoch: 1, key, ballot: ballot(round) };
    const cell = makeCell({ live: true, value: round, bind: null }, null, head.ballot);
    const request: RegisterRequest = isFast
      ? { ...head, kind: 'prepare', fast: cell }
      : { ...head, kind: 'accept', cell, next: null };
    stepAcceptor(acceptor, request, []);
  }
  return acceptor;
}

function valuesOf({ keys }: Acceptor): Record<string, unknown> {
  return Object.fromEntries(Array.from(keys, ([key, { cell }]) => [key, cell?.value]));
}

describe('a member', () => {
  const initial = { id: 'r0', syncedEpoch: 1 };

  it('votes through any number of steps that do not lower r', () => {
    assert.ok(mayVote(after(REPLACE, { kind: 'destroy', bucket: 'b' }), initial));
  });

  it('votes during the transfer of one step, but not after a further step', () => {
    assert.ok(mayVote(after(remove('r2')), initial));
    assert.ok(!mayVote(after(remove('r2'), remove('r1')), initial));
    assert.ok(mayVote(after(remove('r2'), remove('r1')), { id: 'r0', syncedEpoch: 2 }));
  });

  it('does not vote if it is new, was removed, or has not finished its state transfer after a reset', () => {
    assert.ok(!mayVote(after(REPLACE), { id: JOINER.id, syncedEpoch: 0 }));
    assert.ok(!mayVote(after(remove('r0')), initial));
    assert.ok(!mayVote(forced(2), initial));
  });
});

describe('the sources of a state transfer', () => {
  function select(config: Config, syncedEpochs: Record<string, number>): string[] | undefined {
    const candidates = Object.entries(syncedEpochs).map(([id, syncedEpoch]) => ({ id, syncedEpoch }));
    return selectSources(config, candidates)?.map(({ id }) => id);
  }

  it('are r complete members of the current configuration if there are enough', () => {
    assert.deepEqual(select(after(REPLACE), { r9: 0, r2: 1, r1: 1, r0: 1 }), ['r1', 'r0']);
    assert.deepEqual(select(after(remove('r2')), { r0: 1, r1: 2 }), ['r1']);
  });

  it('are otherwise r complete members of the previous configuration, including a removed one', () => {
    assert.deepEqual(select(after(remove('r2')), { r0: 1, r2: 1 }), ['r0', 'r2']);
    assert.equal(select(after(remove('r2')), { r0: 1, r2: 0 }), undefined);
  });

  it('are all members of a reset configuration, complete or not', () => {
    assert.deepEqual(select(forced(2), { r2: 1, r0: 1, r1: 0 }), ['r0', 'r1']);
    assert.equal(select(forced(2), { r2: 1, r0: 1 }), undefined);
  });
});

describe('a state transfer', () => {
  it('takes the highest acceptance of each key and the highest low-water mark, and returns the keys that changed', () => {
    const own = holding({ kept: 5, older: 1 });
    const sources = [holding({ kept: 4, older: 2, missing: 7 }), holding({ older: 3 })].map(stateOf);
    const changed = applyTransfer(own, after(remove('r2')), [...sources, { lowWater: ballot(6), entries: [] }]);
    assert.deepEqual(valuesOf(own), { kept: 5, older: 3, missing: 7 });
    assert.deepEqual([own.lowWater, own.clock, own.keys.get('older')?.acceptedEpoch], [ballot(6), 7, 0]);
    assert.deepEqual(changed.sort(), ['kept', 'missing', 'older']);
    assert.deepEqual(applyTransfer(own, after(remove('r2')), sources), []);
  });

  it('takes a fast value only if all sources hold it', () => {
    const own = holding({});
    applyTransfer(own, after(REPLACE), [holding({ all: 1, one: 2 }, true), holding({ all: 1 }, true)].map(stateOf));
    assert.deepEqual(valuesOf(own), { all: 1 });
  });

  it('leaves all members of a forced configuration with the highest fast value that one of them holds', () => {
    const members = [holding({ both: 1, one: 2 }, true), holding({ both: 3 }, true)];
    for (const member of members) applyTransfer(member, forced(2), members.map(stateOf));
    for (const member of members) assert.deepEqual(valuesOf(member), { both: 3, one: 2 });
  });
});

describe('the retry of a change after a state transfer', () => {
  function moveTo(cluster: SmallCluster, config: ClusterConfig): void {
    const { acceptors, proposers } = cluster;
    const sources = acceptors.filter(({ me }) => hasMember(config, me.id)).map(stateOf);
    for (const acceptor of acceptors) {
      applyTransfer(acceptor, config, sources);
      adopt(acceptor, config, config.epoch);
    }
    cluster.config = config;
    for (const proposer of proposers) Object.assign(proposer, { config, connected: (1 << config.members.length) - 1 });
  }

  function deliverExcept(cluster: SmallCluster, isLost: (one: InFlight) => boolean): void {
    cluster.deliverAll((one) => !isLost(one));
    cluster.drop(isLost);
  }

  /** Starts a change that the given members accept. Its proposer receives none of their replies. */
  function unanswered(cluster: SmallCluster, accepting: readonly number[]): Operation {
    const change = cluster.start(2, append('a'));
    deliverExcept(
      cluster,
      ({ message: { kind }, member }) => kind === 'accepted' || (kind === 'accept' && !accepting.includes(member)),
    );
    return change;
  }

  function purge(cluster: SmallCluster, key: string, unaware: number | null): void {
    const erase = createChange(key, () => ({ draft: TOMBSTONE, result: null }));
    cluster.finish(1, erase);
    cluster.start(1, createCollect(key));
    deliverExcept(cluster, ({ message, member }) => message.kind === 'purge' && member === unaware);
  }

  it('is not applied again when the members that purged the key have been removed', () => {
    const cluster = new SmallCluster(3);
    const change = unanswered(cluster, [0, 1, 2]);
    purge(cluster, 'k', 0);
    cluster.start(1, append('b'));
    cluster.deliverAll(({ member }) => member !== 0);
    cluster.deliverAll();
    for (const id of ['r2', 'r1']) moveTo(cluster, nextConfig(cluster.config, remove(id)));
    assert.deepEqual([cluster.retry(2, change).kind, cluster.cellAt(0, 'k')?.value], ['unknown', 'b']);
  });

  it('is not applied again when a forced configuration keeps only a member that had promised it', () => {
    const cluster = new SmallCluster(3);
    const change = unanswered(cluster, [1, 2]);
    moveTo(cluster, forced(1));
    assert.deepEqual([cluster.retry(2, change).kind, cluster.cellAt(0, 'k')], ['unknown', null]);
  });

  it('succeeds when only another key has been purged', () => {
    const cluster = new SmallCluster(3);
    const change = unanswered(cluster, []);
    purge(cluster, 'other', null);
    moveTo(cluster, after(remove('r2')));
    assert.deepEqual([cluster.retry(2, change).kind, cluster.cellAt(0, 'k')?.value], ['ok', 'a']);
  });
});
