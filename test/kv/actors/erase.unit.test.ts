/** `erase` leaves nothing of an actor in any register, and no earlier message brings it back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listRegisters } from '../../../kv/backends/registers.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { Actor, actors, type Actors, type SentMessage } from '../../../kv/index.ts';
import { ALL_KEYS } from '../../../kv/order.ts';
import { repairActor } from '../../../kv/tools/admin/repairs.ts';
import { times, unlessSoak } from '../../kit/soak.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, labels, onOneNode, recordRun, simulateActors, simulated } from './kit.ts';

const SECRET = 'anna@example.test';

class Customer extends Actor {
  state = { email: '' };
  rows = this.storage<number, string>('rows');

  register(email: string, rows = 3): string {
    this.state.email = email;
    for (let i = 0; i < rows; i++) this.rows.set(i, email);
    this.emit(email);
    this.after('remind', 22_000, 'register', email);
    return email;
  }

  async registerSlowly(email: string, ms: number): Promise<void> {
    await sleep(ms);
    this.register(email);
  }

  fail(email: string): void {
    throw new Error(email);
  }

  /** It ignores its signal. */
  async export(email: string): Promise<void> {
    this.signal.addEventListener('abort', () => recordRun('aborted', ''));
    await sleep(20_000);
    await simulated<Customer>().send(this.key, { detached: true }).register(email);
  }

  async tellLater(email: string): Promise<void> {
    await sleep(5000);
    await simulated<Customer>().get(this.key).register(email);
  }

  async cancelLater(message: SentMessage): Promise<boolean> {
    await sleep(1000);
    return simulated<Customer>().cancel(message);
  }

  loop(email: string): void {
    this.state.email = email;
    this.send(simulated<Customer>(), this.key).loop(email);
  }

  tell(type: string, key: string, email: string): void {
    this.send(actors(type, Customer, { host: false }), key, { delayMs: 5000 }).register(email);
  }

  touch(): void {
    this.state.email += '.';
  }
}

const OPTIONS = { readOnly: ['export'], attemptsMax: 1 } as const;

async function countRegistersWithSecret(): Promise<number> {
  let count = 0;
  for await (const { bytes } of listRegisters(registersAt(currentScheduler()), ALL_KEYS))
    count += Number(bytes.includes(SECRET));
  return count;
}

async function fill(customers: Actors<Customer>, rows?: number): Promise<void> {
  await customers.get('a', { idempotencyKey: 'k' }).register(SECRET, rows);
  await customers.send('a', { delayMs: 5000, follow: true }).register(SECRET);
  await customers.send('a').export(SECRET);
  await customers.send('a').fail(SECRET);
  await customers.send('a').register(SECRET);
  await sleep(100);
}

async function assertErased(customers: Actors<Customer>): Promise<void> {
  assert.equal(await countRegistersWithSecret(), 0);
  await sleep(25_000);
  assert.deepEqual(
    [await customers.peek('a'), await customers.parked(), await countRegistersWithSecret()],
    [undefined, [], 0],
  );
}

test('an erasure removes every value from the rows and from the logs of busy hosts, and aborts tasks', () =>
  simulateActors(Customer, { actors: OPTIONS }, async ({ subjects, byRole }) => {
    const [, other] = await byRole();
    await other.run(async () => {
      let isBusy = true;
      const busy = (async () => {
        for (let i = 0; isBusy as boolean; i++) await sleep(200).then(() => subjects.get(`other ${i % 9}`).touch());
      })();
      await fill(subjects, 1200);
      const { cursor } = await subjects.snapshot('a');
      assert.ok((await countRegistersWithSecret()) > 0);
      await subjects.erase('a');
      assert.deepEqual(labels(), ['aborted']);
      await assertErased(subjects);
      isBusy = false;
      await busy;
      await assert.rejects(subjects.events('a', { after: cursor }).next(), { code: 'cursor_too_old' });
      assert.equal(await subjects.get('a', { idempotencyKey: 'k' }).register('new'), 'new');
    });
  }));

test('an erasure overwrites the head of an actor that is changed again before it is applied', () =>
  onOneNode(Customer, {}, async (customers, { registers }) => {
    await customers.get('a').register(SECRET, 0);
    // An idle host applies its log.
    await sleep(12_000);
    const swap = registers.swap.bind(registers);
    // The first write of the head has a conflict, as it does after a takeover.
    registers.swap = async (key, version, ...rest) => {
      if (!key.includes('$row') || !key.endsWith('aa')) return swap(key, version, ...rest);
      registers.swap = swap;
      await customers.get('a').touch();
      return swap(key, 0, ...rest);
    };
    await customers.erase('a');
    assert.deepEqual([registers.swap === swap, await countRegistersWithSecret()], [true, 0]);
  }));

test('nothing of an erased actor is left after ten minutes', () =>
  simulateActors(Customer, { nodes: 1, actors: OPTIONS }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(() => fill(subjects).then(() => Promise.all([subjects.erase('a'), subjects.erase('never used')])));
    await cluster.advance(720_000, { skip: true });
    assert.deepEqual(await n1.run(countByLetter), {});
  }));

test(
  'an erasure ends a running message and a chain of messages, and follows the calls and sends before it',
  { skip: unlessSoak },
  () =>
    simulateActors(Customer, { seeds: times(3) }, async ({ subjects, byRole }) => {
      await (
        await byRole()
      )[1].run(async () => {
        await subjects.send('a').registerSlowly(SECRET, 30_000);
        await sleep(100);
        const startedMs = Date.now();
        const earlier = [
          subjects.get('a').register(SECRET),
          subjects.get('a').registerSlowly(SECRET, 50),
          subjects.send('a').register(SECRET),
        ];
        await Promise.all([...earlier, subjects.erase('a')]);
        assert.ok(Date.now() - startedMs < 5000);
        await assertErased(subjects);
        await subjects.send('a').loop(SECRET);
        await sleep(100);
        await subjects.erase('a');
        await assertErased(subjects);
      });
    }),
);

test('a message in the outbox of a crashed host of another type does not outlive an erasure', () =>
  simulateActors(Customer, { seeds: times(3) }, async ({ cluster, subjects, byRole }) => {
    const [, other, third] = await byRole();
    await other.run(async () => {
      const senders = actors('sender', Customer);
      await senders.pid('s');
      void senders
        .get('s')
        .tell(subjects.type, 'a', SECRET)
        .then(() => recordRun('told', ''));
    });
    await cluster.until(() => labels().includes('told'));
    cluster.crash(other);
    await third.run(() => subjects.erase('a').then(() => assertErased(subjects)));
  }));

test(
  'the next host finishes an erasure that a crash has interrupted, also if its caller is gone',
  { skip: unlessSoak },
  () =>
    simulateActors(Customer, { actors: OPTIONS }, async ({ cluster, subjects, byRole }) => {
      const [owner, other] = await byRole();
      await other.run(() => fill(subjects, 5000));
      await owner.run(() => void subjects.erase('a').catch(() => undefined));
      await cluster.until(() => labels().includes('aborted'));
      await cluster.advance(60);
      cluster.crash(owner);
      assert.ok((await other.run(countRegistersWithSecret)) > 0);
      await cluster.advance(20_000);
      await other.run(() => assertErased(subjects));
    }),
);

test('a canceled task and an abandoned message that ignore their signals cannot bring the actor back', () =>
  onOneNode(Customer, OPTIONS, async (customers) => {
    const task = await customers.send('a', { follow: true }).export(SECRET);
    await customers.send('a').tellLater(SECRET);
    await sleep(100);
    assert.equal(await customers.cancel(task), true);
    await Promise.all([customers.erase('a'), customers.erase('a')]);
    await assertErased(customers);
  }));

test('an erasure waits for a call that cancels a message of its own actor', () =>
  onOneNode(Customer, OPTIONS, async (customers) => {
    const call = customers
      .get('a')
      .cancelLater(await customers.send('a', { follow: true, delayMs: 9000 }).register(SECRET));
    await sleep(100);
    await customers.erase('a');
    assert.equal(await call, true);
  }));

test('an operator erases an actor whose type no instance hosts', () =>
  onOneNode(Customer, {}, async () => {
    const customers = actors('retired', Customer, { host: false });
    await customers.send('a').register(SECRET);
    assert.equal(
      await repairActor(currentScheduler(), { type: 'retired', key: 'a' }, { kind: 'erase', by: 'test' }),
      true,
    );
    await assertErased(actors('retired', Customer));
  }));
