/** The warnings and remedies at the top of the cluster view. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adviceFor } from '../../../../kv/tools/dashboard/advice.ts';
import type { NodeEvent, MemberState, ObservedNode, StoreStatus } from '../../../../kv/tools/dashboard/api-types.ts';

function status(states: readonly MemberState[], more: Partial<StoreStatus> = {}): StoreStatus {
  const members = states.map((state, i) => ({ name: `n${i + 1}@h`, state }));
  const connected = states.filter((state) => state !== 'missing').length;
  const quorum = Math.floor(states.length / 2) + 1;
  return {
    mode: 'paxos',
    cluster: 'c',
    hasQuorum: connected >= quorum,
    connected,
    clusterSize: states.length,
    conditions: [],
    configuration: { quorum, members },
    nonVoters: [],
    buckets: [],
    ...more,
  };
}

/** A node whose event log says that `subject` went down at `atMs`. */
function losing(subject: string, atMs: number): ObservedNode {
  const down = { kind: 'down', subject, atMs } as NodeEvent;
  return {
    node: 'n1@h',
    failure: null,
    reportedAtMs: 0,
    report: { events: [down] } as unknown as ObservedNode['report'],
  };
}

test('a healthy cluster gets no advice', () => {
  assert.deepEqual(adviceFor(status(['voting', 'voting', 'voting']), [], 0), []);
  assert.deepEqual(adviceFor(null, [], 0), []);
});

test('a missing voter is reported with its downtime and the remaining fault tolerance', () => {
  const [one, ...more] = adviceFor(status(['voting', 'voting', 'missing']), [losing('n3@h', 1000)], 253_000);
  assert.deepEqual([one?.code, one?.level, one?.command, more], ['members_missing', 'warning', null, []]);
  assert.match(one?.title ?? '', /n3@h.*4 min/);
  assert.match(one?.text ?? '', /One more failure/);
  const [ofFive] = adviceFor(status(['voting', 'voting', 'voting', 'voting', 'missing']), [], 0);
  assert.match(ofFive?.text ?? '', /tolerates 1 more/);
});

test('a non-voting node is suggested as the replacement', () => {
  const [one] = adviceFor(status(['voting', 'missing', 'voting'], { nonVoters: ['web@h'] }), [], 0);
  assert.equal(one?.command, 'quorate replace n2@h web@h');
});

test('without a quorum only the condition is reported', () => {
  const conditions = [{ code: 'no_quorum', text: 'No quorum. Start n2@127.0.0.1. Or wait.' }];
  assert.deepEqual(adviceFor(status(['voting', 'missing', 'missing'], { conditions }), [], 0), [
    { code: 'no_quorum', level: 'error', title: 'No quorum.', text: 'Start n2@127.0.0.1. Or wait.', command: null },
  ]);
});

test('the code of a condition decides whether it needs an operator', () => {
  const conditions = ['catching_up', 'step_pending', 'peer_unreachable'].map((code) => ({ code, text: 'The same.' }));
  const levels = adviceFor(status(['voting', 'voting', 'voting'], { conditions }), [], 0).map(({ level }) => level);
  assert.deepEqual(levels, ['info', 'info', 'warning']);
});
