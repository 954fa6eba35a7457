/** A key belongs to the class that runs under it. A caller that names another class is refused. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import type { Pid } from '../../../../runtime/index.ts';
import { errorWith } from '../../../kit/errors.ts';
import { times } from '../../../kit/soak.ts';
import { Where } from './kit.ts';

class User extends Where {}
class Room extends Where {}
class Former extends Where {}
class Renamed extends Where {}

const user = Paxtor.name(42, User);
const room = Paxtor.name(42, Room);

function refusal(running: string, requested: string): (error: unknown) => true {
  return errorWith('invalid_value', { outcome: 'not-applied', running, requested });
}

test('a caller that names another class gets an error with both names, on every node', () =>
  simulate({}, async ({ nodes }) => {
    const pid = await nodes[0].run(() => User.call(user, null));
    for (const node of nodes)
      await node.run(async () => {
        await assert.rejects(Room.call(room, null), refusal('User', 'Room'));
        assert.ok(pid.equals(await User.call(user, null)));
        for (const use of [() => Room.call(room, null), () => Paxtor.lookup(room), () => Paxtor.move(room)])
          await assert.rejects(use(), refusal('User', 'Room'));
        assert.ok(pid.equals(await User.call(user, null)));
      });
  }));

for (const other of ['n1', 'n2']) {
  test(`of two classes that n1 and ${other} start at once, one runs and the other is refused`, () =>
    simulate({ seeds: times(18) }, async (cluster) => {
      const calls: Promise<Pid>[] = [
        cluster.node('n1').run(() => User.call(user, null)),
        cluster.node(other).run(() => Room.call(room, null)),
      ];
      const isUser = (await Promise.allSettled(calls))[0]?.status === 'fulfilled';
      const [winner, loser] = isUser ? calls : calls.toReversed();
      await winner;
      await assert.rejects(loser as Promise<Pid>, isUser ? refusal('User', 'Room') : refusal('Room', 'User'));
    }));
}

test('a renamed class reaches the running instance if it passes the former name as classId', (t) =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    // Simulated nodes share their classes, so the second version of the application has to count as a reload.
    const { env } = process;
    process.env = { ...env, NODE_ENV: 'development' };
    t.after(() => void (process.env = env));
    const pid = await n1.run(() => Paxtor.whereis(Paxtor.name(42, Former)));
    await n2.run(async () => {
      await assert.rejects(Paxtor.whereis(Paxtor.name(42, Renamed)), refusal('Former', 'Renamed'));
      assert.ok(pid.equals(await Renamed.call(Paxtor.name(42, Renamed, { classId: 'Former' }), null)));
    });
  }));
