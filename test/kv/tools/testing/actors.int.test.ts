/** How a test controls durable actors on a simulated cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { Exit } from '../../../../runtime/index.ts';
import { times, unlessSoak } from '../../../kit/soak.ts';

const DAY_MS = 86_400_000;

class Alarm extends Actor {
  state = { rang: [] as number[] };

  set(delayMs: number): void {
    this.after(String(delayMs), delayMs, 'ring', delayMs);
  }

  ring(delayMs: number): void {
    this.state.rang.push(delayMs);
  }

  rang(): number[] {
    return this.state.rang;
  }
}

const alarms = actors('alarm', Alarm, { idleMs: 5000 });
const alarm = alarms.get('a');

test('advance runs the timers of a sleeping actor, and skips days', { skip: unlessSoak }, () =>
  simulate({ seeds: times(2) }, async (cluster) => {
    const [n1] = cluster.nodes;
    const delays = [10_000, 3_600_000, 30 * DAY_MS, 31 * DAY_MS];
    await n1.run(() => Promise.all(delays.map((ms) => alarm.set(ms))));
    await cluster.advance(11_000);
    assert.deepEqual(await n1.run(() => alarm.rang()), delays.slice(0, 1));
    const before = cluster.now.getTime();
    await cluster.advance(30 * DAY_MS, { skip: true });
    assert.equal(Math.round((cluster.now.getTime() - before) / 1000), (30 * DAY_MS) / 1000);
    assert.deepEqual(await n1.run(() => alarm.rang()), delays.slice(0, 3));
    await assert.rejects(cluster.advance(1, { skip: 'yes' as never }), { code: 'badarg' });
  }),
);

test('a test kills the activation of an actor or crashes its node, and the timer still runs', () =>
  simulate({}, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => alarm.set(10_000));
    const killed = await n1.run(() => alarms.pid('a'));
    await n1.run((self) => self.exit(killed, Exit.kill));
    const next = await n1.run(() => alarms.pid('a'));
    assert.equal(next.equals(killed), false);
    const owner = cluster.node(next);
    assert.equal(owner.quorate.node.name, next.node);
    cluster.crash(owner);
    await cluster.advance(15_000);
    assert.deepEqual(await cluster.nodes.find(({ isUp }) => isUp)?.run(() => alarm.rang()), [10_000]);
  }));
