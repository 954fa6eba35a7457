/** Since when a node with locks may be taken for lost, as it can tell itself. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { OBSERVATIONS_MAX, readBeat, type Beat } from '../../../../kv/bucket/beats.ts';
import type { BucketView } from '../../../../kv/membership/view.ts';
import { Heartbeat } from '../../../../kv/locks/heartbeat.ts';
import { Pulse } from '../../../../kv/locks/pulse.ts';
import { LOCK_TIMES } from '../../../../kv/locks/times.ts';
import type { Ballot, Config } from '../../../../kv/paxos/messages.ts';
import { realEnv } from '../../../../runtime/env.ts';
import type { Self } from '../../../../runtime/process/self.ts';
import { inProcess } from '../../../kit/scheduler.ts';

function configOf(epoch: number): Config {
  const members = ['a', 'b', 'c'].map((name) => ({ name, id: name }));
  return { cluster: 'c', epoch, size: 3, members, syncEpoch: 1, resetEpoch: 0, prev: null };
}

/** Beats at that time, which the members at these places answer. */
function beat(pulse: Pulse, ownPlace: number, nowMs: number, answering: readonly number[]): void {
  pulse.setOwnPlace(ownPlace, nowMs);
  const number = pulse.beat(nowMs);
  for (const place of answering) pulse.answered(place, number);
}

test('what was heard holds on when the own member stops voting for a moment, as at a change of the configuration', () => {
  const pulse = new Pulse();
  pulse.setConfig(configOf(1), [], 0);
  for (let nowMs = 100; nowMs <= 5000; nowMs += 100) beat(pulse, 0, nowMs, [1]);
  assert.equal(pulse.base(5050), 5000);
  // the own member is in the next configuration already, of which the beats do not know yet
  beat(pulse, -1, 5100, []);
  assert.equal(pulse.base(5150), 5000);
  pulse.setConfig(configOf(2), [], 5160);
  assert.equal(pulse.base(5170), 5000);
  beat(pulse, 2, 5200, []);
  assert.equal(pulse.base(5250), 5000);
  beat(pulse, 2, 5300, [0]);
  assert.equal(pulse.base(5350), 5300);
});

test('the only member does not vouch for the time in which it stood still and was replaced', () => {
  const pulse = new Pulse();
  pulse.setConfig({ ...configOf(1), size: 1, members: configOf(1).members.slice(0, 1) }, [], 0);
  beat(pulse, 0, 100, []);
  pulse.setConfig(configOf(2), [], 3100);
  assert.equal(pulse.base(3100), 100);
});

test('an own member that votes no more is one that does not answer, and none in another configuration', () => {
  const pulse = new Pulse();
  pulse.setConfig(configOf(1), [], 0);
  beat(pulse, 0, 100, [1]);
  beat(pulse, -1, 200, [1]);
  beat(pulse, -1, 300, [1]);
  assert.equal(pulse.base(350), 100);
  pulse.setConfig(configOf(2), [], 400);
  beat(pulse, -1, 500, [1]);
  assert.equal(pulse.base(550), 100);
  beat(pulse, -1, 600, [1, 2]);
  assert.equal(pulse.base(650), 600);
});

/** A node that beats every millisecond, and how one of its members answers. */
function startBeating(self: Self, t: TestContext) {
  const all: Beat[] = [];
  const sending = Object.create(self, {
    send: { value: (_to: unknown, term: unknown) => all.push(readBeat(term) as Beat) },
  }) as Self;
  const doubted: Ballot[] = [];
  const beaters = {
    size: 1,
    onDoubted: (lives: readonly Ballot[]) => void doubted.push(...lives),
    onDoubtful: () => undefined,
    onOverdue: () => Infinity,
  };
  const shared = { bucket: 'b', env: realEnv, acceptor: null };
  const heartbeat = new Heartbeat(shared, sending, { ...LOCK_TIMES, beatMs: 1 }, beaters);
  const config = configOf(1);
  heartbeat.onView({ bucket: 'b', me: null, config, present: config.members } as unknown as BucketView);
  heartbeat.start();
  t.after(() => heartbeat.stop());
  const beats = (): Beat[] => all.filter(({ seal }) => seal === all[0]?.seal);
  const answer = ({ ticket, epoch, number, known }: Beat, observed: readonly Ballot[]): void => {
    const lives = observed.slice(known, known + OBSERVATIONS_MAX);
    heartbeat.onBeaten({ ticket, place: 0, epoch, number, count: observed.length, lives });
  };
  const nextBeat = (count = beats().length): Promise<Beat> => firstOf(() => beats()[count]);
  return { doubted, beats, answer, nextBeat };
}

const livesOf = (from: number, count: number): Ballot[] =>
  Array.from({ length: count }, (_, i) => ({ epoch: 1, round: from + i, proposer: 1 }));

test('a member that answers many beats at once, after a standstill, tells each of its observations once, and all of them', (t) =>
  inProcess(async (self) => {
    const { doubted, beats, answer, nextBeat } = startBeating(self, t);
    await nextBeat(4);
    for (const beat of beats()) answer(beat, livesOf(1, 1));
    assert.deepEqual(doubted, livesOf(1, 1));
    answer(await nextBeat(), livesOf(1, 2));
    assert.deepEqual(doubted, livesOf(1, 2));
  })());

test('a member that has forgotten its observations, and has made as many new ones, tells these', (t) =>
  inProcess(async (self) => {
    const { doubted, answer, nextBeat } = startBeating(self, t);
    for (const observed of [livesOf(1, 1), livesOf(2, 1), livesOf(2, 1)]) answer(await nextBeat(), observed);
    assert.deepEqual(doubted, livesOf(1, 2));
  })());

test('a long list of observations is asked for without a wait for the next beat', (t) =>
  inProcess(async (self) => {
    const { doubted, beats, answer } = startBeating(self, t);
    const observed = livesOf(1, 5 * OBSERVATIONS_MAX);
    for (let at = 0; at < beats().length; at++) answer(beats()[at] as Beat, observed);
    assert.deepEqual(doubted, observed);
  })());

async function firstOf<T>(find: () => T | undefined): Promise<T> {
  for (;;) {
    const found = find();
    if (found !== undefined) return found;
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}
