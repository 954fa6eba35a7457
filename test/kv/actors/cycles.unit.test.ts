/** Actors that wait for each other in separate calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, type Actors } from '../../../kv/index.ts';
import { recordLog, sleep } from '../coordination/singletons/kit.ts';
import { keysUpTo, simulateActors } from './kit.ts';

let accounts: Actors<Account>;

class Account extends Actor {
  state = { balance: 100 };

  deposit(amount: number): number {
    return (this.state.balance += amount);
  }

  async transfer(to: string): Promise<void> {
    this.state.balance -= 10;
    await sleep(50);
    await accounts.get(to).deposit(10);
  }

  transferLater(to: string): void {
    this.after('transfer', 100, 'transfer', to);
  }

  ask(payer: string, to: string): Promise<void> {
    return accounts.get(payer).transfer(to);
  }

  async notifyAndWork(to: string): Promise<void> {
    await sleep(50);
    accounts.get(to).deposit(1).catch(assert.ifError);
    await sleep(3000);
  }
}

/** Resolves to the codes of the calls that failed, after checking the duration and the sum of the balances. */
async function codesOf(keys: string[], calls: Promise<unknown>[]): Promise<string[]> {
  const startedMs = Date.now();
  const results = await Promise.allSettled(calls);
  assert.ok(Date.now() - startedMs < 2000);
  const balances = await Promise.all(keys.map((key) => accounts.get(key).deposit(0)));
  assert.equal(
    balances.reduce((sum, one) => sum + one),
    100 * keys.length,
  );
  return results.flatMap((result) => (result.status === 'rejected' ? (result.reason as { code: string }).code : []));
}

function simulateAccounts(body: (log: ReturnType<typeof recordLog>) => Promise<void>): Promise<void> {
  return simulateActors(Account, {}, ({ cluster, subjects }) => {
    const log = recordLog(cluster);
    accounts = subjects;
    return cluster.nodes[0].run(() => body(log));
  });
}

for (const size of [2, 3, 40])
  test(`in a ring of ${size} actors that call each other, exactly one call fails`, () =>
    simulateAccounts(async () => {
      const keys = keysUpTo(size);
      await Promise.all(keys.map((key) => accounts.pid(key)));
      const calls = keys.map((key, i) => accounts.get(key).transfer(keys[(i + 1) % size] as string));
      assert.deepEqual(await codesOf(keys, calls), ['call_cycle']);
    }));

test('a cycle through a nested call is found, and a call that merely waits behind it succeeds', () =>
  simulateAccounts(async () => {
    const calls = [accounts.get('a').ask('b', 'c'), accounts.get('c').transfer('a')];
    const behind = sleep(100).then(() => accounts.get('d').transfer('a'));
    assert.deepEqual(await codesOf(['a', 'b', 'c', 'd'], [...calls, behind]), ['call_cycle']);
    await behind;
  }));

test('timers that call each other are told so, and the one that failed is retried', () =>
  simulateAccounts(async (log) => {
    await Promise.all([accounts.get('a').transferLater('b'), accounts.get('b').transferLater('a')]);
    await sleep(2000);
    assert.ok(log.has('actor_timer_failed', { detail: /would wait for itself/ }));
    await sleep(2000);
    assert.deepEqual([await accounts.get('a').deposit(0), await accounts.get('b').deposit(0)], [100, 100]);
  }));

test('calls that are not awaited form no cycle', () =>
  simulateAccounts(async () => {
    await Promise.all([accounts.get('a').notifyAndWork('b'), accounts.get('b').notifyAndWork('a')]);
    assert.deepEqual([await accounts.get('a').deposit(0), await accounts.get('b').deposit(0)], [101, 101]);
  }));
