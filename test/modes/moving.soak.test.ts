/** A store moves from mode to mode by backups that are taken while transfers are in flight. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { writeBackup } from '../../kv/tools/backup/file.ts';
import { EXIT_CODES } from '../../kv/tools/cli/exit-codes.ts';
import { canonicalKey, realEnv, termToText } from '../../runtime/internal.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import type { Program } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { ask, SKIPS, stop, Store, type Mode } from './kit.ts';

const BALANCED = { missing: 0, isBooked: true, areCountersInStep: true };
const skip = SKIPS.Postgres || SKIPS.Redis;

test('the sum is conserved from local mode to Postgres, Paxos, Redis and back', { skip }, async (t) => {
  const file = join(temporaryDirectory(), 'backup');
  let lastToken = 0;
  for (const [step, mode] of (['local', 'Postgres', 'Paxos', 'Redis', 'local'] satisfies Mode[]).entries()) {
    const store = await Store.open(t, mode);
    const start = (): Promise<Program[]> =>
      Promise.all((mode === 'Paxos' ? [0, 1, 2] : [0, 1]).map((place) => store.start(place)));
    const voters = mode === 'Paxos' ? await start() : null;
    if (step > 0) assert.equal((await store.json('restore', file))[0]?.['conflicting'], 0);
    const instances = voters ?? (await start());
    const [first] = instances as [Program];

    let books = {};
    const isBalanced = async (): Promise<boolean> => (books = await ask<typeof BALANCED>(first, 'books')).missing === 0;
    await until(isBalanced, () => `the messages in ${mode} mode: ${JSON.stringify(books)}`, 30_000);
    assert.deepEqual(books, BALANCED, mode);
    assert.ok((await ask<number>(first, 'token')) > lastToken, `the tokens in ${mode} mode`);

    await ask(first, 'trade');
    await store.json('backup', file);
    lastToken = await ask<number>(first, 'token');
    for (const instance of instances) assert.doesNotMatch(instance.output(), /lease_lost/);
    await Promise.all(instances.map((instance) => stop(instance, 'SIGKILL')));
  }
});

for (const mode of ['local', 'Postgres', 'Redis'] as const)
  test(
    `in ${mode} mode, a backup of format 1 restores, and no application starts on a part of one`,
    { skip: SKIPS[mode] },
    async (t) => {
      const store = await Store.open(t, mode);
      const other =
        mode === 'local' ? { QUORATE_DATA_DIR: join(temporaryDirectory(), 'other') } : { QUORATE_NAMESPACE: 'other' };
      await store.run(
        ['restore', join(repositoryRoot, 'test/compatibility/fixtures/0.1.0/local/backup.jsonl')],
        0,
        other,
      );
      assert.match(await store.run(['actors', 'export', 'account'], 0, other), /"key":"anna".*"balance":123/);
      assert.equal(await store.run(['keys', 'list', '--bucket', 'jobs'], 0, other), 'plain\n');

      const file = join(temporaryDirectory(), 'backup');
      const entry = { bucket: 'PaxosKV', value: termToText(1), writeOnce: false, until: null, parent: null };
      const entries = Array.from({ length: 200_000 }, (_, i) => ({ ...entry, key: canonicalKey(i) }));
      await writeBackup(
        realEnv,
        file,
        { createdAt: new Date().toISOString(), buckets: ['PaxosKV'] },
        Readable.from([entries]),
      );
      await store.run(['restore', file], EXIT_CODES.refused.code, other);
      const restore = store.startCommand(['restore', file]);
      await until(async () => (await store.startCommand(['keys', 'get', '0']).ended()) === 0, 'the restore to begin');
      await stop(restore, 'SIGKILL');
      await (await store.launch(0)).printed(/restore_incomplete/);
    },
  );
