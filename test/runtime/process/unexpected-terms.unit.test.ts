/** Tests that an unexpected term degrades an exit reason or a report instead of crashing a thread. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { crashChannel, subscribe, type CrashReport } from '../../../runtime/channels.ts';
import { atom, isExit, LocalNode, type Self } from '../../../runtime/index.ts';
import { ExportFun } from '../../../runtime/term/opaque.ts';
import { freePort } from '../../kit/ports.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;

test('an unsendable exit reason reaches another thread as a string', async (t) => {
  const node = await LocalNode.start({ threads: 1, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    self.trapExit(true);
    const onWorker = await self.spawn(placed, 'waitFor', [], { thread: 1, link: true });
    self.spawn((own: Self) => {
      own.link(onWorker);
      node.scheduler.terminate(node.scheduler.find(own.pid) ?? assert.fail(), ['odd', Symbol('no term')]);
    });
    assert.match((await self.receive(isExit(onWorker), { timeoutMs: 30_000 })).reason as string, /odd/);
  });
});

test('a report that the logger cannot format becomes a process warning', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: () => undefined });
  t.after(() => node.stop());
  crashChannel.publish({} as CrashReport);
  const [warning] = await once(process, 'warning');
  assert.equal(warning.code, 'QUORATE_REPORT_LOST');
});

test('the cause of a decoding failure is reported even if the message was for another thread', async (t) => {
  const options = { cookie: 'why', epmd: { port: await freePort() }, logger: false } as const;
  const a = await LocalNode.start({ ...options, name: 'a@127.0.0.1', threads: 1 });
  const b = await LocalNode.start({ ...options, name: 'b@127.0.0.1', threads: 0 });
  t.after(() => Promise.all([a.stop(), b.stop()]));
  const refused = new Promise((resolve) => a.on('refused', resolve));
  const pid = a.spawn((self) => self.receive());
  await b.run((self) => self.send(pid, new ExportFun(atom('m'), atom('f'), 256)));
  assert.match(String(await refused), /the arity of a fun/);
});

test('an error with a large cause keeps its class in a crash report from another thread', async (t) => {
  const node = await LocalNode.start({ threads: 1, logger: false });
  t.after(() => node.stop());
  const report = new Promise<CrashReport>((resolve) => t.after(subscribe(crashChannel, resolve)));
  await node.run(async (self) => {
    const onWorker = await self.spawn(placed, 'throwMessage', [], { thread: 1 });
    for (const message of [new TypeError('upload', { cause: new Uint8Array(1e6) }), 'now'])
      self.send(onWorker, message);
  });
  assert.ok((await report).error instanceof TypeError);
});
