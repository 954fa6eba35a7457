/**
 * A mock of the tenants' servers. A path that ends in `/gone` answers 410, and one in `/busy` refuses first attempts.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

/** Resolves to the URL of the receiver, which prints each request. */
export async function startReceiver(): Promise<string> {
  const server = createServer(({ url = '/', headers }, response) => {
    const [id, attempt] = [String(headers['webhook-id']), String(headers['webhook-attempt'])];
    if (url.endsWith('/gone')) response.writeHead(410);
    else if (url.endsWith('/busy') && attempt === '1') response.writeHead(429, { 'retry-after': '1' });
    console.log(`${url} got ${id}, attempt ${attempt}: ${response.statusCode}`);
    response.end();
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
