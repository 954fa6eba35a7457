/** Tests the effect of outside interference: a killed stream process, a stopped node, and a peer's system messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Exit, LocalNode, type Pid } from '../../runtime/index.ts';
import { getState, replaceState, Task } from '../../supervisors/index.ts';
import { freePort } from '../kit/ports.ts';
import { Fragile } from './fragile-server.ts';
import { errorWith } from '../kit/errors.ts';

const TIMEOUT = { timeout: 60_000 };

test('a stream whose process is killed rejects, and closes its source', TIMEOUT, async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  t.after(() => node.stop());
  const source = (async function* () {
    for (;;) yield await new Promise((resolve) => setImmediate(resolve));
  })();
  const stream = Task.asyncStream(source, (_, task) => task.exit(task.processInfo().monitoredBy[0] as Pid, Exit.kill), {
    maxConcurrency: 2,
  });
  await assert.rejects(stream.next(), errorWith('noproc', { condition: 'stream_killed' }));
  assert.equal((await source.next()).done, true);
});

test('a pending read of a stream does not reject when its node stops', TIMEOUT, async () => {
  const node = await LocalNode.start({ threads: 0 });
  const next = Task.asyncStream([1], (_, task) => task.receive()).next();
  await new Promise(setImmediate);
  await node.stop();
  assert.equal(await Promise.race([next, new Promise((resolve) => setImmediate(resolve, 'waits'))]), 'waits');
});

for (const threads of [0, 2])
  test(
    `a peer can read the state of a server but cannot replace it, with ${threads} worker threads`,
    TIMEOUT,
    async (t) => {
      const options = { cookie: 'far', epmd: { port: await freePort() } };
      const own = await LocalNode.start({ ...options, name: 'own@127.0.0.1', threads });
      const server = await Fragile.start(undefined, { thread: threads });
      const peer = await LocalNode.start({ ...options, name: 'peer@127.0.0.1', threads: 0 });
      t.after(() => Promise.all([own.stop(), peer.stop()]));
      await peer.run(async (self) => {
        await assert.rejects(
          replaceState(server, () => 'mine', { self }),
          { code: 'notsup' },
        );
        assert.deepEqual(await getState(server, { self }), { count: 7 });
      });
      assert.equal(await own.run((self) => replaceState(server, () => 'own', { self })), 'own');
    },
  );
