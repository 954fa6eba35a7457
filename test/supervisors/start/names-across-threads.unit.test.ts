/** Tests starts under a name whose owner or registry is on another thread. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Exit, LocalNode } from '../../../runtime/index.ts';
import { GenServer, Next, Registry, type CallResult } from '../../../supervisors/index.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const node = await LocalNode.start({ threads: 1, logger: false });
after(() => node.stop());

class Echo extends GenServer {
  override handleCall(request: unknown): CallResult<unknown, unknown> {
    return Next.reply(request, null);
  }
}

test('a start does not overtake an earlier exit signal to the owner of its name', () =>
  node.run(async (self) => {
    const holder = await self.spawn(RACING, 'answer', [], { thread: 1, name: 'one' });
    await assert.rejects(Echo.start(undefined, { name: 'one' }), { code: 'already_started' });
    self.exit(holder, Exit.shutdown);
    await Echo.start(undefined, { name: 'one' });
  }));

test('a start retries a name whose owner exits right after the registration failed', async (t) => {
  t.mock.method(node.scheduler.names, 'register', () => false, { times: 2 });
  await Echo.start(undefined, { name: 'two' });
  let refusals = 2;
  const via = { whereis: () => undefined, register: () => refusals-- === 0, unregister: () => undefined };
  await Echo.start(undefined, { name: { via, name: 'two' } });
  await assert.rejects(Echo.start(undefined, { name: { via, name: 'never' } }), /name_refused/);
});

test('a call waits for a blocked registry for as long as its own timeout allows', () =>
  node.run(async () => {
    await Registry.startLink({ name: 'slow', keys: 'unique' }, { thread: 1 });
    const name = Registry.via('slow', 'key');
    await Echo.start(undefined, { name });
    const pid = await node.spawn(RACING, 'holdOnMessage', [6000], { thread: 1 });
    await node.run((self) => (self.send(pid, self.pid), self.receive()));
    const patient = node.run(() => GenServer.call(name, 'late', { timeoutMs: 60_000 }));
    await assert.rejects(GenServer.call(name, 1, { timeoutMs: 10 }), { code: 'timeout' });
    assert.equal(await patient, 'late');
  }));
