/** A TCP proxy in front of a local server. It counts the traffic, and delays what the clients send. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';

export interface Proxy {
  readonly url: string;
  /** How often a client has sent something first, or after a reply. */
  exchanges(): number;
  /** How much the server has sent. */
  repliedBytes(): number;
}

export async function startProxy(serverUrl: string, delayMs = 0): Promise<Proxy> {
  const url = new URL(serverUrl);
  const target = { host: url.hostname, port: Number(url.port), noDelay: true };
  let [exchanges, repliedBytes] = [0, 0];
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = connect(target);
    let isAnswered = true;
    server.pipe(client);
    server.on('data', (bytes: Buffer) => {
      isAnswered = true;
      repliedBytes += bytes.length;
    });
    client.on('data', (bytes: Buffer) => {
      if (isAnswered) exchanges += 1;
      isAnswered = false;
      if (delayMs === 0) server.write(bytes);
      else setTimeout(() => server.write(bytes), delayMs);
    });
    for (const socket of [client, server])
      socket.on('error', () => undefined).on('close', () => (client.destroy(), server.destroy()));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  url.port = String((proxy.address() as AddressInfo).port);
  return { url: url.href, exchanges: () => exchanges, repliedBytes: () => repliedBytes };
}
