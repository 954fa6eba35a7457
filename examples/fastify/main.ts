/**
 * A Fastify shop that sells ten apples in total, however many instances there are. Start this in several terminals.
 * An error of the store becomes a response that tells the client whether it is safe to retry.
 */
import { fastify } from 'fastify';
import { kv, StoreError } from 'quorate';
import { fastifyQuorate } from 'quorate/fastify';

class SoldOut extends Error {
  readonly statusCode = 409;
  override readonly message = 'sold out';
}

const app = fastify();
await app.register(fastifyQuorate);
await app.quorate.ready();

app.post('/apples', async () => {
  const left = await kv.update<number>('apples', (now) => {
    if (now === 0) throw new SoldOut(); // Nothing is written.
    return (now ?? 10) - 1;
  });
  return { left };
});

app.setErrorHandler((error, _request, reply) => {
  if (!(error instanceof StoreError)) return reply.send(error);
  const { code, outcome } = error;
  if (outcome === 'not-applied') reply.code(503).header('retry-after', 1);
  else reply.code(504);
  return reply.send({ error: code, outcome });
});

// Answers the open requests before the node shuts down.
process.once('SIGTERM', () => void app.close());
console.log(`curl -X POST ${await app.listen({ host: '127.0.0.1', port: 0 })}/apples`);
