/** The state of a singleton arrives whatever lies in its mailbox, and a call however long its way is. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { GenServer, Next, type Call, type CallResult, type CastResult } from '../../../../supervisors/index.ts';
import type { From, InitResult } from '../../../../supervisors/index.ts';

type State = readonly [text: string, casts: number];

/** Takes its time for a cast. */
class Slow extends GenServer<State, Call<string, State>, string> {
  override init(_args: void, handed?: unknown): InitResult<State> {
    return Next.ok((handed as State | undefined) ?? ['', 0]);
  }
  override handleCall(text: string, _from: From, state: State): CallResult<State, State> {
    return Next.reply(state, [text, state[1]]);
  }
  override async handleCast(_text: string, [text, casts]: State): Promise<CastResult<State>> {
    await this.self.receive(() => false, { timeoutMs: 100, otherwise: null });
    return Next.noreply([text, casts + 1]);
  }
  override handOver(state: State): State {
    return state;
  }
}

for (const by of ['name', 'pid']) {
  test(`a large state moves beside many casts by ${by}`, () =>
    simulate({}, async ({ nodes }) => {
      for (const node of nodes) await node.run(async () => void Paxtor.name('slow', Slow));
      await nodes[0].run(async () => {
        const name = Paxtor.name('slow', Slow);
        await Slow.call(name, 'x'.repeat(900_000));
        const pid = await Paxtor.whereis(name);
        for (let i = 0; i < 40; i++) Slow.cast(by === 'pid' ? pid : name, 'y'.repeat(20_000));
        await Paxtor.move(name);
        const [text, casts] = await Slow.call(name, '');
        assert.deepEqual([text.length, casts === 40], [900_000, by === 'name']);
      });
    }));
}

test('it does not fall asleep before the call that woke it has come', () =>
  simulate({ latencyMs: [30, 40] }, async ({ nodes }) => {
    for (const node of nodes) await node.run(async () => void Paxtor.name('slow', Slow));
    await nodes[0].run(() => Slow.call(Paxtor.name('far', Slow, { idleMs: 20, placement: () => 'n2@127.0.0.1' }), ''));
  }));
