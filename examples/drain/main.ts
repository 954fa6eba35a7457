/**
 * What an instance does when it is told to end, by SIGTERM: it answers what was asked, and then hands over. The count
 * of visits is one process in the cluster, and goes on at another node where it was.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { Paxtor, type Quorate } from 'quorate';
import { GenServer, Next, type Call, type CallResult, type From, type InitResult } from 'quorate/supervisors';
import { onThreeNodes } from '../three-nodes.ts';

/**
 * Kubernetes and Docker kill what has not ended in time: after 30 seconds and after 10, unless they are told another.
 */
const LIMIT_MS = 9000;

class Visits extends GenServer<number, Call<'visit', number>> {
  override init(_args: void, handed: number = 0): InitResult<number> {
    return Next.ok(handed);
  }

  override handleCall(_visit: 'visit', _from: From<number>, count: number): CallResult<number, number> {
    return Next.reply(count + 1, count + 1);
  }

  override handOver(count: number): number {
    return count;
  }
}

async function drain(quorate: Quorate, server: Server): Promise<void> {
  setTimeout(() => process.exit(1), LIMIT_MS).unref();
  server.close(); // from here on nobody new comes in
  // a client that has its answer keeps the connection, for seconds
  const closing = setInterval(() => server.closeIdleConnections(), 100);
  await once(server, 'close');
  clearInterval(closing);
  await quorate.stop(); // locks are free for the next ones, and what has one name in the cluster moves
  process.exit();
}

// it begins where it is first asked: so one can see it move
const visits = Paxtor.name('visits', Visits, { placement: 'local' });

await onThreeNodes(import.meta.url, async (quorate) => {
  const server = createServer(async (_request, response) => {
    const count = await Visits.call(visits, 'visit');
    await delay(500); // what takes its time
    response.end(`visit ${count}\n`);
  });
  // not `once`: through npm it may come twice, and the second would end the program
  void new Promise((resolve) => process.on('SIGTERM', resolve)).then(() => drain(quorate, server));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  console.log(`curl http://127.0.0.1:${port}, and kill ${process.pid}`);
  await once(server, 'close');
});
