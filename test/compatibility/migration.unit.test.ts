/** Migrates the registers that the releases have written, in a simulated cluster. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { OLD_HEADS, OLD_HINTS, OLD_MAIL, OLD_PAGES } from '../../kv/actors/migration/old-format.ts';
import { OldStore, typesIn } from '../../kv/actors/migration/old-store.ts';
import { prefixOf } from '../../kv/backends/registers.ts';
import { currentScheduler } from '../../kv/calls/scheduler.ts';
import { LOCK_BUCKET } from '../../kv/coordination/lock-server/messages.ts';
import { registersAt } from '../../kv/coordination/registers.ts';
import * as quorate from '../../kv/index.ts';
import { decodeKey, decodeValue } from '../../kv/key.ts';
import { sortKeyOf } from '../../kv/order.ts';
import type { Backup, BackupEntry } from '../../kv/tools/backup/file.ts';
import { restoreBackup } from '../../kv/tools/backup/restore.ts';
import { VoterStore } from '../../kv/tools/backup/voter-store.ts';
import { simulate, type TestCluster, type TestNode } from '../../kv/tools/testing/index.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { LogRecorder } from '../kit/log.ts';
import { isSoak, times, unlessSoak } from '../kit/soak.ts';
import { MINUTE_MS, RECORDED_AT } from './application.ts';
import { assertJournalsOpen } from './check-journals.ts';
import { assertKeysOfFormat1, assertLibraryWhole } from './check-library.ts';
import { shelfClass, SMALL, startLibrary, type Shelf } from './library.ts';

const OLD_SPACES = [OLD_HEADS, OLD_MAIL, OLD_PAGES, ...OLD_HINTS];
const startsAt = new Date(RECORDED_AT + 10 * MINUTE_MS);

/** The registers of actors in a backup, and the keys that check-journals.ts reads. */
function entriesIn(path: string): BackupEntry[] {
  const bytes = readFileSync(join(repositoryRoot, 'test/compatibility/fixtures', path));
  const lines = String(path.endsWith('.gz') ? gunzipSync(bytes) : bytes).split('\n');
  return lines
    .slice(1, -2)
    .map((line) => JSON.parse(line) as BackupEntry)
    .map((entry) => ({ ...entry, key: atob(entry.key), value: atob(entry.value) }))
    .filter(({ bucket, key }) => bucket === 'PaxosKV' || OLD_SPACES.some((space) => key.startsWith(prefixOf(space))));
}

const LIBRARY = entriesIn('0.2.0/library.jsonl.gz');
const ALL = [...LIBRARY, ...entriesIn('0.1.0/library.jsonl.gz'), ...entriesIn('0.2.0/local/backup.jsonl')];

async function load(entries: readonly BackupEntry[]): Promise<void> {
  const registers = registersAt(currentScheduler());
  const write = ({ bucket, key, value }: BackupEntry): Promise<unknown> =>
    bucket === LOCK_BUCKET ? registers.swap(key, 0, value) : quorate.kv.set(decodeKey(key), decodeValue(value));
  await Promise.all(entries.map(write));
}

function unhosted(type = 'shelf'): quorate.Actors<Shelf> {
  return quorate.actors(type, shelfClass(quorate), { host: false });
}

/** Starts the migration without a host, and resolves when it is complete. */
function peek(): Promise<unknown> {
  return unhosted().peek('small 3');
}

async function assertNothingOld(): Promise<void> {
  const registers = registersAt(currentScheduler());
  assert.deepEqual((await Promise.all(OLD_SPACES.map((space) => typesIn(registers, space)))).flat(), []);
}

/** Stops a migration after some operations on old registers, or before it deletes the entries that it has moved. */
function interceptMigration(t: TestContext): { steps: number; stopsAtMail: boolean; isStopped: boolean } {
  const state = { steps: Infinity, stopsAtMail: false, isStopped: false };
  const { persist, remove } = Object.getOwnPropertyDescriptors(OldStore.prototype);
  const stop = (): Promise<never> => ((state.isStopped = true), new Promise(() => {}));
  t.mock.method(OldStore.prototype, 'persist', function (this: OldStore, ...args: Parameters<OldStore['persist']>) {
    return state.steps-- <= 0 ? stop() : persist.value?.apply(this, args);
  });
  t.mock.method(OldStore.prototype, 'remove', function (this: OldStore, ...args: Parameters<OldStore['remove']>) {
    const isMail = args[1] !== undefined && args[0][0]?.startsWith(prefixOf(OLD_MAIL, 'return')) === true;
    return state.stopsAtMail && isMail ? stop() : remove.value?.apply(this, args);
  });
  return state;
}

/** Crashes the node of `work` when the migration has stopped. Resolves to false if the work has ended first. */
async function crashDuring(
  cluster: TestCluster,
  node: TestNode,
  state: { isStopped: boolean },
  work: () => Promise<unknown>,
): Promise<boolean> {
  let isDone = false;
  const running = node.run(work).finally(() => (isDone = true));
  running.catch(() => undefined);
  await cluster.until(() => isDone || state.isStopped);
  if (isDone) return running.then(() => false);
  // The commits that are in flight get this far.
  await cluster.advance(30 * cluster.random() ** 2);
  cluster.crash(node);
  Object.assign(state, { steps: Infinity, stopsAtMail: false, isStopped: false });
  await cluster.restart(node);
  return true;
}

for (let seed = 1; seed <= times(6); seed++)
  test(`a migration that is killed again and again loses and repeats nothing (seed ${seed})`, (t) =>
    simulate({ nodes: seed % 2 === 1 ? 1 : 3, seed, startsAt, leaseMs: 2000 }, async (cluster) => {
      const [state, [first]] = [interceptMigration(t), cluster.nodes];
      await first.run(() => load(ALL));
      let crashes = 0;
      for (; ; crashes++) {
        state.steps = 10 + Math.floor(cluster.random() * (30 + (isSoak ? 4 : 40) * crashes));
        if (!(await crashDuring(cluster, cluster.nodes[crashes % cluster.nodes.length] as TestNode, state, peek)))
          break;
      }
      state.steps = Infinity;
      assert.ok(crashes > 7, `${crashes} crashes`);
      await first.run(async () => {
        await assertNothingOld();
        await assertLibraryWhole(startLibrary(quorate), SMALL);
        await assertKeysOfFormat1();
        await assertJournalsOpen();
      });
    }));

test('negative control: messages that are moved again after a crash fail the check', (t) =>
  simulate({ nodes: 1, startsAt }, async (cluster) => {
    const [state, [node]] = [Object.assign(interceptMigration(t), { stopsAtMail: true }), cluster.nodes];
    await node.run(() => load(LIBRARY));
    assert.ok(await crashDuring(cluster, node, state, peek));
    const { remove } = Object.getOwnPropertyDescriptors(OldStore.prototype);
    t.mock.method(OldStore.prototype, 'remove', async function (this: OldStore, keys: string[], versions?: number[]) {
      if (versions !== undefined) await remove.value?.call(this, keys, versions);
    });
    const check = node.run(() => assertLibraryWhole(startLibrary(quorate), SMALL));
    await assert.rejects(check, { code: 'ERR_ASSERTION', message: /messages/ });
    t.mock.reset();
  }));

test('one of several instances migrates, and failures, reports and repairs continue', () =>
  simulate({ nodes: 2, startsAt, storage: 'memory' }, async (cluster) => {
    const [log, [node]] = [new LogRecorder(), cluster.nodes];
    for (const { quorate: one } of cluster.nodes) one.on('log', log.logger);
    await node.run(() => load(LIBRARY));
    const reports = await Promise.all(cluster.nodes.map((one) => one.run(async () => await unhosted().parked())));
    assert.deepEqual(
      reports.flat().map(({ key, method, isBlocking }) => [key, method, isBlocking]),
      cluster.nodes.map(() => ['undeployed', 'added', true]),
    );
    assert.deepEqual([log.all('actors_migrating').length, log.all('actors_migrated').length], [1, 1]);
    const library = await node.run(() => startLibrary(quorate));
    await node.run(() => assertLibraryWhole(library, SMALL));
    await cluster.advance(22 * MINUTE_MS, { skip: true });
    const parked = await node.run(async () => await library.shelves.parked());
    assert.deepEqual(
      parked.map(({ key, attempts }) => [key, attempts]),
      [['failed', 2]],
    );
    assert.ok(!log.has('actor_message_failed'), 'the message has kept its first attempt');
    assert.equal(log.all('actor_repaired', { action: 'destroy' }).length, 1);
  }));

test('a graceful stop does not wait for the migration, which another instance continues', () =>
  simulate({ startsAt, storage: 'memory' }, async (cluster) => {
    const [log, [first, second]] = [new LogRecorder(), cluster.nodes];
    first.quorate.on('log', log.logger);
    await first.run(() => load(LIBRARY));
    await first.run(() => startLibrary(quorate));
    await cluster.until(() => log.has('actors_migrating'));
    await cluster.advance(150);
    await cluster.stop(first);
    const codes = ['actors_migrated', 'actors_migration_failed', 'locks_in_use'];
    assert.deepEqual(
      codes.filter((code) => log.has(code)),
      [],
    );
    assert.deepEqual(await second.run(peek), { items: [3] });
  }));

test('a store without old actors costs two reads and no write', (t) =>
  simulate({ nodes: 1, storage: 'memory' }, ({ nodes: [node] }) =>
    node.run(async () => {
      const registers = registersAt(currentScheduler());
      const mocks = (['page', 'swap', 'change'] as const).map((name) => t.mock.method(registers, name).mock);
      for (const type of ['one', 'another', 'one']) assert.equal(await unhosted(type).peek('a'), undefined);
      assert.deepEqual(
        mocks.map((mock) => mock.callCount()),
        [2, 0, 0],
      );
    }),
  ));

test('a lost page stops the migration before it deletes any actor', () =>
  simulate({ nodes: 1, startsAt, storage: 'memory' }, ({ nodes: [node] }) =>
    node.run(async () => {
      const log = new LogRecorder();
      node.quorate.on('log', log.logger);
      await load(LIBRARY.filter(({ key }) => !key.startsWith(prefixOf(OLD_PAGES))));
      await assert.rejects(peek(), { code: 'invalid_value', message: /deep/ });
      assert.deepEqual(await typesIn(registersAt(currentScheduler()), OLD_HEADS), ['shelf']);
      assert.ok(log.has('actors_migration_failed'));
    }),
  ));

for (const isConverted of isSoak ? [true, false] : [true])
  test(
    `a late entry of a ${isConverted ? 'migrated' : 'new'} type arrives once, although its migration is killed`,
    { skip: unlessSoak },
    (t) =>
      simulate({ startsAt, leaseMs: 2000 }, async (cluster) => {
        const [state, [host, other]] = [interceptMigration(t), cluster.nodes];
        const [early, late] = LIBRARY.filter(({ key }) => key.startsWith(prefixOf(OLD_MAIL, 'return'))).sort((a, b) =>
          sortKeyOf(a.key) < sortKeyOf(b.key) ? -1 : 1,
        );
        const counts: number[] = [];
        if (isConverted) await host.run(() => load([early as BackupEntry]));
        const Counting = class extends shelfClass(quorate) {
          override count(number: number): void {
            counts.push(number);
          }
        };
        await host.run(() => quorate.actors('return', Counting).get('hosted').note(1));
        await cluster.advance(2000);
        await host.run(() => load([late as BackupEntry]));
        state.stopsAtMail = true;
        assert.ok(await crashDuring(cluster, other, state, peek));
        await cluster.until(() => counts.includes(1));
        await cluster.advance(6000);
        await other.run(() => peek().then(assertNothingOld));
        await cluster.advance(12_000);
        assert.deepEqual(counts, isConverted ? [0, 1] : [1]);
      }),
  );

test(
  'a restore that is killed in its migration continues, while instances host and read the types',
  { skip: unlessSoak },
  (t) =>
    simulate({ startsAt, leaseMs: 2000 }, async (cluster) => {
      const [state, [host, tool, reader]] = [interceptMigration(t), cluster.nodes];
      const entries = LIBRARY.filter(({ bucket }) => bucket === LOCK_BUCKET);
      const backup: Backup = {
        ...{ createdAt: startsAt.toISOString(), buckets: [LOCK_BUCKET], checksum: 'library', keyCount: entries.length },
        async *batches() {
          yield await Promise.resolve(entries);
        },
        close: () => Promise.resolve(),
      };
      const restore = (): Promise<unknown> => {
        const store = new VoterStore(currentScheduler(), () => quorate.Cluster.status());
        const { signal } = new AbortController();
        return restoreBackup(backup, { store, buckets: [LOCK_BUCKET], signal, onProgress: () => undefined });
      };
      const library = await host.run(() => startLibrary(quorate));
      assert.equal(await host.run(() => library.shelves.peek('small 3')), undefined);
      await cluster.advance(6000);
      // It has deleted some of the entries by then.
      state.steps = 200;
      assert.ok(await crashDuring(cluster, tool, state, restore));
      const peeked = reader.run(() => peek());
      await cluster.advance(4000);
      assert.deepEqual(await tool.run(restore), { restored: entries.length, expired: 0, conflicting: 0 });
      assert.deepEqual(await peeked, { items: [3] });
      await host.run(() => assertNothingOld().then(() => assertLibraryWhole(library, SMALL)));
    }),
);
