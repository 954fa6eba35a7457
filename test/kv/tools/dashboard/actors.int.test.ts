/** The dashboard's data about durable actors, in Paxos and in Postgres mode. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, type Quorate } from '../../../../kv/index.ts';
import type {
  ActorsResponse,
  ObservedActor,
  ProcessesResponse,
  TreesResponse,
} from '../../../../kv/tools/dashboard/api-types.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { startInstances } from '../../node/instances/store.ts';
import { eventually, LONG_LEASE, withCluster } from '../../kit/in-process-cluster.ts';

class Note extends Actor {
  state = { text: '' };

  write(text: string): void {
    this.state.text = text;
  }

  expire(delayMs: number): void {
    this.after('expiry', delayMs, 'write', '');
  }
}

const notes = actors('note', Note);
const drafts = actors('draft', Note, { idleMs: 1 });

async function openDashboard(quorate: Quorate): Promise<<T>(path: string) => Promise<T>> {
  const { url } = await quorate.observe();
  return async <T>(path: string) => (await (await fetch(`${url}data/${path}`)).json()) as T;
}

async function checkListing(quorate: Quorate): Promise<void> {
  const ask = await openDashboard(quorate);
  const long = 'x'.repeat(5000);
  const { node } = await quorate.node.run(async () => {
    await drafts.get('long').write(long);
    await notes.get('anna').write('hello');
    await notes.get('anna').expire(3_600_000);
    return notes.pid('anna');
  });
  await eventually(async () => (await ask<ActorsResponse>('actors')).shown[0]?.node === null);
  const { shown, partialTypes } = await ask<ActorsResponse>('actors');
  assert.deepEqual(
    shown.map((one) => [one.type, one.key, one.node, one.state, one.timers.shown.map(({ name }) => name)]),
    [
      ['draft', 'long', null, null, []],
      ['note', 'anna', node, '{ text: "hello" }', ['expiry']],
    ],
  );
  assert.deepEqual(partialTypes, []);
  const detail = await ask<ObservedActor>('actor?type=draft&key=long');
  assert.ok(detail.state?.startsWith('{ text: "xxx') === true && detail.stateBytes > long.length);
  assert.equal(await ask('actor?type=note&key=nobody'), null);
}

test('the dashboard lists active and inactive actors, and sends a large state only on request', () =>
  withCluster(async (cluster) => checkListing((await cluster.startSettledWith(LONG_LEASE, 1, 2, 3))[0] as Quorate)));

test('the dashboard lists actors in Postgres mode', { skip: skipWithoutPostgres() }, async (t) => {
  const [first, second] = await startInstances(t, 2, { postgres: (await PostgresServer.start(t)).url });
  await checkListing(first?.quorate as Quorate);
  await Promise.all([first?.quorate.stop(), second?.quorate.stop()]);
});

test('the dashboard samples a large set of actors, finds the others by key, and shows activations below their host', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { ...LONG_LEASE, clusterSize: 1 });
    const ask = await openDashboard(quorate);
    const keys = Array.from({ length: 1050 }, (_, i) => `key-${i}.`);
    await quorate.ready();
    await quorate.node.run(() => Promise.all(keys.map((key) => notes.get(key).write(key))));
    const { total, shown, partialTypes } = await ask<ActorsResponse>('actors');
    assert.deepEqual([total, shown.length, partialTypes], [1000, 200, ['note']]);
    // Each search matches a tenth of the sample, which fits into one answer.
    const sampled = new Set<string>();
    for (let digit = 0; digit < 10; digit++)
      for (const { key } of (await ask<ActorsResponse>(`actors?find=${digit}.`)).shown) sampled.add(key);
    const other = keys.find((key) => !sampled.has(key));
    assert.deepEqual(
      (await ask<ActorsResponse>(`actors?find=${other}`)).shown.map(({ state }) => state),
      [`{ text: "${other}" }`],
    );

    const { nodes } = await ask<TreesResponse>('trees');
    const host = nodes[0]?.trees?.find(({ runs }) => runs === 'actors("note")');
    assert.equal((host?.children.length ?? 0) + (host?.more ?? 0), keys.length);
    assert.match(host?.children[0]?.name ?? '', /^note\("key-\d+\."\)$/);
    const all = await ask<ProcessesResponse>('processes?by=memory');
    assert.ok(
      all.shown.some(({ name, runs, groupSize }) => name === null && runs === 'Note' && groupSize === keys.length),
    );
    const [found] = (await ask<ProcessesResponse>('processes?find=key-7.')).shown;
    assert.deepEqual([found?.name, found?.runs], ['note("key-7.")', 'Note']);
  }));
