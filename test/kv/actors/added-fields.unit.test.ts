/** `onActivate` on an actor whose class has gained fields. The hook may compute them or use their initial values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { having, simulateDeploys } from './deploys.ts';

const STORED = { items: [1, 2, 3], prefs: { theme: 'dark' } };
const ADDED = { total: 0, count: 0, label: '', tags: [] as string[], isOff: false, limit: 100 };
const INITIAL = { items: [] as number[], prefs: { theme: 'light', size: 0 }, ...ADDED };
const OPENED = { ...ADDED, ...STORED, prefs: { theme: 'dark', size: 0 } };
type State = typeof INITIAL;

const sum = (items: readonly number[]): number => items.reduce((a, b) => a + b, 0);
const fail = (error: Error): never => {
  throw error;
};

class Cart extends Actor {
  state = structuredClone(INITIAL);
  cache: unknown = null;

  read(): unknown {
    return { ...this.state, cache: this.cache };
  }

  waitFor(ms: number): void {
    this.after('later', ms, 'read');
  }
}

type Hook = (cart: Cart, state: State) => unknown;

/** The hook is a field, and is defined outside the class. */
const withHook = (hook: Hook) =>
  class extends Cart {
    onActivate = (): unknown => hook(this, this.state);
  };

const RIGHT: Record<string, readonly [Hook, changes: object]> = {
  'computes with ??=': [(_, s) => (s.total ??= sum(s.items)), { total: 6 }],
  'computes under a spread': [(cart, s) => (cart.state = Object.assign({ total: sum(s.items) }, s)), { total: 6 }],
  'computes by a variable name': [(_, s) => (['total'] as const).map((name) => (s[name] ??= 6)), { total: 6 }],
  'computes after typeof': [(_, s) => (s.total = typeof s.total === 'number' ? s.total : 6), { total: 6 }],
  'computes after in': [(_, s) => 'total' in s || Object.assign(s, { total: 6 }), { total: 6 }],
  'computes after hasOwn': [(_, s) => Object.hasOwn(s, 'total') || (s.total = 6), { total: 6 }],
  'computes after an await': [async (_, s) => (s.total ??= await sleep(10).then(() => 6)), { total: 6 }],
  'computes on a clone': [(cart, s) => ((cart.state = structuredClone(s)).total ??= 6), { total: 6 }],
  'computes a nested field': [(_, s) => (s.prefs.size ??= 20), { prefs: { theme: 'dark', size: 20 } }],
  'computes from another added field': [(_, s) => (s.total ??= s.count + sum(s.items)), { total: 6 }],
  'computes if another added field says so': [
    (_, s) => s.total === undefined && s.count === 0 && (s.total = 6),
    { total: 6 },
  ],
  'computes a text that looks broken': [(_, s) => (s.label ??= 'undefined or NaN'), { label: 'undefined or NaN' }],
  'uses one field, and computes another': [
    (_, s) => (s.tags.push('old'), (s.total ??= 6)),
    { tags: ['old'], total: 6 },
  ],
  'logs the state, and uses a field': [(cart, s) => (JSON.stringify(s), (cart.cache = s.tags.join())), { cache: '' }],
  'spreads a field': [(cart, s) => (cart.cache = [...s.tags]), { cache: [] }],
  'destructures a field': [(cart, { tags, items }) => (cart.cache = tags.length + items.length), { cache: 3 }],
  'calculates with a field': [(cart, s) => (cart.cache = 2 + s.count + s.prefs.size), { cache: 2 }],
  'calls a method of a number': [(cart, s) => (cart.cache = s.count.toFixed(1)), { cache: '0.0' }],
  'sets a timer by a field': [(cart, s) => cart.waitFor(1000 + s.count), {}],
  'adds to a number': [(_, s) => (s.count += s.tags.push('active')), { count: 1, tags: ['active'] }],
  'clamps a number': [(_, s) => (s.count = Math.min(s.count, 50)), {}],
  'derives a flag from itself': [(_, s) => (s.isOff = s.isOff && s.items.length > 0), {}],
  'adds to a string': [(_, s) => (s.label += '!'), { label: '!' }],
  'assigns a field that is not empty': [(_, s) => (s.limit = 5), { limit: 5 }],
  'copies the state': [(cart, s) => (cart.cache = { ...s }), { cache: OPENED }],
  'clones the state': [(cart, s) => (cart.cache = structuredClone(s)), { cache: OPENED }],
};

for (const [what, [hook, changes]] of Object.entries(RIGHT))
  test(`onActivate ${what}`, () =>
    simulateDeploys(async (deploy) => {
      await (await deploy(having(() => ({})))).get('a').assign(STORED);
      const carts = await deploy(withHook(hook));
      const { cache, ...state } = { ...OPENED, cache: null, ...changes };
      assert.deepEqual((await carts.watch('a').next()).value, state);
      assert.deepEqual(await carts.get('a').read(), { ...state, cache });
    }));

const REFUSED: Record<string, readonly [Hook, condition: string]> = {
  'clamps a field that is not empty': [(_, s) => (s.limit = s.limit > 0 ? s.limit : 0), 'actor_hook_reads_added'],
  'would act on the absence of such a field': [
    (_, s) => s.limit > 0 || assert.fail('it has acted'),
    'actor_hook_reads_added',
  ],
  'clamps it in a copy': [(cart, s) => void ((cart.state = structuredClone(s)).limit ||= 0), 'actor_hook_reads_added'],
  'catches the refusal': [(_, s) => assert.throws(() => s.limit), 'actor_hook_reads_added'],
  'computes NaN': [(_, s) => (s.total ??= Number('six')), 'actor_hook_nan'],
  'throws while it computes': [(_, s) => (s.total ??= fail(new Error('no rates'))), 'actor_hook_failed'],
  'fails to fetch': [
    async (_, s) => (s.total ??= await Promise.reject(new TypeError('fetch failed'))),
    'actor_hook_failed',
  ],
  'has a bug in what computes a number': [
    (_, s) => (s.total ??= (s.items[9] as number).valueOf()),
    'actor_hook_failed',
  ],
  'has a bug in what computes a list': [
    (_, s) => (s.tags ??= [(s.items[9] as number).toFixed(0)]),
    'actor_hook_failed',
  ],
};

for (const [what, [hook, condition]] of Object.entries(REFUSED))
  test(`the initial value does not stand in if onActivate ${what}`, () =>
    simulateDeploys(async (deploy) => {
      await (await deploy(having(() => ({})))).get('a').assign(STORED);
      await assert.rejects((await deploy(withHook(hook))).get('a').read(), errorWith('invalid_value', { condition }));
    }));

test('onActivate runs again only for a field that it uses, and the signal of the discarded run aborts', () =>
  simulateDeploys(async (deploy) => {
    const signals: AbortSignal[] = [];
    const using = (name: keyof State) =>
      class extends Cart {
        static stateVersion = 2;
        static migrations = { 2: (old: unknown) => old };

        onActivate(): void {
          signals.push(this.signal);
          this.emit(this.state[name] ?? 'missing');
          this.state.total ??= 6;
        }
      };
    const before = await deploy(having(() => ({})));
    for (const key of ['items', 'count']) await before.get(key).assign(STORED);
    for (const [name, aborted] of [
      ['items', [false]],
      ['count', [true, false]],
    ] as const) {
      const carts = await deploy(using(name));
      signals.length = 0;
      assert.deepEqual(await carts.get(name).read(), { ...OPENED, total: 6, cache: null });
      assert.deepEqual(
        signals.map((signal) => signal.aborted),
        aborted,
      );
      assert.deepEqual((await carts.events(name).next()).value?.event, OPENED[name]);
    }
  }));

test('a migration gives onActivate a field whose initial value is not empty', () =>
  simulateDeploys(async (deploy) => {
    await (await deploy(having(() => ({})))).get('a').assign(STORED);
    class Migrated extends withHook((cart, { limit }) => (cart.cache = limit)) {
      static stateVersion = 2;
      static migrations = { 2: (old: object) => ({ limit: 100, ...old }) };
    }
    assert.deepEqual(await (await deploy(Migrated)).get('a').read(), { ...OPENED, cache: 100 });
  }));
