/** The order of one sender's messages survives crashes, moves and clocks that are hours apart. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, type Actors } from '../../../kv/index.ts';
import { simulate, type TestNode } from '../../../kv/tools/testing/index.ts';
import { Journal, TYPE } from './kit.ts';

const HOUR_MS = 3_600_000;
const BURST = 2;

let journals: Actors<Journal>;
let relays: Actors<Relay>;

/** It has no state, so nothing that it stores can order its messages. */
class Relay extends Actor {
  pass(item: number): void {
    this.send(journals, 'from an actor').note(item);
  }
}

for (const hasHost of [true, false])
  test(`one sender's order survives crashes, moves and wrong clocks, ${hasHost ? 'with' : 'without'} a host of the receiver`, () => {
    // The first node only calls and sends. Each start of another node sets its clock further back.
    let skewMs = 6 * HOUR_MS;
    const program = ({ name, quorate }: TestNode): void => {
      const { env } = quorate.node.scheduler;
      const [systemTime, ownMs] = [env.systemTime.bind(env), name === 'n1' ? 0 : (skewMs -= 3 * HOUR_MS)];
      Object.assign(env, { systemTime: () => systemTime() + ownMs });
      relays = actors('relay', Relay, { host: name !== 'n1' });
      journals = actors(TYPE, Journal, { host: hasHost && name !== 'n1' });
    };
    return simulate({ program, leaseMs: 2000 }, async (cluster) => {
      const [n1] = cluster.nodes;
      const sent: number[] = [];
      const send = (): Promise<unknown> =>
        n1.run(async () => {
          for (let i = 0; i < BURST; i++) {
            const item = sent.push(sent.length) - 1;
            await journals.send('from a thread').note(item);
            await relays.get('a').pass(item);
          }
        });
      for (const fault of ['crash', 'stop'] as const) {
        const owner = cluster.node(await n1.run(() => relays.pid('a')));
        await send();
        await cluster[fault](owner);
        await send();
        await cluster.restart(owner);
        await send();
        // The node that has restarted gets its shards back.
        await cluster.advance(1200);
      }
      if (!hasHost) await n1.run(() => actors(TYPE, Journal));
      for (const key of ['from an actor', 'from a thread'])
        await n1.run(
          async () => {
            for await (const { items } of journals.watch(key))
              if (items.length >= sent.length) return assert.deepEqual(items, sent, key);
          },
          { withinMs: 20_000 },
        );
    });
  });
