/** What the page says first: what needs a person, and what would help. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adviceFor } from '../../../kv/observe/advice.ts';
import type { Happening, MemberState, ObservedNode, StoreStatus } from '../../../kv/observe/answers.ts';

function status(states: readonly MemberState[], more: Partial<StoreStatus> = {}): StoreStatus {
  const members = states.map((state, i) => ({ name: `n${i + 1}@h`, state }));
  const connected = states.filter((state) => state !== 'missing').length;
  const quorum = Math.floor(states.length / 2) + 1;
  return {
    cluster: 'c',
    hasQuorum: connected >= quorum,
    connected,
    clusterSize: states.length,
    waits: [],
    configuration: { seats: states.length, quorum, members },
    clients: [],
    buckets: [],
    ...more,
  };
}

/** A node that lost another one at that time. */
function losing(subject: string, atMs: number): ObservedNode {
  const down = { kind: 'down', subject, atMs } as Happening;
  return {
    node: 'n1@h',
    silent: null,
    heardAtMs: 0,
    figures: { happened: [down] } as unknown as ObservedNode['figures'],
  };
}

test('nothing is said when all is well', () => {
  assert.deepEqual(adviceFor(status(['active', 'active', 'active']), [], 0), []);
  assert.deepEqual(adviceFor(null, [], 0), []);
});

test('who is gone, since when, and what the next loss would mean', () => {
  const [one, ...more] = adviceFor(status(['active', 'active', 'missing']), [losing('n3@h', 1000)], 253_000);
  assert.equal(more.length, 0);
  assert.deepEqual([one?.level, one?.title], ['soon', 'n3@h has been gone for 4 min']);
  assert.match(one?.text ?? '', /^The store answers\. One more loss, and it waits\. Start n3@h again\.$/);
  const [five] = adviceFor(status(['active', 'active', 'active', 'active', 'missing']), [], 0);
  assert.deepEqual([five?.title, five?.text.includes('1 more may go')], ['n5@h is gone', true]);
});

test('a node without a seat can take it over', () => {
  const [one] = adviceFor(status(['active', 'missing', 'active'], { clients: ['web@h'] }), [], 0);
  assert.equal(one?.command, 'quorate replace n2@h web@h');
});

test('without a quorum it says how many are needed, once', () => {
  const waits = ['no quorum: 1 of 3 nodes are connected, 2 are needed; start n2@h and n3@h'];
  const all = adviceFor(status(['active', 'missing', 'missing'], { waits }), [], 0);
  assert.deepEqual(
    all.map(({ level, title }) => [level, title]),
    [['broken', 'n2@h and n3@h are gone']],
  );
  assert.match(all[0]?.text ?? '', /1 of 3 members are here, 2 are needed\. Start 1 of n2@h and n3@h again/);
});

test('what the store waits for is passed on, with its command; what passes by itself is only noted', () => {
  const waits = [
    'web@h is a client: all 3 seats are taken by n1, n2 and n3; quorate resize 4 makes room for a client',
    'bucket PaxosKV: n2@h (10 %) merges what the others hold before voting; until then none may be lost',
    'n9@h runs with another cookie: start all nodes with the same one',
  ];
  const all = adviceFor(status(['active', 'active', 'active'], { waits }), [], 0);
  assert.deepEqual(
    all.map(({ level, command }) => [level, command]),
    [
      ['note', 'quorate resize 4'],
      ['note', null],
      ['soon', null],
    ],
  );
});
