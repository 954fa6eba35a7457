/** The bookkeeping of `Subscriptions`. The contract covers which hints a listener gets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { selectorOf, type ChangeHint } from '../../../kv/backends/registers.ts';
import { Subscriptions, topicOf } from '../../../kv/backends/subscriptions.ts';
import { KEY } from './contract/store.ts';

const ONE_KEY = topicOf({ kind: 'key', key: KEY });
const SPACE = topicOf(selectorOf('$test'));

test('a topic is followed from its first listener to its last, also if one unsubscribes twice', () => {
  const events: boolean[] = [];
  const subscriptions = new Subscriptions((_, isFollowed) => events.push(isFollowed));
  const [first, second] = [subscriptions.add(SPACE, () => undefined), subscriptions.add(SPACE, () => undefined)];
  first();
  first();
  assert.deepEqual([events, [...subscriptions.topics()]], [[true], [SPACE]]);
  second();
  second();
  assert.deepEqual([events, subscriptions.isEmpty], [[true, false], true]);
});

test('a listener of several topics gets each hint and each gap once', () => {
  const subscriptions = new Subscriptions();
  const received: (ChangeHint | null)[] = [];
  const listener = (hint: ChangeHint | null): void => void received.push(hint);
  for (const topic of [ONE_KEY, SPACE]) subscriptions.add(topic, listener);
  const hint = { key: KEY, bytes: 'value', version: 1 };
  subscriptions.deliver(hint);
  subscriptions.reportGap();
  assert.deepEqual(received, [hint, null]);
});
