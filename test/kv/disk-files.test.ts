/** What real files do, and simulated ones do not. */
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { frameOf, readBatches } from '../../kv/bucket/disk/batches.ts';
import { openFolder } from '../../runtime/files.ts';

test('a real log that has grown ahead of its batches is read to the last of them, and damage in it is seen', async (t) => {
  const place = await mkdtemp(join(tmpdir(), 'quorate-log-'));
  t.after(() => rm(place, { recursive: true }));
  const folder = openFolder(place);
  const log = await folder.create('log-1', true);
  for (let i = 0; i < 100; i++) await log.write(frameOf('log-1', i, Buffer.alloc(1000, i)));
  await log.close();
  const read = async (): Promise<unknown> => {
    const file = await folder.open('log-1');
    let batches = 0;
    return [await readBatches('log-1', file, () => void batches++).finally(() => file.close()), batches];
  };
  assert.deepEqual(await read(), ['torn', 100]);
  const path = join(place, 'log-1');
  await writeFile(path, (await readFile(path)).fill(0, 51_000, 60_000));
  assert.deepEqual(await read(), ['damaged', 50]);
});
