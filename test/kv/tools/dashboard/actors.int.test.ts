/** The dashboard's data about durable actors, in Paxos and in Postgres mode. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, type Quorate } from '../../../../kv/index.ts';
import type {
  ListedActor,
  ObservedActor,
  Paged,
  ProcessesResponse,
  TreesResponse,
} from '../../../../kv/tools/dashboard/api-types.ts';
import { keyId } from '../../../../kv/tools/dashboard/key-ids.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { startInstances } from '../../node/instances/store.ts';
import { eventually, LONG_LEASE, withCluster } from '../../kit/in-process-cluster.ts';

type ActorsResponse = Paged<ListedActor>;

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
  const long = 'x'.repeat(50_000);
  await quorate.node.run(async () => {
    await drafts.get('long').write(long);
    await notes.get('anna').write('hello');
    await notes.get('anna').expire(3_600_000);
  });
  const first = async (type: string) => (await ask<ActorsResponse>(`actors?type=${type}`)).shown[0];
  await eventually(async () => typeof (await first('draft'))?.node === 'string');
  assert.match((await first('draft'))?.state ?? '', /^\{ text: 'x+…$/);
  // The actor moves while its hosts are still joining.
  let listed: ListedActor | undefined;
  await eventually(async () => {
    const { node } = await quorate.node.run(() => notes.pid('anna'));
    return (listed = await first('note'))?.node === node;
  });
  const anna = { type: 'note', id: keyId('anna'), key: 'anna', state: "{ text: 'hello' }", timers: 1, messages: 0 };
  assert.deepEqual(listed, { ...anna, node: listed?.node });
  const detail = await ask<ObservedActor>(`actor?type=draft&id=${keyId('long')}`);
  assert.ok(detail.state?.fullText.includes(long));
  assert.equal((await ask<ObservedActor>(`actor?type=note&id=${keyId('nobody')}`)).exists, false);
}

test('the dashboard lists active and sleeping actors with their hosts, and sends a large state only on request', () =>
  withCluster(async (cluster) => checkListing((await cluster.startSettledWith(LONG_LEASE, 1, 2, 3))[0] as Quorate)));

test('the dashboard lists actors in Postgres mode', { skip: skipWithoutPostgres() }, async (t) => {
  const [first, second] = await startInstances(t, 2, { postgres: (await PostgresServer.start(t)).url });
  await checkListing(first?.quorate as Quorate);
  await Promise.all([first?.quorate.stop(), second?.quorate.stop()]);
});

test('the dashboard pages through a large set of actors, finds one by key, and shows activations below their host', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { leaseMs: 30_000, clusterSize: 1 });
    const ask = await openDashboard(quorate);
    const keys = Array.from({ length: 1050 }, (_, i) => `key-${i}.`);
    await quorate.ready();
    // The node has one thread, and all activations at once could keep it from renewing its lease.
    for (let i = 0; i < keys.length; i += 50)
      await quorate.node.run(() => Promise.all(keys.slice(i, i + 50).map((key) => notes.get(key).write(key))));
    const listed: string[] = [];
    for (let cursor: string | null = ''; cursor !== null;) {
      const page: ActorsResponse = await ask(`actors?type=note&cursor=${cursor}`);
      listed.push(...page.shown.map(({ key }) => key));
      cursor = page.next;
    }
    assert.deepEqual(listed, keys.toSorted());
    const { shown } = await ask<ActorsResponse>('actors?type=note&find=Y-999');
    assert.deepEqual(
      shown.map(({ state }) => state),
      ["{ text: 'key-999.' }"],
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
