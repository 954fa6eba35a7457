/** Instances that cannot dial each other, on real Postgres, PgBouncer and Redis. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { describe, it, test, type TestContext } from 'node:test';
import { kv, withLock, type QuorateOptions } from '../../../../kv/index.ts';
import { guestTag } from '../../../../kv/node/instances/guest-name.ts';
import { Exit, isDown, type Pid } from '../../../../runtime/index.ts';
import { machineTag } from '../../../../runtime/internal.ts';
import { Link } from '../../../faults/link.ts';
import { freePort, unreachableName } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../../../kit/postgres.ts';
import { skipWithoutRedis, startServers } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { startInstances, type Instance } from './store.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const nameOf = ({ quorate }: Instance): string => quorate.node.name;
const linkOf = (from: Instance, to: Instance): unknown => from.quorate.health().links?.[nameOf(to)];

async function startPair(t: TestContext, ...options: [QuorateOptions, QuorateOptions?]): Promise<[Instance, Instance]> {
  const namespace = randomUUID();
  const start = async (own = options[0]): Promise<Instance> =>
    (await startInstances(t, 1, { namespace, name: await unreachableName(), ...own }))[0] as Instance;
  const [a, b] = [await start(), await start(options[1])];
  await until(() => [a, b].every(({ quorate }) => quorate.status?.nonVoters.length === 2));
  return [a, b];
}

function collector(on: Instance, received: unknown[]): Pid {
  return on.quorate.node.spawn(async (self) => {
    for (;;) received.push(await self.receive());
  });
}

/** Resolves to the reason of the DOWN message. */
function monitor(from: Instance, pid: Pid): Promise<unknown> {
  return new Promise((resolve) => {
    from.quorate.node.spawn(async (self) => resolve((await self.receive(isDown(self.monitor(pid)))).reason));
  });
}

const BACKENDS = [
  {
    name: 'Postgres',
    skip: skipWithoutPostgres(),
    open: async (t: TestContext) => ({ postgres: (await PostgresServer.start(t)).url }),
  },
  {
    name: 'PgBouncer',
    skip: skipWithoutPostgres(),
    open: async (t: TestContext) => ({ postgres: urlAt(await (await PostgresServer.start(t)).startPooler()) }),
  },
  {
    name: 'Redis',
    skip: skipWithoutRedis(),
    open: async (t: TestContext) => ({ redis: (await startServers(t)).map(({ url }) => url) }),
  },
];

for (const { name, skip, open } of BACKENDS)
  test(
    `the relay through ${name} opens on demand, keeps the order, and ends with its peer`,
    { skip: (name === 'PgBouncer' && unlessSoak) || skip },
    async (t) => {
      const [a, b] = await startPair(t, await open(t));
      await a(() => kv.set('key', 1));
      assert.deepEqual([a.quorate.node.nodes(), a.quorate.health().links], [[], {}]);

      const received: unknown[] = [];
      const pid = collector(b, received);
      const sent = Array.from({ length: 300 }, (_, i) => (i === 100 ? 'é'.repeat(2_000_000) : i));
      const down = monitor(a, pid);
      a.quorate.node.spawn((self) => sent.forEach((message) => self.send(pid, message)));
      await until(() => received.length >= sent.length && linkOf(a, b) === 'relay' && linkOf(b, a) === 'relay');
      assert.deepEqual(received, sent);

      await b.quorate.stop();
      assert.equal(await down, Exit.noconnection);
    },
  );

describe('the relay through Postgres', { skip: skipWithoutPostgres() }, () => {
  it('survives a crash of the database and a silence, and leaves no rows', { skip: unlessSoak }, async (t) => {
    const server = await PostgresServer.start(t);
    const [a, b] = await startPair(t, { postgres: server.url, silenceMs: 200 });
    const received: unknown[] = [];
    const pid = collector(b, received);
    let isDownSeen = false;
    void monitor(a, pid).then(() => (isDownSeen = true));
    await until(() => linkOf(a, b) === 'relay');
    await server.stop();
    a.quorate.node.spawn((self) => [1, 2, 3].forEach((message) => self.send(pid, message)));
    await server.resume();
    await until(() => received.length >= 3);
    await until(async () => (await server.query('SELECT FROM quorate.quorate_hints')).length === 0);
    assert.deepEqual([received, isDownSeen], [[1, 2, 3], false]);
  });

  it('reports noconnection on both sides when an instance loses the database', async (t) => {
    const [server, link] = [await PostgresServer.start(t), await Link.open(Math.random)];
    t.after(() => link.close());
    link.setTarget(server.port);
    const leaseMs = 1500;
    const [a, b] = await startPair(t, { postgres: server.url, leaseMs }, { postgres: urlAt(link.port), leaseMs });
    const downs = [monitor(a, collector(b, [])), monitor(b, collector(a, []))];
    await until(() => linkOf(a, b) === 'relay');
    link.set({ kind: 'cut' });
    assert.deepEqual(await Promise.all(downs), [Exit.noconnection, Exit.noconnection]);
    link.set({ kind: 'open' });
    await until(() => a.quorate.node.connect(nameOf(b)));
  });

  it('takes over from a dial that fails, and gives way to a direct link once that works', async (t) => {
    const [{ url }, link, port] = [await PostgresServer.start(t), await Link.open(Math.random), await freePort()];
    t.after(() => link.close());
    link.setTarget(port);
    link.set({ kind: 'cut' });
    const behindLink = { name: `quorate-${link.port}@127.0.0.1`, listen: { host: '127.0.0.1', port } };
    const [a, b] = await startPair(t, { postgres: url, leaseMs: 3000 }, { postgres: url, ...behindLink });
    assert.equal(await a.quorate.node.connect(nameOf(b)), true);
    await until(() => linkOf(a, b) === 'relay');
    link.set({ kind: 'open' });
    await until(() => linkOf(a, b) === 'direct' && linkOf(b, a) === 'direct');
  });

  it(
    'is not replaced under a command, because an instance does not try a direct link to it',
    { skip: unlessSoak },
    async (t) => {
      const [{ url }, namespace] = [await PostgresServer.start(t), randomUUID()];
      const start = async (name: string): Promise<Instance> =>
        (await startInstances(t, 1, { postgres: url, namespace, name }))[0] as Instance;
      const instance = await start(await unreachableName());
      const command = await start(`quorate-${await freePort()}-${guestTag(machineTag(), process.pid)}_a@127.0.0.1`);
      await command(() => withLock('lock', () => undefined));
      // The instance learns of this lease after that of the command.
      const later = await start(`quorate-${await freePort()}@127.0.0.1`);
      await until(() => linkOf(instance, later) === 'direct');
      assert.deepEqual(instance.quorate.node.nodes(), [nameOf(later)]);
      assert.equal(await command.quorate.node.connect(nameOf(instance)), true);
      await until(() => linkOf(command, instance) === 'relay');
    },
  );
});
