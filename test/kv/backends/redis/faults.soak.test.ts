/**
 * Redis servers that are killed, flushed, stopped and restarted, one at a time, while several nodes count in one
 * register: nothing is lost, and nothing is counted twice.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { OWN } from '../../../../kv/backends/redis/scripts.ts';
import { epochText } from '../../../../kv/backends/redis/texts.ts';
import { Bucket, kv, PaxosKV, redis, StoreError, waitForBucket, type RedisClient } from '../../../../kv/index.ts';
import { LocalNode } from '../../../../runtime/index.ts';
import { skipWithoutRedis, startServers, type Client, type RedisServerProgram } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';

const bucket = 'Counting';
const skip = skipWithoutRedis();
const hash = `quorate:${bucket}`;

/** The sum, and how far each node has come. */
interface Count {
  readonly sum: number;
  readonly of: Readonly<Record<string, number>>;
}
const NOTHING: Count = { sum: 0, of: {} };

class Counter {
  readonly node: LocalNode;
  readonly name: string;
  #done = 0;
  #isEnding = false;
  readonly #ended: Promise<void>;

  private constructor(node: LocalNode, name: string) {
    this.node = node;
    this.name = name;
    this.#ended = node.run(() => this.#count());
  }

  static async start(t: TestContext, clients: readonly RedisClient[], name: string): Promise<Counter> {
    const node = await LocalNode.start({ threads: 0, logger: false });
    let counter: Counter | null = null;
    t.after(() => {
      // also after a failure: it would try again without end
      counter?.end().catch(() => undefined);
      return node.stop();
    });
    await node.run(async (self) => self.unlink(await Bucket.startLink({ bucket, storage: redis(clients) }, { self })));
    await node.run(() => waitForBucket(bucket));
    return (counter = new Counter(node, name));
  }

  get done(): number {
    return this.#done;
  }

  end(): Promise<void> {
    this.#isEnding = true;
    return this.#ended;
  }

  async #count(): Promise<void> {
    while (!this.#isEnding) {
      const next = this.#done + 1;
      const add = (count: Count | null): Count => {
        const { sum, of } = count ?? NOTHING;
        return { sum: sum + 1, of: { ...of, [this.name]: next } };
      };
      try {
        await kv.update('count', add, { bucket, noQuorum: 'retry', timeoutMs: 20_000 });
        this.#done = next;
      } catch (error) {
        if (!(error instanceof StoreError) || error.outcome === 'applied') throw error;
        // whether it was counted is to be seen, as nobody else counts for this one
        if (error.outcome === 'unknown') this.#done = (await this.read()).of[this.name] ?? 0;
      }
    }
  }

  async read(): Promise<Count> {
    return (await this.node.run(() => kv.get<Count>('count', { bucket, noQuorum: 'retry' }))) ?? NOTHING;
  }
}

interface Counting {
  readonly servers: readonly RedisServerProgram[];
  readonly clients: readonly Client[];
  readonly counters: readonly Counter[];
}

function connectAll(servers: readonly RedisServerProgram[]): Promise<Client[]> {
  return Promise.all(servers.map((server) => server.connect()));
}

async function startCounting(t: TestContext, count = 3): Promise<Counting> {
  const servers = await startServers(t, count);
  const clients = await connectAll(servers);
  const counters = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => Counter.start(t, await connectAll(servers), name)),
  );
  return { servers, clients, counters };
}

/** All three vote again, and everybody has gone on. */
async function untilHealed({ counters }: Counting): Promise<void> {
  const [first] = counters as [Counter];
  await until(async () => {
    const status = await first.node.run(() => PaxosKV.instanceStatus('count', { bucket }));
    return status.ok && [...status.value.values()].every(({ kind }) => kind !== 'unknown');
  });
  await untilCounted(counters);
}

async function untilCounted(counters: readonly Counter[], more = 3): Promise<void> {
  const before = counters.map(({ done }) => done);
  await until(() => counters.every(({ done }, i) => done >= (before[i] as number) + more));
}

async function endOf({
  counters,
}: Counting): Promise<{ readonly found: Count; readonly done: Record<string, number> }> {
  await Promise.all(counters.map((counter) => counter.end()));
  const found = await (counters[0] as Counter).read();
  return { found, done: Object.fromEntries(counters.map(({ name, done }) => [name, done])) };
}

async function assertExact(counting: Counting): Promise<void> {
  const { found, done } = await endOf(counting);
  assert.deepEqual(found.of, done);
  assert.equal(
    found.sum,
    Object.values(done).reduce((a, b) => a + b),
  );
}

type Fault = (server: RedisServerProgram, client: Client, counting: Counting) => Promise<unknown>;

const FAULTS: Readonly<Record<string, Fault>> = {
  'killed, and back with its file': async (server, _client, { counters }) => {
    await server.kill();
    await untilCounted(counters);
    await server.begin();
  },
  'killed, and back without its file': async (server, _client, { counters }) => {
    await server.kill();
    server.loseFiles();
    await untilCounted(counters);
    await server.begin();
  },
  'restarted at once': async (server) => {
    await server.kill();
    await server.begin();
  },
  flushed: (_server, client) => client.flushAll(),
  frozen: async (server, _client, { counters }) => {
    server.freeze();
    await untilCounted(counters);
    server.thaw();
  },
};

for (const [name, fault] of Object.entries(FAULTS)) {
  test(`one server after the other is ${name}: the count is exact`, { skip }, async (t) => {
    const counting = await startCounting(t);
    for (const [i, server] of counting.servers.entries()) {
      await fault(server, counting.clients[i] as Client, counting);
      await untilHealed(counting);
    }
    await assertExact(counting);
  });
}

test('two of five at a time: the count is exact', { skip }, async (t) => {
  const counting = await startCounting(t, 5);
  const faults = Object.values(FAULTS);
  for (let i = 0; i < 5; i++) {
    const both = [i, (i + 1) % 5].map((place, j) => {
      const fault = faults[(i + j) % faults.length] as Fault;
      return fault(counting.servers[place] as RedisServerProgram, counting.clients[place] as Client, counting);
    });
    await Promise.all(both);
    await untilHealed(counting);
  }
  await assertExact(counting);
});

test('all are killed at once: they go on with what their files have', { skip }, async (t) => {
  const counting = await startCounting(t);
  await untilCounted(counting.counters);
  await Promise.all(counting.servers.map((server) => server.kill()));
  await Promise.all(counting.servers.map((server) => server.begin()));
  await untilHealed(counting);
  await assertExact(counting);
});

test('a flushed server is filled again while many write all the time, and they go on', { skip }, async (t) => {
  const counting = await startCounting(t);
  const [{ node }, client] = [counting.counters[0] as Counter, counting.clients[0] as Client];
  let isEnding = false;
  const write = async (lane: number): Promise<void> => {
    for (let i = 0; !isEnding; i++) {
      // no operation may wait for long, or end without a result
      const options = { bucket, timeoutMs: 8000 };
      if (i % 3 === 2) await kv.delete(['of', lane, i % 2], options);
      else await kv.set(['of', lane, i % 2], i, options);
    }
  };
  const writing = node.run(() => Promise.all(Array.from({ length: 50 }, (_, lane) => write(lane))));
  const healing = (async () => {
    for (let i = 0; i < 3; i++) {
      await untilCounted(counting.counters);
      await client.flushAll();
      await until(async () => (await client.hGet(hash, 'active')) === '1', 'the server to vote again', 20_000);
    }
  })();
  try {
    await Promise.race([healing, writing]);
  } finally {
    isEnding = true;
  }
  await writing;
  await assertExact(counting);
});

test('who is too late with the next configuration goes on in that of the others', { skip }, async (t) => {
  const clients = await connectAll(await startServers(t));
  let [hasProposed, isDecided] = [false, false];
  const slow = clients.map((client): RedisClient => ({
    sendCommand: async (args) => {
      if (args.some((arg) => arg.startsWith(OWN))) {
        hasProposed = true;
        await until(() => isDecided);
      }
      return client.sendCommand(args);
    },
  }));
  const late = await Counter.start(t, slow, 'late');
  await (clients[0] as Client).flushAll();
  await until(() => hasProposed);
  await Counter.start(t, clients, 'other');
  await until(async () => (await (clients[1] as Client).hGet(hash, 'epoch')) === epochText(2));
  isDecided = true;
  const { done } = late;
  // sooner than its own proposal is given up
  await until(() => late.done > done + 1, 'the late one to go on', 2500);
});

test('control: what is lost is found out', { skip }, async (t) => {
  const counting = await startCounting(t);
  const { clients, counters } = counting;
  await untilCounted(counters);
  const fields = await (clients[0] as Client).hKeys(hash);
  const field = fields.find((one) => one.includes('count')) as string;
  const old = await Promise.all(clients.map((client) => client.hGet(hash, field)));
  await untilCounted(counters);
  await Promise.all(counters.map((counter) => counter.end()));
  // as servers would that came back with a backup and did not know it
  await Promise.all(clients.map((client, i) => client.hSet(hash, field, old[i] as string)));
  await assert.rejects(assertExact(counting), assert.AssertionError);
});
