/** What is to be done about five Redis servers, in moments that the simulation meets once in a thousand seeds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Standing } from '../../../../kv/backends/redis/client.ts';
import { newestSeen, planStep, type Seen, type Step } from '../../../../kv/backends/redis/plan.ts';
import { configText, firstConfig, nextConfig } from '../../../../kv/backends/redis/texts.ts';
import { explainVoteless, waitsOf } from '../../../../kv/backends/redis/words.ts';

const FIRST = firstConfig(['a', 'b', 'c', 'd', 'e']);
const AWAY: Seen = { standing: null, lastId: '' };

/** As a client sees it that has just started. */
function server(id: string, more: Partial<Standing> = {}): Seen {
  const standing = {
    run: '',
    id,
    isAwake: true,
    epoch: 1,
    isActive: true,
    config: configText(FIRST),
    claim: '',
    next: '',
  };
  return { standing: { ...standing, ...more }, lastId: '' };
}

const restarted = (id: string, claim: string): Seen => server(id, { isAwake: false, claim });
const empty = (claim: string): Seen => server('', { isAwake: false, isActive: false, epoch: 0, config: '', claim });
const plan = (...seen: Seen[]): Step => planStep(seen, newestSeen(seen, null));
const [c, d, e] = ['c', 'd', 'e'].map((id) => server(id)) as [Seen, Seen, Seen];

test('a server with the files of one that is away does not get its place', () => {
  assert.deepEqual(plan(AWAY, restarted('a', 'new'), c, d, e), { kind: 'rest', waits: null });
  const known = { ...restarted('a', 'new'), lastId: 'b' };
  assert.deepEqual(plan(AWAY, known, c, d, e), { kind: 'decide', ids: ['a', 'new', 'c', 'd', 'e'] });
});

test('an empty server does not get the place of one that was restarted', () => {
  const step = plan(restarted('a', 'again'), empty('new'), c, d, e);
  assert.deepEqual(step, { kind: 'decide', ids: ['a', 'new', 'c', 'd', 'e'] });
});

test('a server that was trusted while others had it replaced is told of that', () => {
  const config = configText(nextConfig(FIRST, ['new', 'b', 'c', 'd', 'e']));
  const others = ['b', 'c', 'd', 'e'].map((id) => server(id, { epoch: 2, config }));
  assert.deepEqual(plan(server('a', { claim: 'new' }), ...others), { kind: 'adopt', servers: [0] });
});

test('a bucket whose configurations do not name their founding goes on', () => {
  const all = ['a', 'b', 'c'].map((id) => server(id, { config: '1 a b c' }));
  assert.deepEqual(plan(...all), { kind: 'rest', waits: null });
  assert.equal(configText(newestSeen(all, null) ?? FIRST), '1 a b c');
});

test('of two such buckets a server of the other is left alone, however far on that is', () => {
  const ours = ['a', 'b'].map((id) => server(id, { config: '1 a b c' }));
  for (const isAwake of [true, false]) {
    const all = [server('x', { epoch: 9, config: '9 x y z', isAwake, claim: 'new' }), ...ours];
    assert.equal(newestSeen(all, null)?.epoch, 1);
    assert.deepEqual(plan(...all), { kind: 'rest', waits: null });
  }
});

test('servers that are away or come back are not told as a first start, nor as a quorum that is there', () => {
  const [a, b] = [restarted('a', 'a2'), restarted('b', 'b2')];
  const waits = (...seen: Seen[]): string => waitsOf(plan(...seen)) ?? '';
  assert.equal(waits(AWAY, AWAY, AWAY, AWAY, AWAY), 'its servers: 5 of 5 cannot be used');
  assert.match(waits(empty('new'), AWAY, AWAY, AWAY, AWAY), /^all its servers, .* or they have lost it: 4 of 5/);
  assert.match(waits(a, b, restarted('c', 'c2'), d, AWAY), /^all its servers, as 3 were restarted or emptied: 1 of 5/);
  assert.match(waits(a, AWAY, AWAY, d, e), /^a quorum of its servers: 2 of 5 cannot be used, and 1 more cannot vote/);
  assert.equal(waits(AWAY, AWAY, AWAY, d, e), 'a quorum of its servers: 3 of 5 cannot be used');
  assert.match(waits(a, b, restarted('c', 'c2'), d, e), /^servers that were restarted to go on with their files/);
});

test('a server that cannot get its place back while another is away is said to have no vote', () => {
  const told = (...seen: Seen[]): (string | null)[] =>
    seen.map(({ standing }) => explainVoteless(standing, seen, newestSeen(seen, null)));
  const why =
    'it was restarted or given other data, and has yet to get a vote, which may take until all servers are there';
  assert.deepEqual(told(AWAY, restarted('b', 'new'), c, d, e), [null, why, null, null, null]);
  assert.deepEqual(told(AWAY, empty('a'), empty('b')), [null, null, null], 'before a first start all are empty');
});
