/** Tests that the end of a thread is reported whatever caused it, and that the OS process survives. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { isDown, LocalNode, offload } from '../../../runtime/index.ts';
import { describeTerm } from '../../../runtime/internal.ts';
import { LISTENERS, UNUSUAL_ERRORS } from '../../fixtures/unusual-errors.ts';
import { until } from '../../kit/wait.ts';

const odd = new URL('../../fixtures/unusual-errors.js', import.meta.url).href;

for (const kind of Object.keys(UNUSUAL_ERRORS))
  test(`an unusual uncaught exception ends only its thread: ${kind}`, async (t) => {
    const node = await LocalNode.start({ threads: 1, logger: false });
    t.after(() => node.stop());
    await node.run(async (self) => {
      for (const place of [{ isolated: true }, { thread: 1 }]) {
        const pid = await self.spawn(odd, 'throwOnMessage', [], place);
        const ref = self.monitor(pid);
        self.send(pid, [kind, self.pid]);
        assert.equal(await self.receive(), 'last words');
        assert.match(describeTerm((await self.receive(isDown(ref))).reason), /thread_exit.*(odd|Error|shown)/);
      }
      await assert.rejects(offload(odd, 'throwLater', [kind]), { code: 'thread_ended' });
    });
  });

test('an uncaught error keeps its causes, including the errors of an AggregateError', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  const error = await node.run(() =>
    offload(odd, 'throwLater', ['an AggregateError as a cause']).catch((e: unknown) => e),
  );
  assert.match(inspect(error, { depth: 6 }), /AggregateError.?: all[^]*Error: refused/);
});

test('an error with an unsendable cause keeps its code in the exit reason', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const error = Object.assign(new Error('failed', { cause: new WeakMap() }), { code: 'ECONNRESET' });
    const ref = self.monitor(self.spawn(() => Promise.reject(error)));
    assert.match(inspect((await self.receive(isDown(ref))).reason), /code: 'ECONNRESET'/);
  });
});

test('an uncaughtException handler gets the whole error, and its thread keeps running', async (t) => {
  const node = await LocalNode.start({ threads: 1, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const [pid] = await self.spawnMonitor(odd, 'throwRepeatedly', [self.pid], { thread: 1 });
    assert.equal(await self.receive(), true);
    self.send(pid, 'again');
    assert.equal(await self.receive(), true);
  });
});

test('the exit of a thread is reported while its nested worker is blocked', async (t) => {
  const node = await LocalNode.start({ threads: 1, logger: false });
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const blocked = once(server, 'connection') as Promise<[Socket]>;
  t.after(async () => {
    (await blocked)[0].end();
    server.close();
    await node.stop();
  });
  await node.run(async (self) => {
    const { port } = server.address() as AddressInfo;
    const [pid, ref] = await self.spawnMonitor(odd, 'exitBesideWorker', [port], { isolated: true });
    await blocked;
    self.send(pid, 'exit');
    await self.receive(isDown(ref), { timeoutMs: 30_000 });
  });
});

for (const kind of Object.keys(LISTENERS))
  for (const isHooked of [false, true])
    test(`the exit of a thread is reported even if its first exit listener ${kind} (signal-exit: ${isHooked})`, async (t) => {
      const entry = isHooked
        ? { threadEntry: new URL('../../fixtures/signal-exit-entry.js', import.meta.url).href }
        : {};
      const node = await LocalNode.start({ threads: 1, logger: false, ...entry });
      t.after(() => node.stop());
      await node.run(async (self) => {
        const [pid, ref] = await self.spawnMonitor(isHooked ? 'hooked' : odd, 'exitOnMessage', [self.pid], {
          thread: 1,
        });
        self.send(pid, kind);
        const down = await self.receive(isDown(ref), { timeoutMs: 30_000 });
        assert.match(describeTerm(down.reason), /thread_exit/);
        assert.equal(await self.receive(), 'last words');
      });
    });

test('an offloaded call that exits rejects with thread_ended, and its failing exit listener is reported', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  const { mock } = t.mock.method(process.stderr, 'write', () => true);
  await assert.rejects(
    node.run(() => offload(odd, 'exitWithListener', ['throws'])),
    { code: 'thread_ended' },
  );
  await until(() => mock.calls.some((call) => /exit listener.*a listener that fails/.test(String(call.arguments))));
});
