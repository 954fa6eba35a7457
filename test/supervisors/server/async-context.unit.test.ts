/** A process that is started during a web request must not inherit the request's `AsyncLocalStorage` context. */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { after, test } from 'node:test';
import { LocalNode, spawn, type Self } from '../../../runtime/index.ts';
import { currentSelf } from '../../../runtime/internal.ts';
import { Agent } from '../../../supervisors/index.ts';

const request = new AsyncLocalStorage<string>();

const node = await LocalNode.start({ threads: 0 });
after(() => node.stop());

test('a server or process does not inherit the async context of its starter, and currentSelf still works in it', async () => {
  const agent = await request.run('mine', () => Agent.start(() => [request.getStore()]));
  await request.run('other', () => Agent.update(agent, (seen) => [...seen, request.getStore()]));
  assert.deepEqual(await Agent.get(agent, (seen) => seen), [undefined, undefined]);
  const seen = await new Promise<unknown[]>((resolve) => {
    const observe = async (self: Self): Promise<void> => {
      await self.receive({ timeoutMs: 1, otherwise: null });
      resolve([request.getStore(), currentSelf() === self]);
    };
    request.run('mine', () => spawn(observe));
  });
  assert.deepEqual(seen, [undefined, true]);
});

test('node.run keeps the async context of its caller and has its own self', () =>
  request.run('mine', async () => {
    const seen = await node.run(async (self) => [request.getStore(), currentSelf() === self]);
    assert.deepEqual([seen, request.getStore(), currentSelf()], [['mine', true], 'mine', undefined]);
  }));
