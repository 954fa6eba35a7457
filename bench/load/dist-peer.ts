/**
 * The second node of the wire case, in its own OS process: `dist-peer.js [OPTIONS_JSON]`. It registers the processes
 * `echo`, `count` and `counter`, and sends its port to its parent.
 */
import { LocalNode, type Pid, type Self } from '../../runtime/index.ts';
import { CountingServer } from './counting-server.ts';

export const PEER_NAME = 'bench_peer@127.0.0.1';
export const COOKIE = 'bench';

async function echo(self: Self): Promise<void> {
  for (;;) {
    const [from, value] = (await self.receive()) as [Pid, unknown];
    self.send(from, value);
  }
}

/** Receives `[from, howMany]` and then that many messages, and replies after the last one. */
async function count(self: Self): Promise<void> {
  for (;;) {
    const [from, howMany] = (await self.receive()) as [Pid, number];
    for (let i = 0; i < howMany; i++) await self.receive();
    self.send(from, howMany);
  }
}

async function main(options: { readonly threads?: number; readonly implicitSelf?: boolean }): Promise<void> {
  const node = await LocalNode.start({
    name: PEER_NAME,
    cookie: COOKIE,
    ...options,
    resolve: () => null,
  });
  node.register('echo', node.spawn(echo));
  node.register('count', node.spawn(count));
  await node.run((self) => CountingServer.start(undefined, { self, name: 'counter' }));
  process.send?.(node.port);
}

if (process.send !== undefined && process.argv[1]?.endsWith('dist-peer.js') === true) {
  process.on('disconnect', () => process.exit(0));
  await main(JSON.parse(process.argv[2] ?? '{}') as object);
}
