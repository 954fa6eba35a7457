/** A message is read while it is written into a buffer that all processes of a thread share. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalNode } from '../../runtime/index.ts';
import { answer } from '../fixtures/racing.ts';
import { freePort } from '../kit/ports.ts';

for (const threads of [0, 1])
  test(`a getter that sends is refused, and costs nobody the connection: ${threads} threads`, async (t) => {
    const common = { cookie: 's', epmd: { port: await freePort() }, logger: false } as const;
    const near = await LocalNode.start({ ...common, name: 'near@127.0.0.1', threads });
    const far = await LocalNode.start({ ...common, name: 'far@127.0.0.1', threads: 0 });
    t.after(() => Promise.all([near.stop(), far.stop()]));
    assert.ok(await near.connect(far.name));
    const pid = far.spawn(answer);
    await near.run(async (self) => {
      const message = {
        get field(): void {
          return self.send(pid, 'inner');
        },
      };
      assert.throws(() => self.send(pid, message), /getter or proxy sends/);
      self.send(pid, self.pid);
      assert.equal(await self.receive({ timeoutMs: 20_000 }), 'alive');
    });
  });
