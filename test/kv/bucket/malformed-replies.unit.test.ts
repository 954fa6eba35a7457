/** Tests that a process that receives a malformed key logs the fault and recovers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { catchUp } from '../../../kv/bucket/acceptor/catch-up.ts';
import { learnedTerm } from '../../../kv/bucket/learner/feed-messages.ts';
import { writeKeysPage } from '../../../kv/bucket/listing-pages.ts';
import { PaxosKV } from '../../../kv/index.ts';
import { firstConfig } from '../../../kv/membership/config.ts';
import type { Member } from '../../../kv/paxos/messages.ts';
import { ALL_KEYS } from '../../../kv/order.ts';
import { Table } from '../../../kv/storage/table.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { GenServer, type From } from '../../../supervisors/index.ts';
import { CHOSEN } from '../kit/chosen-entry.ts';
import { eventually, withCluster } from '../kit/in-process-cluster.ts';
import { kvOf } from '../kit/bind-to-node.ts';

const ALONE = { clusterSize: 1 };
const KEY = canonicalKey('key', true);
const MALFORMED_KEY = `${KEY}!`;

test('a member catches up from another member if a key listing is malformed', (t) =>
  withCluster(async (cluster) => {
    const { node } = await cluster.start(1, ALONE);
    const listed = { 'x@127.0.0.1': MALFORMED_KEY, 'y@127.0.0.1': KEY };
    for (const [name, key] of Object.entries(listed)) {
      const other = await cluster.stranger(name);
      t.after(() => other.stop());
      const part = writeKeysPage({ next: ALL_KEYS.to, entries: [[key, CHOSEN]] });
      other.spawn(async (self) => GenServer.reply(((await self.receive()) as From[])[1] as From, part), {
        name: 'PaxosKV.Acceptor',
      });
    }
    const members = [cluster.name(1), ...Object.keys(listed)].map((name) => ({ name, id: name }));
    const config = firstConfig('one is faulty', 3, members, 'disk');
    const fetched: string[] = [];
    const table = new Table({ id: 0, bucket: 'PaxosKV', createdEpoch: 1 }, members[0] as Member);
    table.adopt(config, 1);
    const missing = { acceptor: table.acceptor, isCanceled: () => false, fetch: (key: string) => fetched.push(key) };
    const catching = node.spawn(catchUp('PaxosKV', missing));
    await eventually(() => !node.isAlive(catching));
    assert.deepEqual(fetched, [KEY]);
    await eventually(() => cluster.log.some((line) => line.includes('cannot catch up from x@')));
  }));

test('a watch that receives a malformed entry reports a gap and continues', () =>
  withCluster(async (cluster) => {
    const { node } = await cluster.start(1, ALONE);
    await node.run(() => PaxosKV.waitForBucket('PaxosKV'));
    await kvOf({ node }).set('key', 1);
    const seen: unknown[] = [];
    node.spawn(async () => {
      for await (const event of PaxosKV.watch('key')) seen.push(event.kind === 'value' ? event.value : event.kind);
    });
    await eventually(() => seen.length === 1);
    for (const { pid } of node.scheduler.processes())
      node.send(pid, learnedTerm(1, [{ kind: 'cell', key: MALFORMED_KEY, cell: CHOSEN.cell }]));
    await eventually(() => seen.length === 2);
    await kvOf({ node }).set('key', 2);
    await eventually(() => seen.length === 3);
    assert.deepEqual(seen, [1, 'gap', 2]);
    await eventually(() =>
      cluster.log.some((line) => line.includes(`store on ${cluster.name(1)} sent it a malformed`)),
    );
  }));
