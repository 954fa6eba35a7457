/**
 * Graceful shutdown on SIGTERM: the instance answers its open requests and then stops its node. The visit counter is a
 * singleton that keeps its count in the store, so it continues on another node.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { kv, Paxtor, type Hold, type Quorate } from 'quorate';
import { GenServer, Next, type Call, type CallResult, type From, type InitResult } from 'quorate/supervisors';
import { onThreeNodes } from '../three-nodes.ts';

/** By default, Docker kills a container 10 seconds after SIGTERM, and Kubernetes after 30. */
const LIMIT_MS = 9000;

class Visits extends GenServer<number, Call<'visit', number>> {
  override async init(): Promise<InitResult<number>> {
    return Next.ok((await kv.get<number>('visits')) ?? 0);
  }

  override async handleCall(_visit: 'visit', _from: From<number>, count: number): Promise<CallResult<number, number>> {
    await kv.set('visits', count + 1, { holding: Paxtor.hold() as Hold });
    return Next.reply(count + 1, count + 1);
  }
}

async function drain(quorate: Quorate, server: Server): Promise<void> {
  setTimeout(() => process.exit(1), LIMIT_MS).unref();
  server.close(); // Stops accepting connections.
  // Keep-alive connections would stay open for seconds after their response.
  const closing = setInterval(() => server.closeIdleConnections(), 100);
  await once(server, 'close');
  clearInterval(closing);
  await quorate.stop(); // Releases the locks and singletons of this node.
  process.exit();
}

// The singleton starts on the node that calls it first, so you can watch it move.
const visits = Paxtor.name('visits', Visits, { placement: 'local' });

await onThreeNodes(import.meta.url, async (quorate) => {
  const server = createServer(async (_request, response) => {
    const count = await Visits.call(visits, 'visit');
    await delay(500); // Stands for slow work.
    response.end(`visit ${count}\n`);
  });
  // Under npm the signal may arrive twice. With `process.once`, the second would kill the application.
  void new Promise((resolve) => process.on('SIGTERM', resolve)).then(() => drain(quorate, server));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  console.log(`curl http://127.0.0.1:${port}, and kill ${process.pid}`);
  await once(server, 'close');
});
