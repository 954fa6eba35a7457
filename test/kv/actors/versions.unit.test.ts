/** A deploy or a rollback of an actor's class: added fields, state versions and migrations. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { OpenedState } from '../../../kv/actors/state/opened-state.ts';
import { define } from '../../../kv/actors/definition.ts';
import { ClassProfile } from '../../../kv/actors/state/profile.ts';
import { Actor, actors } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { termToText } from '../../../runtime/internal.ts';
import { errorWith } from '../../kit/errors.ts';
import { having, simulateDeploys } from './deploys.ts';
import { keysUpTo, TYPE } from './kit.ts';

test('added fields have their initial values at any depth, for calls and for a watch', () =>
  simulateDeploys(async (deploy) => {
    const before = await deploy(having(() => ({ visits: 0, settings: { theme: 'light' } })));
    await before.get('a').assign({ visits: 3, settings: { theme: 'dark' } });
    const after = await deploy(having(() => ({ visits: 0, limit: 10, settings: { theme: 'light', language: 'en' } })));
    const expected = { visits: 3, limit: 10, settings: { theme: 'dark', language: 'en' } };
    assert.deepEqual((await after.watch('a').next()).value, expected);
    assert.deepEqual(await after.get('a').read(), expected);
  }));

test('a deleted field or entry stays deleted, also after a version that does not know it has written', () =>
  simulateDeploys(async (deploy) => {
    const Newer = having(() => ({ visits: 0, coupon: 'WELCOME', free: { a1: true, a2: true } }));
    const user = (await deploy(Newer)).get('a');
    await user.remove('coupon');
    await user.assign({ free: { a2: true } });
    await (await deploy(having(() => ({ visits: 0 })))).get('a').assign({ visits: 1 });
    assert.deepEqual(await (await deploy(Newer)).get('a').read(), { visits: 1, free: { a2: true } });
  }));

test('an added field with a random value keeps the value that a read has shown', () =>
  simulateDeploys(async (deploy) => {
    await (await deploy(having(() => ({ visits: 0 })))).get('a').assign({ visits: 1 });
    const Newer = having(() => ({ visits: 0, token: randomUUID(), sessions: { [randomUUID()]: 'first' } }));
    const shown = await (await deploy(Newer)).get('a').read();
    assert.deepEqual(await (await deploy(Newer)).get('a').read(), shown);
  }));

class Wallet extends Actor {
  state = { euros: 0 };

  deposit(euros: number): number {
    return (this.state.euros += euros);
  }

  depositLater(euros: number): void {
    this.after('deposit', 5000, 'deposit', euros);
  }
}

class CentsWallet extends Actor {
  state = { cents: 0 };

  deposit(euros: number): number {
    return (this.state.cents += 100 * euros) / 100;
  }

  depositLater(euros: number): void {
    this.after('deposit', 5000, 'deposit', euros);
  }
}

class VersionedWallet extends CentsWallet {
  static stateVersion = 2;
  static migrations = { 2: ({ euros }: { euros: number }) => ({ cents: 100 * euros }) };
}

class HookedWallet extends CentsWallet {
  onActivate(): void {
    const { euros } = this.state as { euros?: number };
    if (euros !== undefined) this.state = { cents: 100 * euros };
  }
}

for (const Newer of [VersionedWallet, HookedWallet])
  test(`after a rollback from ${Newer.name}, an actor that was read works, and one that was changed is refused`, () =>
    simulateDeploys(async (deploy) => {
      const before = await deploy(Wallet);
      for (const key of ['read', 'changed']) await before.get(key).deposit(5);
      const canary = await deploy(Newer);
      assert.deepEqual((await canary.watch('read').next()).value, { cents: 500 });
      assert.deepEqual([await canary.get('read').deposit(0), await canary.get('changed').deposit(1)], [5, 6]);
      const after = await deploy(Wallet);
      assert.equal(await after.get('read').deposit(1), 6);
      await assert.rejects(after.get('changed').deposit(1), { code: 'state_too_new', outcome: 'not-applied' });
      await assert.rejects(after.watch('changed').next(), { code: 'state_too_new' });
      assert.equal(await (await deploy(Newer)).get('changed').deposit(0), 6);
    }));

test('in a rolling deploy, calls and timers of migrated actors run only on the newer instance', () =>
  simulate({}, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    const keys = keysUpTo(12);
    const newer = await n3.run(() => actors(TYPE, VersionedWallet, { idleMs: 200 }));
    await n3.run(() =>
      Promise.all(keys.flatMap((key) => [newer.get(key).deposit(1), newer.get(key).depositLater(10)])),
    );
    await n2.run(() => actors(TYPE, Wallet, { idleMs: 200 }));
    const older = await n1.run(() => actors(TYPE, Wallet, { idleMs: 200 }));
    const depositAll = (): Promise<number[]> => n1.run(() => Promise.all(keys.map((key) => older.get(key).deposit(1))));
    await cluster.advance(3000);
    assert.deepEqual(new Set(await depositAll()), new Set([2]));
    await cluster.advance(5000);
    assert.deepEqual(new Set(await depositAll()), new Set([13]));
    await cluster.stop(n3);
    await assert.rejects(depositAll(), errorWith('state_too_new', { version: 2, limit: 1 }));
  }));

test('a read stores no migration because of a time in the initial state that the actor already has', () =>
  simulateDeploys(async (deploy) => {
    const Older = having(() => ({ createdAt: Date.now(), euros: 0 }));
    class Newer extends having(() => ({ createdAt: Date.now(), cents: 0, currency: 'EUR' })) {
      static stateVersion = 2;
      static migrations = {
        2: (old: { createdAt: number; euros: number }) => ({ createdAt: old.createdAt, cents: 100 * old.euros }),
      };
    }
    await (await deploy(Older)).get('a').assign({ createdAt: 1, euros: 5 });
    assert.deepEqual(await (await deploy(Newer)).get('a').read(), { createdAt: 1, cents: 500, currency: 'EUR' });
    assert.deepEqual(await (await deploy(Older)).get('a').read(), { createdAt: 1, euros: 5 });
  }));

test('a record of format 1 gets added fields, but no entry with content that the actor may have deleted', () => {
  const Class = having(() => ({ limit: 10, stats: { visits: 0, points: 0 }, free: { a1: true, a2: true } }));
  const profile = new ClassProfile(define(TYPE, Class, {}));
  const opened = new OpenedState(profile, 'a', profile.constructIdle('a')['state']);
  const state = opened.read({ state: termToText({ stats: { visits: 3 }, free: { a2: true } }), layout: undefined });
  opened.complete(state);
  assert.deepEqual(state, { limit: 10, stats: { visits: 3, points: 0 }, free: { a2: true } });
});

test('migrations run in order, and one that fails leaves the state as it was', () =>
  simulateDeploys(async (deploy) => {
    const Base = having(() => ({ steps: [] }));
    const step = (name: number) => (state: { steps: number[] }) => ({ steps: [...state.steps, name] });
    const versioned = (third: (state: never) => unknown) =>
      class extends Base {
        static stateVersion = 3;
        static migrations = { 2: step(2), 3: third };
      };
    await (await deploy(Base)).get('a').assign({ steps: [1] });
    const forgetful = await deploy(versioned(() => undefined));
    await assert.rejects(forgetful.get('a').read(), errorWith('invalid_value', { version: 3 }));
    const careless = await deploy(versioned(({ bonus }: { bonus: number }) => ({ cents: 100 * bonus })));
    await assert.rejects(careless.get('a').read(), errorWith('invalid_value', { field: 'cents' }));
    class NotStatic extends Base {
      stateVersion = 2;
      migrations = { 2: step(2) };
    }
    await assert.rejects(
      (await deploy(NotStatic)).get('a').read(),
      errorWith('invalid_value', { condition: 'actor_version_not_static' }),
    );
    assert.deepEqual(await (await deploy(versioned(step(3)))).get('a').read(), { steps: [1, 2, 3] });
  }));

test('a class whose version and migrations do not match is refused', () => {
  class Gap extends VersionedWallet {
    static override stateVersion = 3;
  }
  class Behind extends VersionedWallet {
    static override stateVersion = 1;
  }
  assert.throws(() => actors(TYPE, Gap), errorWith('invalid_value', { path: `${Gap.name}.migrations[3]` }));
  assert.throws(() => actors(TYPE, Behind), errorWith('invalid_value', { path: `${Behind.name}.stateVersion` }));
});
