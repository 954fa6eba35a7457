/** Applications whose modules are evaluated again while their node runs, as in the development mode of Next.js. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { freePort } from '../../kit/ports.ts';

/**
 * Returns a function that starts a node as each evaluation of a module would. Only the logger differs between calls.
 */
async function starter(t: TestContext): Promise<(more?: QuorateOptions) => Promise<Quorate>> {
  const epmd = { port: await freePort() };
  const listen = { port: await freePort() };
  return async (more) => {
    const where = { name: 'n1@127.0.0.1', cookie: 'again', threads: 0, epmd, listen, dataDir: null } as const;
    const quorate = await startQuorate({
      ...where,
      clusterSize: 1,
      bootstrap: 'new',
      logger: () => undefined,
      ...more,
    });
    t.after(() => quorate.stop());
    return quorate;
  };
}

test('a second start with the same options returns the running node', async (t) => {
  const start = await starter(t);
  const [first, second] = await Promise.all([start(), start()]);
  assert.equal(second, first);
  assert.equal(await start(), first);
});

test('a start returns a new node if the options differ, or if the previous node is stopping or has stopped', async (t) => {
  const start = await starter(t);
  const first = await start();
  assert.notEqual(await start({ epmd: { port: await freePort() }, listen: {} }), first);
  assert.equal(await start(), first);
  const stopped = first.stop();
  const second = await start();
  assert.notEqual(second, first);
  await stopped;
  await second.node.stop();
  assert.notEqual(await start(), second);
});
