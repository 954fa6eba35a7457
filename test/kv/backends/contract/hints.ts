/** The contract of `onChange`. */
import assert from 'node:assert/strict';
import { selectorOf, type ChangeHint, type RegisterKey, type Registers } from '../../../../kv/backends/registers.ts';
import type { Selector } from '../../../../kv/selector.ts';
import { KEY, keyOf, write, type Check, type Store } from './store.ts';

const ONE_KEY: Selector = { kind: 'key', key: KEY };

interface Writes {
  readonly writer?: Registers;
  readonly isDeletion?: boolean;
}

/** Repeats the write until it is reported, because a hint may be lost. Every hint must describe a committed write. */
async function untilHinted(store: Store, hints: ChangeHint[], key: RegisterKey, writes: Writes = {}): Promise<void> {
  const { writer = store.clients[1], isDeletion = false } = writes;
  const written = new Map<number, string | null>();
  const isNew = ({ version }: ChangeHint): boolean => version >= Math.min(...written.keys());
  const seen = (): ChangeHint[] => hints.filter((hint) => hint.key === key && isNew(hint));
  const isAwaited = ({ version }: ChangeHint): boolean => (typeof written.get(version) !== 'string') === isDeletion;
  for (let attempt = 0; !seen().some(isAwaited); attempt++) {
    assert.ok(attempt < 100, 'no hint has arrived');
    for (const bytes of isDeletion ? ['deleted next', null] : [`\xff\0${attempt}`])
      written.set((await write(writer, key, bytes)).version, bytes);
    await store.sleep(50);
  }
  for (const { version, bytes } of seen()) {
    assert.ok(written.has(version), `version ${version} was never written`);
    if (bytes !== undefined) assert.equal(bytes, written.get(version));
  }
}

function subscribe(client: Registers, selector: Selector): { hints: ChangeHint[]; unsubscribe: () => void } {
  const hints: ChangeHint[] = [];
  return { hints, unsubscribe: client.onChange(selector, (hint) => void (hint !== null && hints.push(hint))) };
}

async function hintsAtPrefix(store: Store): Promise<void> {
  const { hints } = subscribe(store.clients[0], selectorOf('$test', 'a'));
  const ofSpace = subscribe(store.clients[0], selectorOf('$test'));
  await untilHinted(store, hints, keyOf(1));
  await untilHinted(store, ofSpace.hints, keyOf(1, 'ab'));
  await untilHinted(store, hints, keyOf(2), { isDeletion: true });
  assert.deepEqual(new Set(hints.map(({ key }) => key)), new Set([keyOf(1), keyOf(2)]));
}

async function hintsAtKey(store: Store): Promise<void> {
  const { hints } = subscribe(store.clients[0], ONE_KEY);
  await untilHinted(store, hints, KEY);
  await write(store.clients[1], keyOf('key 2'), 'another key');
  await untilHinted(store, hints, KEY, { isDeletion: true });
  assert.ok(hints.every(({ key }) => key === KEY));
}

async function hintsAtOwnWrites(store: Store): Promise<void> {
  const [writer] = store.clients;
  await untilHinted(store, subscribe(writer, ONE_KEY).hints, KEY, { writer });
}

async function unsubscribes(store: Store): Promise<void> {
  for (const selector of [ONE_KEY, selectorOf('$test')]) {
    const [ended, continued] = [subscribe(store.clients[0], selector), subscribe(store.clients[0], selector)];
    await untilHinted(store, ended.hints, KEY);
    ended.unsubscribe();
    const count = ended.hints.length;
    await untilHinted(store, continued.hints, KEY);
    await untilHinted(store, continued.hints, KEY);
    assert.equal(ended.hints.length, count);
    continued.unsubscribe();
  }
}

export const HINT_CHECKS: Readonly<Record<string, Check>> = {
  'onChange reports the writes and deletions with a prefix': hintsAtPrefix,
  'onChange reports the writes and deletions of a key': hintsAtKey,
  'onChange reports the writes of its own client': hintsAtOwnWrites,
  'onChange ends when it is unsubscribed': unsubscribes,
};
