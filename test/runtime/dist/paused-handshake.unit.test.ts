/** Tests connections during which a node or the network pauses briefly. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { atom, LocalNode, tuple } from '../../../runtime/index.ts';
import { holdFor } from '../../fixtures/racing.ts';
import { freePort } from '../../kit/ports.ts';

const HOST = '127.0.0.1';
const NODE = { cookie: 's', threads: 0, logger: false } as const;

/** Makes both nodes send to each other at the same time, and returns what they receive. */
function greet(t: TestContext, a: LocalNode, b: LocalNode): Promise<unknown[]> {
  t.after(() => Promise.all([a.stop(), b.stop()]));
  const from = (node: LocalNode, other: LocalNode): Promise<unknown> =>
    node.run((self) => {
      self.register('door');
      self.send(tuple(atom('door'), atom(other.name)), 'hello');
      return self.receive({ timeoutMs: 20_000, otherwise: 'nothing' });
    });
  return Promise.all([from(a, b), from(b, a)]);
}

test('one of two simultaneous connections survives when their proofs cross', async (t) => {
  // The proxy holds all traffic until both nodes have sent their names. It then holds the traffic to `a` until `b` has
  // stopped waiting for its own dial.
  const held = { a: [] as (() => void)[], b: [] as (() => void)[] };
  let count = 0;
  const pass = (from: Socket, to: Socket, towards: 'a' | 'b'): void => {
    const send = (deliver: () => void): void => {
      held[towards].push(deliver);
      count += 1;
      for (const one of [...(count >= 2 ? held.b.splice(0) : []), ...(count >= 3 ? held.a.splice(0) : [])])
        inOrder(one);
    };
    from
      .on('data', (bytes) => send(() => to.write(bytes)))
      .on('error', () => undefined)
      .on('close', () => send(() => to.destroy()));
  };
  let last = Promise.resolve();
  const inOrder = (deliver: () => void): void => void (last = last.then(() => setTimeout(20)).then(deliver));
  const ports = { a: await freePort(), b: await freePort() };
  const start = async (own: 'a' | 'b', other: 'a' | 'b'): Promise<LocalNode> => {
    const proxy = createServer((inbound) => {
      const outbound = connect(ports[other], HOST);
      pass(inbound, outbound, other);
      pass(outbound, inbound, own);
    });
    t.after(() => void proxy.close());
    await once(proxy.listen(0, HOST), 'listening');
    const { port } = proxy.address() as AddressInfo;
    return LocalNode.start({
      ...NODE,
      name: `${own}@${HOST}`,
      listen: { port: ports[own] },
      resolve: () => ({ host: HOST, port }),
    });
  };
  assert.deepEqual(await greet(t, await start('a', 'b'), await start('b', 'a')), ['hello', 'hello']);
});

test('a node does not mistake its own pause for an EPMD timeout', async (t) => {
  const epmd = { port: await freePort() };
  const start = (name: string): Promise<LocalNode> => LocalNode.start({ ...NODE, name: `${name}@${HOST}`, epmd });
  const a = await start('a');
  const greeted = greet(t, a, await start('b'));
  await setImmediate();
  await a.run((self) => holdFor(self, 3200));
  assert.deepEqual(await greeted, ['hello', 'hello']);
});
