/**
 * A shop with ten apples, served by three instances with Fastify. They sell ten in all; what the store refuses is an
 * answer that tells the client whether to ask again; and an instance that is told to end answers what it was asked.
 */
import { fastify, type FastifyInstance } from 'fastify';
import { kv, StoreError, type Quorate } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

class SoldOut extends Error {
  readonly statusCode = 409;
  override readonly message = 'sold out';
}

function createApp(quorate: Quorate): FastifyInstance {
  const app = fastify();

  app.post('/apples', async () => {
    const left = await kv.update<number>('apples', (now) => {
      if (now === 0) throw new SoldOut(); // and nothing is written
      return (now ?? 10) - 1;
    });
    return { left };
  });

  app.setErrorHandler((error, _request, reply) => {
    if (!(error instanceof StoreError)) return reply.send(error);
    const { code, outcome } = error;
    // nothing was done: the next instance may be better connected
    if (outcome === 'not-applied') reply.code(503).header('retry-after', 1);
    else reply.code(504);
    return reply.send({ error: code, outcome });
  });

  app.addHook('onClose', () => quorate.stop());
  process.on('SIGTERM', () => void app.close());
  return app;
}

await onThreeNodes(import.meta.url, async (quorate) => {
  const app = createApp(quorate);
  console.log(`curl -X POST ${await app.listen({ host: '127.0.0.1', port: 0 })}/apples`);
  await new Promise((resolve) => app.server.once('close', resolve));
});
