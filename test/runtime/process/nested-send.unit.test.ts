/** Tests sends from a getter, which runs while its message is being encoded into the thread's shared buffer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalNode } from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';

for (const threads of [0, 1])
  test(`a getter that sends a message during encoding causes no message loss (threads: ${threads})`, async (t) => {
    const common = { cookie: 's', epmd: { port: await freePort() }, logger: false } as const;
    const local = await LocalNode.start({ ...common, name: 'near@127.0.0.1', threads });
    const remote = await LocalNode.start({ ...common, name: 'far@127.0.0.1', threads: 0 });
    t.after(() => Promise.all([local.stop(), remote.stop()]));
    assert.ok(await local.connect(remote.name));
    const got: unknown[] = [];
    const pid = remote.spawn(async (self) => {
      for (;;) got.push(await self.receive());
    });
    const sending = (value: unknown): object => ({
      get field() {
        local.send(pid, 'inner');
        local.scheduler.outside.flush(remote.nodeAtom);
        return value;
      },
    });
    local.send(pid, 'first');
    local.send(pid, sending(1));
    assert.throws(() => local.send(pid, sending(Symbol())), { code: 'not_sendable' });
    await until(() => got.length >= 4);
    assert.deepEqual(got.slice(0, 4), ['first', { field: 1 }, 'inner', 'inner']);
  });
