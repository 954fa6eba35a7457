/** Nothing leaves an actor on the strength of an earlier call that is not durable. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../kv/actors/client/channel.ts';
import { Actor, actors, kv, withLock, type Actors } from '../../../kv/index.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { Exit, type Pid } from '../../../runtime/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, labels, recordRun, simulateActors, TYPE } from './kit.ts';
import { holdCommits } from './registers.ts';

let ledgers: Actors<Counter>;
const ignore = (): undefined => undefined;

/** Each method that starts with `by` announces a payment in another way. */
class Order extends Actor {
  state = { isPaid: false };

  pay(isPaid: boolean): void {
    this.state.isPaid = isPaid;
  }

  byTimer(): void {
    this.after('mail', 0, 'mail');
  }

  async byAwaitedRequest(): Promise<void> {
    if (!this.state.isPaid) return;
    this.mail();
    await sleep(1);
  }

  async byReturnedPromise(): Promise<unknown> {
    return this.state.isPaid ? this.byAwaitedRequest() : null;
  }

  byOwnPromise(): Promise<unknown> | null {
    return this.state.isPaid ? withLock('receipt', () => this.mail()) : null;
  }

  byActorCall(): void {
    if (this.state.isPaid) void ledgers.get('ledger').add().catch(ignore);
  }

  bySet(): void {
    if (this.state.isPaid) void kv.set('receipt', 1).then(() => recordRun('set', ''), ignore);
  }

  byUpdate(): void {
    if (this.state.isPaid) void kv.update('receipt', () => (recordRun('update', ''), 1)).catch(ignore);
  }

  byLock(): void {
    if (this.state.isPaid) void withLock('receipt', () => recordRun('lock', '')).catch(ignore);
  }

  mail(): void {
    if (this.state.isPaid) recordRun('mail', '');
  }
}

const WAYS = [
  'byTimer',
  'byAwaitedRequest',
  'byReturnedPromise',
  'byOwnPromise',
  'byActorCall',
  'bySet',
  'byUpdate',
  'byLock',
] as const;

for (const way of WAYS)
  test(`an effect ${way} waits until the call before it is durable`, (t) =>
    simulateActors(Order, { nodes: 1 }, ({ cluster, subjects }) =>
      cluster.nodes[0].run(async () => {
        const order = subjects.get('a');
        ledgers = actors('ledger', Counter);
        await ledgers.get('ledger').read();
        await order.pay(false);
        await order[way]();
        await sleep(1000);
        const commits = holdCommits(t);
        const calls = [order.pay(true), order[way]()];
        await sleep(2000);
        assert.deepEqual(labels(), []);
        assert.equal(commits.release(), 1);
        await Promise.all(calls);
        await sleep(1000);
        assert.equal(labels().length, 1);
      }),
    ));

test('a call that waits at the gate is never sent if the write before it fails', (t) =>
  simulateActors(Order, { nodes: 1 }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(async (self) => {
      const order = subjects.get('a', { timeoutMs: 500 });
      ledgers = actors('ledger', Counter);
      await order.pay(false);
      await order.byActorCall();
      const [host] = channelAt(currentScheduler(), TYPE).router.members.all;
      const commits = holdCommits(t);
      await Promise.allSettled([order.pay(true), order.byActorCall()]);
      assert.equal(commits.drop(), 1);
      self.exit(host?.pid as Pid, Exit.kill);
      await sleep(2000);
      assert.equal(await ledgers.get('ledger').read(), 0);
    }),
  ));
