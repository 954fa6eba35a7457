/** Local mode with separate OS processes. */
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { kv, startQuorate, withLock } from '../../kv/index.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { startProgram } from '../kit/programs.ts';
import { startHolder } from '../kv/kit/holder.ts';

const LEASE_MS = 20_000;

test('after kill -9 of the voter, another process serves promptly and a survivor keeps its lock', async (t) => {
  const options = { local: true, dataDir: temporaryDirectory(), leaseMs: LEASE_MS };
  const voter = await startHolder(t, 'freed', options);
  const holder = await startHolder(t, 'kept', options);
  const quorate = await startQuorate({ ...options, threads: 0, logger: false });
  try {
    assert.equal((await quorate.ready()).role, 'non-voter');
    await quorate.node.run(async () => {
      await kv.set('key', 1);
      const killedMs = performance.now();
      voter.kill();
      await voter.ended();
      assert.equal(await kv.update<number>('key', (count) => (count ?? 0) + 1, { timeoutMs: LEASE_MS }), 2);
      const tookMs = Math.round(performance.now() - killedMs);
      t.diagnostic(`the first write succeeded ${tookMs} ms after the kill`);
      assert.ok(tookMs < LEASE_MS / 4, `the takeover took ${tookMs} ms`);

      await withLock('freed', { timeoutMs: LEASE_MS / 2 }, () => undefined);
      await assert.rejects(
        withLock('kept', { timeoutMs: 300 }, () => undefined),
        { code: 'timeout' },
      );
      holder.child.stdin?.end();
      assert.equal(await holder.ended(), 0, holder.output());
      assert.equal(await kv.get('kept'), 'written');
    });
  } finally {
    await quorate.stop();
  }
});

/** An application that keeps writing for much longer than a file watcher waits before a restart. */
const application = (version: string): string => `
  import { kv, startQuorate } from ${JSON.stringify(new URL('../../kv/index.js', import.meta.url))};
  console.log('started ${version}');
  await (await startQuorate({ local: true })).ready();
  for (const endMs = Date.now() + 1000; Date.now() < endMs; ) await kv.set('key', Date.now());
  console.log('finished');
`;

test('writes to the default directory do not restart an application under node --watch', async (t) => {
  const directory = temporaryDirectory();
  const script = join(directory, 'app.mjs');
  writeFileSync(join(directory, 'package.json'), '{}');
  writeFileSync(script, application('first'));
  const watcher = startProgram(t, process.execPath, ['--watch', script], {}, directory);
  try {
    await watcher.printed(/finished|started first[^]*started first/);
    // nodemon restarts an application when a file with one of these extensions changes.
    const files = readdirSync(join(directory, '.quorate'), { recursive: true, encoding: 'utf8' });
    assert.doesNotMatch(files.join('\n'), /\.(?:[cm]?js|json|ts)$/m);

    writeFileSync(script, application('second'));
    await watcher.printed(/started second/);
    assert.equal(watcher.output().match(/started first/g)?.length, 1, watcher.output());
  } finally {
    // SIGKILL would leave the application running.
    watcher.kill('SIGTERM');
    await watcher.ended();
  }
});
