/** `Paxtor.lock`: a reentrant lock that belongs to a process. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Agent, createServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import Fastify from 'fastify';
import { kv, Paxtor, withLock, type StoreError } from '../../../../kv/index.ts';
import { atom, Exit, isDown, run, spawn, tuple } from '../../../../runtime/index.ts';
import { isFree, startHolder, untilQueued } from '../../kit/lock-requests.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes();
const { on, newKey } = cluster;

test('one process in the cluster holds a lock at a time, and each grant has a higher token', async () => {
  const key = newKey();
  const tokens: number[] = [];
  let holders = 0;
  const work = async (): Promise<void> => {
    await using hold = await Paxtor.lock(key);
    assert.equal(++holders, 1);
    tokens.push(hold.token);
    await nextTurn();
    holders -= 1;
  };
  await Promise.all(Array.from({ length: 30 }, (_, i) => on((i % 3) + 1, work)));
  assert.equal(tokens.length, 30);
  assert.ok(tokens.every((token, i) => Number.isSafeInteger(token) && token > (tokens[i - 1] ?? 0)));
});

test('a lock is reentrant, and is free when all of its holds are released', () =>
  on(1, async () => {
    const key = newKey();
    const first = await Paxtor.lock(key);
    const second = await Paxtor.lock(key);
    assert.equal(first.token, second.token);
    await first.release();
    await first.release();
    assert.deepEqual([first.state, second.state], ['released', 'held']);
    assert.equal(await isFree(cluster, 2, key), false);
    await second.release();
    assert.equal(await isFree(cluster, 2, key), true);
  }));

test('aborting one of two concurrent calls of a process does not affect the other', async () => {
  const key = newKey();
  const { pid } = await startHolder(cluster, 2, key);
  await on(1, async (self) => {
    const controller = new AbortController();
    const first = Paxtor.lock(key, { signal: controller.signal });
    const second = Paxtor.lock(key);
    controller.abort();
    await assert.rejects(first, { code: 'aborted' });
    self.exit(pid, Exit.kill);
    await (await second).release();
  });
  assert.equal(await isFree(cluster, 3, key), true);
});

test('a call that overlaps a release by the same process ends up holding the lock', () =>
  on(1, async () => {
    const key = newKey();
    for (let i = 0; i < 20; i++) {
      const first = await Paxtor.lock(key);
      const early = i % 2 === 0 ? Paxtor.lock(key) : null;
      const [, second] = await Promise.all([first.release(), early ?? Paxtor.lock(key)]);
      assert.notEqual(second.state, 'released');
      assert.equal(await isFree(cluster, 2, key), false);
      await second.release();
    }
  }));

test('each call of a process has its own timeout and signal', async () => {
  const key = newKey();
  const { pid } = await startHolder(cluster, 2, key);
  await on(1, async (self) => {
    const first = Paxtor.lock(key);
    await assert.rejects(Paxtor.lock(key, { timeoutMs: 50 }), { code: 'timeout' });
    await assert.rejects(Paxtor.lock(key, { signal: AbortSignal.timeout(50) }), { code: 'aborted' });
    self.send(pid, 'finish');
    await (await first).release();
  });
});

test('the exit of a process releases its locks and withdraws its requests', async () => {
  const [held, wanted] = [newKey(), newKey()];
  const first = await startHolder(cluster, 1, held);
  const second = await startHolder(cluster, 2, wanted);
  const waiter = await on(1, async () => spawn(async () => void (await Paxtor.lock(wanted))));
  await untilQueued(cluster, wanted, 2);
  await on(3, async (self) => {
    self.exit(first.pid, Exit.kill);
    self.exit(waiter, Exit.kill);
    await Paxtor.lock(held);
  });
  await untilQueued(cluster, wanted, 1);
  await on(3, async (self) => self.send(second.pid, 'finish'));
  await untilQueued(cluster, wanted, 0);
  await untilQueued(cluster, held, 0);
});

test('a process whose lock is stolen exits with lock_lost', async () => {
  const key = tuple(atom('job'), 1);
  const { pid, hold } = await startHolder(cluster, 1, key);
  await on(2, async (self) => {
    const ref = self.monitor(pid);
    await withLock(key, { steal: true }, async ({ token }) => {
      assert.deepEqual((await self.receive(isDown(ref))).reason, tuple(atom('lock_lost'), key));
      assert.ok(token > hold.token);
    });
  });
  assert.equal(hold.state, 'lost');
  assert.equal((hold.signal.reason as StoreError).code, 'lock_lost');
});

test("a hold with takeover: 'fenced' does not satisfy a call that needs exclusion", () =>
  on(1, async () => {
    const key = newKey();
    await Paxtor.lock(key, { takeover: 'fenced' });
    await assert.rejects(Paxtor.lock(key), { code: 'invalid_value' });
  }));

test('a call outside of a process is refused with a hint to use withLock', () =>
  assert.rejects(Paxtor.lock(newKey()), { code: 'no_process', message: /withLock/ }));

test('a call from a timer is refused while its process waits in a receive', () =>
  on(1, async (self) => {
    const report = (result: unknown): void => self.send(self.pid, result);
    setTimeout(() => void Paxtor.lock(newKey()).then(report, ({ code }: StoreError) => report(code)));
    assert.equal(await self.receive(), 'no_process');
  }));

type Handler = () => Promise<string>;
type StartServer = (handler: Handler) => Promise<{ port: number; close: () => unknown }>;

function httpServer(whenReady: (incoming: IncomingMessage, handle: () => void) => unknown): StartServer {
  return async (handler) => {
    const server = createServer((incoming, response) => {
      whenReady(incoming, () => void handler().then((body) => response.end(body)));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { port: (server.address() as AddressInfo).port, close: () => server.close() };
  };
}

const SERVERS: Readonly<Record<string, StartServer>> = {
  'node:http': httpServer((_, handle) => handle()),
  'node:http after awaiting the body': httpServer((incoming, handle) => text(incoming).then(handle)),
  "node:http in the body's end event": httpServer((incoming, handle) => incoming.resume().on('end', handle)),
  async Fastify(handler) {
    const app = Fastify().post('/', handler);
    await app.listen({ port: 0, host: '127.0.0.1' });
    return { port: (app.server.address() as AddressInfo).port, close: () => app.close() };
  },
};

/** Sends two rounds of five concurrent requests. The second reuses the connections, and its bodies arrive late. */
async function postAll(port: number): Promise<string[]> {
  const agent = new Agent({ keepAlive: true });
  const headers = { 'content-type': 'text/plain' };
  const post = async (isSecond: boolean): Promise<string> => {
    const outgoing = request({ host: '127.0.0.1', port, method: 'POST', agent, headers });
    const answered = once(outgoing, 'response');
    await new Promise((resolve) => outgoing.write('first part', resolve));
    for (let turn = 0; isSecond && turn < 5; turn++) await nextTurn();
    outgoing.end('x'.repeat(isSecond ? 200_000 : 1));
    const [response] = (await answered) as [IncomingMessage];
    assert.equal(outgoing.reusedSocket, isSecond);
    return text(response);
  };
  const round = (isSecond: boolean): Promise<string[]> => Promise.all(Array.from({ length: 5 }, () => post(isSecond)));
  try {
    const first = await round(false);
    await nextTurn();
    return [...first, ...(await round(true))];
  } finally {
    agent.destroy();
  }
}

/**
 * Serves the requests of `postAll`. The calling process awaits a plain promise, so no pending receive distinguishes it
 * from its handlers.
 */
async function serve(start: StartServer, handler: Handler): Promise<string[]> {
  const { port, close } = await start(() => handler().catch(({ code }: StoreError) => code));
  return postAll(port).finally(close);
}

for (const [name, start] of Object.entries(SERVERS)) {
  test(`a handler is refused the lock, while the process that listens can reenter it: ${name}`, () =>
    on(1, async () => {
      const key = newKey();
      const first = await Paxtor.lock(key);
      const answers = await serve(start, () => Paxtor.lock(key).then(() => 'granted'));
      assert.deepEqual(answers, Array(10).fill('no_process'));
      assert.equal((await Paxtor.lock(key)).token, first.token);
    }));

  test(`handlers exclude each other with withLock, or with a process of their own: ${name}`, () =>
    on(1, async () => {
      const key = newKey();
      const increment = async (): Promise<string> => {
        await kv.set(key, ((await kv.get<number>(key)) ?? 0) + 1);
        return 'done';
      };
      await serve(start, () => withLock(key, increment));
      await serve(start, () => run(() => Paxtor.lock(key).then(increment)));
      assert.equal(await kv.get(key), 20);
    }));
}
