/**
 * A webhook sender for many tenants. The actor is in endpoints.ts. Without an argument, this runs a short demo against
 * a mock receiver. With the argument `serve`, it is one instance of the service, and listens on `PORT` or a free port.
 * Start it in several terminals, and stop or kill any of them. Set `QUORATE_POSTGRES` to share a Postgres database.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startQuorate } from 'quorate';
import { serve, USAGE } from './api.ts';
import { runDemo } from './demo.ts';
import { startReceiver } from './receiver.ts';

// On SIGTERM, the node hands its actors to the other instances and then ends the application.
const quorate = await startQuorate();
await quorate.ready();
const receiver = await startReceiver();

if (process.argv[2] === 'serve') {
  const server = createServer(serve);
  await once(server.listen(Number(process.env.PORT ?? 0), '127.0.0.1'), 'listening');
  console.log(`${USAGE}\nmock receiver at ${receiver}/ok, /busy and /gone`);
  console.log(`webhooks at http://127.0.0.1:${(server.address() as AddressInfo).port}`);
} else {
  await runDemo(receiver);
  await quorate.stop();
}
