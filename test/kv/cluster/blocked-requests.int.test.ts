/** What an operator is told whose change of the cluster has to wait. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mayHearOfCluster } from '../../../kv/cluster/plan.ts';
import { sightOf, StatusLog } from '../../../kv/cluster/status-line.ts';
import { explainCluster } from '../../../kv/cluster/words/explain.ts';
import { Bucket, Cluster, createMemoryStorage, startQuorate } from '../../../kv/index.ts';
import { simulate } from '../../../kv/testing/index.ts';
import { freePort } from '../../kit/ports.ts';
import { hasErlang, startErlang } from '../../kit/programs.ts';
import { badarg } from '../../kit/errors.ts';
import { until } from '../../kit/wait.ts';
import { withInside } from '../kit/cluster-inside.ts';
import { ClusterProgram } from '../kit/cluster-program.ts';
import { World } from '../kit/cluster-world.ts';
import { BUCKET, MemberWorld } from '../kit/member-world.ts';

test('not to start a member that runs with another cookie, nor to reset by force', () =>
  withInside(async (cluster) => {
    const [first, second] = await cluster.startSettledWith({ clusterSize: 2 }, 1, 2);
    await cluster.crash(second ?? assert.fail());
    await cluster.start(2, { clusterSize: 2, cookie: 'another' });
    await until(() => String(first?.status?.waits).includes('another cookie'));
    const told = await first?.node.run(() => Cluster.resizeCluster(3, { timeoutMs: 300 }).catch(String));
    assert.match(String(told), /n2@\S+ runs with another cookie/);
    assert.doesNotMatch(String(told), /start n2|force-reset/);
  }));

test('nor where a bucket waits for that member and for one that is down', () =>
  withInside(async (cluster) => {
    for (const one of await cluster.startSettled(1, 2, 3)) await cluster.crash(one);
    const first = await cluster.start(1);
    await cluster.start(2, { cookie: 'another' });
    await until(() => String(first.status?.waits).includes('another cookie'));
    assert.match(String(first.status?.waits), /start n3@\S+ if not done yet/);
  }));

test('not to restart the last node that has the values, when the cookie is changed node by node', () =>
  withInside(async (cluster) => {
    const [first, ...others] = await cluster.startSettled(1, 2, 3);
    for (const one of others) await cluster.crash(one);
    const second = await cluster.start(2, { cookie: 'new' });
    await until(() => /waits for n1\S+.* \(a restart of n1\S+ would lose/.test(String(second.status?.waits)));
    await until(() => /n2\S+ .*another cookie.* node by node loses/.test(String(first?.status?.waits)));
  }));

test('that a newcomer runs with another cookie, although no list has its name', () =>
  withInside(async (cluster) => {
    const [first] = await cluster.startSettledWith({ clusterSize: 2 }, 1, 2);
    await cluster.start(7, { clusterSize: 2, cookie: 'another' });
    const replace = (): Promise<void> => Cluster.replaceMember('n2@127.0.0.1', 'n7@127.0.0.1', { timeoutMs: 1000 });
    const told = async (): Promise<string> => String(await first?.node.run(() => replace().catch(String)));
    await until(async () => /n7@\S+ runs with another cookie/.test(await told()));
  }));

test('an Erlang node that is named as the newcomer by mistake stays connected', async (t) => {
  if (!hasErlang(t)) return;
  const [name, cookie, epmdPort] = ['e@127.0.0.1', 'secret', await freePort()];
  const alone = { clusterSize: 1, dataDir: null, bootstrap: 'new', threads: 0, logger: false } as const;
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie, epmd: { port: epmdPort }, ...alone });
  t.after(() => quorate.stop());
  await startErlang(t, { name, cookie, epmdPort, run: 'io:format("ready~n").' }).printed(/ready/);
  assert.ok(await quorate.node.connect(name));
  await assert.rejects(Cluster.replaceMember(quorate.node.name, name, { timeoutMs: 1500 }), { code: 'timeout' });
  assert.deepEqual(quorate.node.nodes(), [name]);
});

test('a member that stops says so when its only heir cannot write', () =>
  withInside(async (cluster) => {
    const [alone, log] = [{ clusterSize: 1, founders: ['n1@127.0.0.1'] }, [] as string[]];
    const recordStorage = { ...createMemoryStorage() };
    const old = await cluster.start(1, alone);
    await Promise.all([old.ready(), (await cluster.start(2, { ...alone, recordStorage })).ready()]);
    recordStorage.save = () => Promise.reject(new Error('ENOSPC'));
    await old.on('log', (_level, text) => log.push(text)).stop();
    assert.match(log.join(), /n1@\S+ stops without a hand-over, as n2@\S+ cannot write/);
  }));

test('names that no node can have are refused at once', async () => {
  const refusal = badarg({ argument: /^(leaving and joining|members)$/ });
  for (const name of ['n4', '', 'n4@127.0.0.1:4369', `${'n'.repeat(300)}@host`, 4] as string[]) {
    await assert.rejects(Cluster.replaceMember('n1@127.0.0.1', name), refusal);
    await assert.rejects(Cluster.forceReset({ cluster: 'id', members: [name] }), refusal);
  }
  const members = Array.from({ length: 31 }, (_, i) => `n${i}@host`);
  await assert.rejects(Cluster.forceReset({ cluster: 'id', members }), badarg({ count: 31, limit: 30 }));
  await assert.rejects(Cluster.forceReset(undefined as never), badarg({ argument: 'cluster' }));
});

test('nodes that each name the others as founders are told that', () =>
  withInside(async (cluster) => {
    const others = (own: number): string[] => [1, 2, 3].filter((n) => n !== own).map((n) => cluster.name(n));
    const [first] = await Promise.all([1, 2, 3].map((n) => cluster.start(n, { founders: others(n) })));
    await until(() => /is a founder here, and not in its own list/.test(String(first?.status?.waits)));
  }));

test('founders that are all on the host of the node may be a guess, unless that is loopback', () =>
  withInside(async (cluster) => {
    const waitsOf = async (n: number, name: string): Promise<string> => {
      const node = await cluster.start(n, { name, listen: { host: '127.0.0.1' } });
      await until(() => node.status !== null);
      return String(node.status?.waits);
    };
    assert.match(await waitsOf(1, 'a1@10.0.0.1'), /start a2@10.0.0.1 and .*give all of them those as founders/);
    assert.doesNotMatch(await waitsOf(2, 'b1@127.0.0.1'), /as founders/);
  }));

test('a node on loopback whose founders are elsewhere is told to change its name, not them', () => {
  const world = new World({ seed: 1, founders: () => ['n1@10.0.0.1', 'n2@10.0.0.2'] });
  const waitsOf = (name: string): string => {
    world.start(name);
    return String(explainCluster({ ...(world.nodes.get(name)?.state ?? assert.fail()), join: [] }));
  };
  assert.match(waitsOf('n1@127.0.0.1'), /cannot dial a name on loopback: .* give it that name$/);
  assert.match(waitsOf('n1@0.0.0.0'), /cannot dial 0.0.0.0: that is for listen/);
  assert.match(waitsOf('n1@10.0.0.7'), /give all of them those as founders$/);
});

test('founders that are not found may run on another port, or with another EPMD', () => {
  const [own, ...others] = ['n1@127.0.0.1', 'n2@127.0.0.2', 'n3@127.0.0.1'] as const;
  const world = new World({ seed: 1, founders: () => [own, ...others] });
  world.start(own);
  const waitsAfter = (reason: string): string => {
    world.input(own, { kind: 'unreachable', reasons: new Map(others.map((name) => [name, reason])) });
    return String(explainCluster(world.nodes.get(own)?.state ?? assert.fail()));
  };
  assert.match(waitsAfter('refused'), /\(n2@127.0.0.2: the port refuses; .* the same port\)$/);
  assert.match(waitsAfter('not_registered'), /start n2.* \(if that is done, .* the same port for EPMD\)$/);
});

test('a founding needs a majority of the founders, also of more than there are seats, and their votes', () => {
  const founders = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const world = new World({ seed: 1, founders: () => founders, mayFound: (name) => name !== 'n3' });
  const waitsWith = (...names: string[]): string => {
    for (const name of names) world.start(name);
    world.run(3000);
    return String(explainCluster(world.nodes.get('n1')?.state ?? assert.fail()));
  };
  assert.match(waitsWith('n1', 'n2'), /2 of 5 .*, 3 are needed; start n3, n4 and n5/);
  assert.match(waitsWith('n3'), /3 of 5 .* if that lasts, .*bootstrap: 'join' gives no vote$/);
  assert.equal(waitsWith('n4'), 'null');
});

test('a node that is alone is not advised to join, and says what helps when it tries', () =>
  withInside(async (cluster) => {
    const alone = { name: 'alone@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: null } as const;
    await assert.rejects(startQuorate(alone), badarg({ argument: 'bootstrap', expected: /^'new' when/ }));
    const node = await cluster.start(1, { clusterSize: 1, founders: ['n1@127.0.0.1'], bootstrap: 'join' });
    await until(() => node.status !== null);
    assert.match(String(node.status?.waits), /and knows none; .*bootstrap: 'join'.*with bootstrap: 'new'/);
  }));

test('who grows a cluster of one is told that the new nodes may be clusters of their own', () =>
  withInside(async (cluster) => {
    const [first] = await Promise.all([1, 2].map((n) => cluster.start(n, { clusterSize: 1 })));
    await first?.ready();
    const told = await first?.node.run(() => Cluster.resizeCluster(3, { timeoutMs: 500 }).catch(String));
    assert.match(String(told), /a cluster of its own: stop it, reset it/);
  }));

for (const [members, seats, asked, isStopNeeded] of [
  [3, 3, 2, true],
  [3, 4, 3, false],
  [2, 2, 1, false],
] as const)
  test(`${members} on ${seats} seats that shall be ${asked} are ${isStopNeeded ? '' : 'not '}told to stop one`, () => {
    const names = ['n1', 'n2', 'n3'].slice(0, members);
    const world = new World({ seed: 1, clusterSize: members, founders: () => names });
    const resize = (clusterSize: number): void =>
      world.input('n1', { kind: 'request', id: clusterSize, request: { kind: 'resize', clusterSize }, until: 1e6 });
    for (const name of names) world.start(name);
    world.run(3000);
    resize(seats);
    world.run(3000);
    resize(asked);
    const waits = (): string => String(explainCluster(world.nodes.get('n1')?.state ?? assert.fail()));
    world.runUntil(() => /to stop|giving up a seat/.test(waits()));
    assert.match(waits(), isStopNeeded ? /stop the one that shall go/ : /stop none meanwhile/);
  });

for (const [what, ask, stay] of [
  ['replacement', () => Cluster.replaceMember('n1@127.0.0.1', 'n2@127.0.0.1', { timeoutMs: 3000 }), 'need n1@'],
  ['growth', () => Cluster.resizeCluster(2, { timeoutMs: 3000 }), ''],
] as const)
  test(`a ${what} names the bucket that the newcomer does not run, and ends when it does`, () =>
    withInside(async (cluster) => {
      const first = await cluster.start(1, { clusterSize: 1, buckets: ['jobs'] });
      await first.ready();
      const second = await cluster.start(2, { clusterSize: 1, join: ['n1@127.0.0.1'] });
      await second.ready();
      const why = new RegExp(`bucket jobs is run by too few .* start the bucket on n2@.*${stay}`);
      await until(async () => why.test(String(await first.node.run(ask).catch(String))));
      assert.ok(first.status?.waits.some((text) => text.startsWith('bucket jobs') && why.test(text)));
      await second.node.run(async () => {
        await Bucket.startLink({ bucket: 'jobs' });
        await until(() => !why.test(String(first.status?.waits)));
        await until(
          () =>
            first.status?.buckets.every(({ members }) => members.some(({ name }) => name === cluster.name(2))) === true,
        );
      });
    }));

test('a client that expects a larger cluster is advised one size', () =>
  withInside(async (cluster) => {
    const founders = ['n1@127.0.0.1'];
    await (await cluster.start(1, { clusterSize: 1, founders })).ready();
    const client = await cluster.start(2, { clusterSize: 3 });
    await until(() => String(client.status?.waits).includes('is a client'));
    assert.deepEqual([...new Set(JSON.stringify(client.status).match(/resize \d/g))], ['resize 3']);
    assert.match(JSON.stringify(client.status), /start it with 1 from now on, and with n1@\S+ in join/);
    assert.match(String(client.status?.waits), /room for a client, quorate replace <member> n2@\S+ for this one/);
  }));

for (const cutMs of [0, 30_000])
  test(`a node that is cut off for ${cutMs} ms neither grants nor refuses a request by what it knew last`, () =>
    simulate({ nodes: 5, clusterSize: 3 }, async (cluster) => {
      const [stale, soon] = [cluster.node('n5'), { timeoutMs: 5000 }];
      cluster.cut(stale);
      await cluster.advance(cutMs);
      await cluster.node('n1').run(() => Cluster.resizeCluster(4));
      const requests = [
        () => Cluster.resizeCluster(3, soon),
        () => Cluster.replaceMember('n4@127.0.0.1', 'n5@127.0.0.1', soon),
      ];
      for (const request of requests)
        await assert.rejects(stale.run(request), { code: 'timeout', message: /no quorum/ });
    }));

test('a member that lost its seat while it was cut off can ask for it back before it knows', () =>
  simulate({ nodes: 4, clusterSize: 3 }, async (cluster) => {
    const stale = cluster.node('n3');
    cluster.cut(stale);
    await cluster.advance(60_000);
    const replaced = stale.run(() => Cluster.replaceMember('n4@127.0.0.1', 'n3@127.0.0.1'));
    await cluster.advance(1000);
    cluster.heal();
    await replaced;
  }));

test('members whose answer to a request is lost are asked again', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const world = new MemberWorld({ seed });
    for (const name of ['n1', 'n2', 'n3']) world.startNode(name);
    world.run(3000);
    world.lossRate = 1;
    world.ask('n1', { kind: 'resize', clusterSize: 3 });
    world.run(1000);
    assert.deepEqual(world.answers, [], `seed ${seed}`);
    world.lossRate = 0;
    world.run(1000);
    assert.deepEqual(world.answers, ['ok'], `seed ${seed}`);
  }
});

test('a Hello that was on its way is no answer to a request', () => {
  const world = new MemberWorld({ seed: 1, isOrdered: true });
  for (const name of ['n1', 'n2', 'n3']) world.startNode(name);
  world.run(3000);
  world.ask('n1', { kind: 'resize', clusterSize: 3 });
  world.run(200);
  const hello = { ...(world.nodes.get('n1')?.state?.peers.get('n2')?.hello ?? assert.fail()) };
  world.ask('n1', { kind: 'resize', clusterSize: 3 });
  world.input('n1', { kind: 'message', from: 'n2', message: { kind: 'hello', hello, ask: false } });
  assert.deepEqual(world.answers, ['ok']);
  world.run(200);
  assert.deepEqual(world.answers, ['ok', 'ok']);
});

for (const [what, numbers] of [
  ['a former process of this node', { answers: 3 }],
  ['one that counted from higher up', { answers: Number.MAX_SAFE_INTEGER }],
] as const)
  test(`nor is one that came before it, with the numbers of ${what}`, () => {
    const world = new MemberWorld({ seed: 1 });
    for (const name of ['n1', 'n2', 'n3']) world.startNode(name);
    world.run(3000);
    const plain = world.nodes.get('n1')?.state?.peers.get('n2')?.hello ?? assert.fail();
    const say = (hello: typeof plain): void =>
      world.input('n1', { kind: 'message', from: 'n2', message: { kind: 'hello', hello, ask: false } });
    say({ ...plain, ...numbers });
    world.ask('n1', { kind: 'resize', clusterSize: 3 });
    assert.deepEqual(world.answers, []);
    world.run(200);
    assert.deepEqual(world.answers, ['ok']);
  });

test('programs that stand still are named, and the request is granted when they go on', async (t) => {
  const cluster = await ClusterProgram.create({});
  t.after(() => cluster.end());
  const [first, ...others] = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
  for (const node of [first, ...others]) await node.ask('wholeReady', 120_000);
  await until(async () => (await first.status()).connected === 3, 'all to be connected', 60_000);
  for (const other of others) await other.freeze();
  const resized = first.ask('resize', 3);
  const named = /resizing to 3 waits: .*nothing came from n[23]\S+ and n[23]/;
  await until(async () => named.test((await first.status()).waits.join()), String(named));
  for (const other of others) other.signal('SIGCONT');
  await resized;
});

test('a node that finishes the founding of its former run says that the size is not the one it was given', () => {
  const before = new World({ seed: 1, tickMs: 1 });
  for (const name of ['n1', 'n2']) before.start(name);
  const first = before.nodes.get('n1') ?? assert.fail();
  while (first.state?.rounds.get('$c')?.value == null && before.now < 10_000) before.run(1);
  assert.equal(before.config('n1'), null);
  const alone = new World({ seed: 1, clusterSize: 1, founders: () => ['n1'] });
  alone.nodes.set('n1', first);
  alone.start('n1');
  alone.run(5000);
  const told = new StatusLog().sizeLine(sightOf(first.state ?? assert.fail()));
  assert.ok(told?.code === 'cluster_size_differs');
  assert.deepEqual([told.configuredSize, told.clusterSize], [1, 3]);
});

test('a stranger who dials as a node to join does not make a founder stop waiting for that one', () => {
  const world = new World({ seed: 1 });
  world.start('n1');
  const state = world.nodes.get('n1')?.state ?? assert.fail();
  const mayHear = (reason: string): boolean =>
    mayHearOfCluster({ ...state, join: ['n2'], unreachable: new Map([['n2', reason]]) });
  assert.deepEqual([mayHear('refused'), mayHear('dials_with_bad_cookie')], [false, true]);
});

test('a reset by force does not delete the bucket of the locks either, with what once remembers', () => {
  const world = new MemberWorld({ seed: 1 });
  for (const name of ['n1', 'n2', 'n3', 'n4']) world.startNode(name);
  world.run(3000);
  const { settings } = world.nodes.get('n4')?.state ?? assert.fail();
  Object.assign(settings, { locks: { bucket: BUCKET, takeoverMs: 1000 } });
  const cluster = world.config('n4')?.cluster ?? '';
  for (const members of [['n4'], ['n4', 'n1']]) world.ask('n4', { kind: 'force', cluster, members });
  assert.deepEqual(world.answers, ['badarg', 'ok']);
});

test('a newcomer is not said to have had a seat when it is the member that cannot write', () =>
  withInside(async (cluster) => {
    const alone = { clusterSize: 1, founders: ['n1@127.0.0.1'] };
    const recordStorage = { ...createMemoryStorage() };
    const old = await cluster.start(1, { ...alone, recordStorage });
    await Promise.all([old.ready(), (await cluster.start(2, alone)).ready()]);
    const { save } = recordStorage;
    recordStorage.save = () => Promise.reject(new Error('ENOSPC'));
    const told = await old.node.run(() =>
      Cluster.replaceMember(cluster.name(1), cluster.name(2), { timeoutMs: 1000 }).catch(String),
    );
    recordStorage.save = save;
    assert.match(String(told), /waits for the members to agree/);
  }));
