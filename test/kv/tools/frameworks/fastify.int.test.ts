/** The Fastify plugin in a real server. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fastify } from 'fastify';
import { fastifyQuorate } from '../../../../kv/tools/frameworks/fastify.ts';
import { kv } from '../../../../kv/index.ts';
import { until } from '../../../kit/wait.ts';
import { prepareStreams, subscribeToAll } from './streams.ts';

const ALONE = { dataDir: null, logger: false } as const;

test('a request that is open when the server closes can use the store, and the node stops afterwards', async (t) => {
  const app = fastify();
  t.after(() => app.close());
  await app.register(fastifyQuorate, ALONE);
  await app.quorate.ready();
  let closed: Promise<undefined> | undefined;
  app.get('/', async () => {
    closed = app.close();
    await until(() => !app.server.listening);
    return kv.update('key', () => 'saved');
  });
  const response = await fetch(await app.listen({ host: '127.0.0.1', port: 0 }), { headers: { connection: 'close' } });
  assert.equal(await response.text(), 'saved');
  await closed;
  assert.equal(app.quorate.node.isStopping, true);
});

test('invalid options fail the start of the server', async () => {
  const app = fastify().register(fastifyQuorate, { ...ALONE, leaseMs: -1 });
  await assert.rejects(async () => app.ready(), { code: 'badarg' });
});

test(
  'open streams end when the server closes, and their connections do not delay it',
  { timeout: 30_000 },
  async () => {
    const app = fastify();
    await app.register(fastifyQuorate, ALONE);
    await app.quorate.ready();
    const open = await prepareStreams();
    app.get('/*', (request, reply) => reply.send(open(request.url)));
    const responses = await subscribeToAll(await app.listen({ host: '127.0.0.1', port: 0 }));
    await app.close();
    for (const { body } of responses) assert.match(await body, /still works/);
  },
);
