/** Programs whose modules are evaluated again while their node runs, as Next.js does in development. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { freePort } from '../../kit/ports.ts';

/** What each evaluation of the module does; only the functions in its options are new. */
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

test('a second start with the same options gives the node that runs', async (t) => {
  const start = await starter(t);
  const [first, second] = await Promise.all([start(), start()]);
  assert.equal(second, first);
  assert.equal(await start(), first);
});

test('... not one that stops, by itself or with its node, or has other options', async (t) => {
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
