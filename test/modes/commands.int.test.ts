/** The `quorate` command finds the store by the variables of the application, also while that is down. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { InspectedActor } from '../../kv/tools/admin/actors.ts';
import { EXIT_CODES } from '../../kv/tools/cli/exit-codes.ts';
import type { ClusterResponse } from '../../kv/tools/dashboard/api-types.ts';
import type { Finding } from '../../kv/tools/doctor/finding.ts';
import { freePort } from '../kit/ports.ts';
import { PostgresServer, urlAt } from '../kit/postgres.ts';
import type { Program } from '../kit/programs.ts';
import { RedisServerProgram } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';
import { isSoak, unlessSoak } from '../kit/soak.ts';
import { ask, SKIPS, stop, Store } from './kit.ts';

const { refused, failed, usage, unreachable } = EXIT_CODES;

async function show(store: Store, key: string): Promise<InspectedActor> {
  return (await store.json<InspectedActor>('actors', 'show', 'account', key))[0] as InspectedActor;
}

/** Replaces a state as an operator does. Resolves to the arguments, which are then outdated. */
async function edit(store: Store, key: string, fields: object): Promise<string[]> {
  const { state } = await show(store, key);
  const args = [
    'actors',
    'replace',
    'account',
    key,
    JSON.stringify({ ...(state?.value as object), ...fields }),
    '--etag',
    String(state?.etag),
  ];
  await store.run(args);
  return args;
}

async function assertInvalidStatesAreRefused(store: Store): Promise<void> {
  const wrongKind = ['actors', 'replace', 'account', 'account1', '100', '--etag', 'any'];
  assert.match(await store.run(wrongKind, usage.code), /must be an object/);
  assert.match(await store.run(wrongKind.with(4, '{"city":"K\uFFFDln"}'), usage.code), /not UTF-8/);
  const piped = store.startCommand(wrongKind.with(4, '-'));
  piped.child.stdin?.end(Buffer.from('{"city":"Köln"}', 'latin1'));
  assert.equal(await piped.ended(), usage.code);
  assert.match(piped.output(), /not UTF-8/);
}

for (const mode of ['local', 'Paxos', 'Postgres', 'Redis'] as const)
  test(
    `the commands read and repair a running application in ${mode} mode`,
    { skip: unlessSoak || SKIPS[mode] },
    async (t) => {
      const store = await Store.open(t, mode, mode !== 'Postgres');
      const instances = await Promise.all((mode === 'Paxos' ? [0, 1, 2] : [0]).map((place) => store.start(place)));
      assert.match(await store.run(['status']), /^healthy$/m);
      assert.doesNotMatch(
        await store.run(['doctor'], mode === 'Postgres' ? failed.code : 0),
        /^error {3}(?!persistence)/m,
      );
      await store.run(['keys', 'set', 'user:1', '{"seen":{"$date":"2027-01-05T00:00:00.000Z"}}', '--ttl', '600000']);
      assert.deepEqual(await store.json('keys', 'list', 'user:'), [
        { key: 'user:1', value: { seen: { $date: '2027-01-05T00:00:00.000Z' } } },
      ]);

      assert.equal(await store.run(['actors', 'call', 'account', 'anna', 'deposit', '5']), '1005\n');
      await store.run(await edit(store, 'anna', { isBroken: true }), refused.code);
      assert.match(
        await store.run(['actors', 'call', 'account', 'anna', 'audit'], refused.code),
        /The account is broken/,
      );
      await store.run(['actors', 'destroy', 'account', 'anna', '--force']);
      assert.deepEqual(await store.json('actors', 'call', 'account', 'anna', 'audit'), [
        { balance: 1000, booked: 1000 },
      ]);
      assert.equal(
        instances
          .map((one) => one.output())
          .join('')
          .match(/actor_repaired/g)?.length,
        2,
      );
      await store.run(['actors', 'pause', 'account']);
      assert.match(await store.run(['status']), /account is paused/);
      assert.match(await store.run(['doctor'], mode === 'Postgres' ? failed.code : 0), /account is paused/);
      await store.run(['actors', 'call', 'account', 'anna', 'deposit', '5']);
      await store.run(['actors', 'erase', 'account', 'anna'], usage.code);
      await store.run(['actors', 'erase', 'account', 'anna', '--force']);
      await store.run(['actors', 'show', 'account', 'anna'], refused.code);
      await store.run(['actors', 'resume', 'account']);
      await ask(instances[0] as Program, 'park');
      await until(async () => /^warning: .*Parked messages block 1 /m.test(await store.run(['status'])));
      if (mode === 'Redis') assert.match(await store.run(['doctor']), /^warning store: .*Parked messages block 1 /m);
    },
  );

for (const mode of ['local', 'Postgres'] as const)
  test(
    `the commands read and repair a stopped application in ${mode} mode`,
    { skip: (mode !== 'Postgres' && unlessSoak) || SKIPS[mode] },
    async (t) => {
      const store = await Store.open(t, mode);
      await store.run(['keys'], unreachable.code);
      const first = await store.start(0);
      await ask(first, 'park');
      await ask(first, 'trade');
      await store.run(['actors', 'call', 'account', 'account0', 'remindIn', '3600000']);
      await stop(first);

      const [status] = await store.json('actors');
      assert.deepEqual([status?.['type'], status?.['hosts']], ['account', []]);
      assert.match(await store.run(['actors']), /^account: no host\n.*\d+ messages? waiting\n.*1 message parked/);
      assert.match(await store.run(['actors', 'call', 'account', 'a', 'audit'], refused.code), /No running instance/);
      assert.deepEqual(
        (await show(store, 'account0')).timers.map(({ name }) => name),
        ['reminder'],
      );
      const [row] = await store.json('actors', 'rows', 'account', 'account0', '--limit', '1');
      assert.deepEqual([row?.['collection'], row?.['key']], ['history', 1]);
      const { inbox } = await show(store, 'parked');
      assert.deepEqual(
        inbox.map(({ status, args }) => [status, args]),
        [
          ['parked', ['ten']],
          ['waiting', [7]],
        ],
      );
      const [parked] = await store.json('parked');
      assert.match(String(parked?.['error']), /not a number/);
      await store.run(['parked', 'discard', 'account', 'parked', String(parked?.['id'])]);
      await edit(store, 'account1', { reminders: 7 });
      if (isSoak) await assertInvalidStatesAreRefused(store);
      await store.run(['actors', 'destroy', 'account', 'account2', '--force']);
      await store.run(['lock', 'deploy', '--', 'true']);

      const second: Program = await store.start(0);
      await until(
        () => second.output().match(/actor_repaired/g)?.length === 3,
        () => second.output(),
      );
      const stateOf = async (key: string): Promise<Record<string, unknown>> =>
        (await show(store, key)).state?.value as never;
      await until(async () => (await stateOf('parked'))?.['balance'] === 1007);
      const { reminders, openedAt } = await stateOf('account1');
      assert.deepEqual([reminders, openedAt], [7, { $date: new Date(0).toISOString() }]);
    },
  );

test('an actor is repaired after its only host has crashed', { skip: unlessSoak || SKIPS.Postgres }, async (t) => {
  const store = await Store.open(t, 'Postgres', false);
  const instance = await store.start(0);
  await store.run(['actors', 'call', 'account', 'anna', 'deposit', '5']);
  await stop(instance, 'SIGKILL');
  await store.run(['actors', 'destroy', 'account', 'anna', '--force']);
  const url = store.variables['QUORATE_POSTGRES'] as string;
  const local = { QUORATE_LOCAL: 'true', QUORATE_DATA_DIR: 'unused' };
  assert.equal(await store.run(['actors', 'export', 'account', '--postgres', url], 0, local), '');
  assert.doesNotMatch(await store.run(['doctor', 'extra', 'postgres://app:s3cret@db/app'], usage.code), /s3cret/);
});

test('quorate lock has the longer lease of Postgres mode', { skip: unlessSoak || SKIPS.Postgres }, async (t) => {
  const store = await Store.open(t, 'Postgres');
  await stop(await store.start(0));
  const holder = store.startCommand(['lock', 'job', '--', 'sh', '-c', 'echo has it; sleep 1000']);
  await until(() => holder.output().includes('has it'));
  const release = store.startCommand(['locks', '--release', 'job', '--force']);
  await until(() => release.output().includes('Holding job'));
  assert.match(release.output(), /Holding job for 15 s/);
  await stop(release, 'SIGKILL');
  await holder.ended();
});

test('commands about voters explain themselves, and an empty variable selects no other store', async (t) => {
  const store = await Store.open(t, 'local');
  const external = { QUORATE_LOCAL: undefined, QUORATE_DATA_DIR: undefined };
  assert.match(await store.run(['resize', '3'], usage.code, { ...external, QUORATE_POSTGRES: urlAt(1) }), /no voters/);
  assert.match(await store.run(['keys'], usage.code, { ...external, QUORATE_POSTGRES: '' }), /empty/);
});

test(
  'doctor names what is wrong with a deployment, and changes nothing',
  { skip: SKIPS.Postgres || SKIPS.Redis },
  async (t) => {
    const [store, server] = [await Store.open(t, 'local'), await PostgresServer.start(t)];
    const problemsWith = async (variables: Record<string, string | undefined>): Promise<string[]> => {
      const output = await store.run(['doctor', '--json'], failed.code, {
        QUORATE_LOCAL: undefined,
        QUORATE_DATA_DIR: undefined,
        ...variables,
      });
      return (JSON.parse(output) as Finding[]).flatMap(({ level, check }) =>
        level === 'ok' ? [] : `${level} ${check}`,
      );
    };
    const pooled = urlAt(await server.startPooler());
    assert.deepEqual(await problemsWith({ QUORATE_POSTGRES: pooled }), [
      'warning pooler',
      'error persistence',
      'warning store',
    ]);
    assert.deepEqual(await server.query("SELECT FROM pg_class WHERE relname LIKE 'quorate%'"), []);
    await server.query('CREATE ROLE guest LOGIN');
    assert.ok(
      (await problemsWith({ QUORATE_POSTGRES: server.url.replace('test@', 'guest@') })).includes('error rights'),
    );
    const asGuest = {
      QUORATE_LOCAL: undefined,
      QUORATE_DATA_DIR: undefined,
      QUORATE_POSTGRES: server.url.replace('test@', 'guest@'),
    };
    await server.query(/^ +BEGIN;$[^]*^ +COMMIT;$/m.exec(await store.run(['doctor'], failed.code, asGuest))?.[0] ?? '');
    assert.ok(!(await problemsWith(asGuest)).includes('error rights'), 'the printed SQL has granted the rights');
    assert.deepEqual(await problemsWith({ QUORATE_POSTGRES: urlAt(await freePort()) }), ['error reachability']);
    assert.deepEqual(await problemsWith({ NODE_ENV: 'production' }), ['error mode']);

    const lossy = await RedisServerProgram.start(t, ['--appendfsync', 'everysec']);
    const urls = [
      lossy.url,
      ...(await Promise.all([freePort(), freePort()])).map((port) => `redis://127.0.0.1:${port}`),
    ];
    assert.deepEqual(await problemsWith({ QUORATE_REDIS: urls.join() }), [
      'error persistence',
      'error reachability',
      'error reachability',
    ]);
  },
);

test(
  'observe outlives the last instance, and reports an outage of the database',
  { skip: unlessSoak || SKIPS.Postgres },
  async (t) => {
    const server = await PostgresServer.start(t);
    const store = await Store.open(t, 'local');
    Object.assign(store.variables, {
      QUORATE_LOCAL: undefined,
      QUORATE_DATA_DIR: undefined,
      QUORATE_POSTGRES: server.url,
    });
    const instance = await store.start(0);
    const observer = store.startCommand(['observe']);
    await observer.printed(/^http:\S+\n/m);
    const url = /^http:\S+/m.exec(observer.output())?.[0];
    const cluster = async () => (await (await fetch(`${url}data/cluster`)).json()) as ClusterResponse;
    await until(async () => (await cluster()).nodes.some(({ failure }) => failure === null));
    await stop(instance, 'SIGKILL');
    await until(
      async () => (await cluster()).nodes.every(({ failure }) => failure === 'disconnected'),
      'no instance',
      60_000,
    );
    const { status } = await cluster();
    assert.deepEqual([status?.mode, status?.hasQuorum], ['postgres', true]);
    await server.stop();
    // The operations of the first request fail while the second one waits.
    for (let i = 0; i < 2; i++) assert.equal((await fetch(`${url}data/actor-types?n=${i}`)).ok, false);
    assert.equal((await cluster()).status?.hasQuorum, false);
  },
);
