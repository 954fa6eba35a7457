/** Tests voters that start from an older copy of their data directory (PROTOCOL.md, 8.8). */
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import type { QuorateOptions } from '../../../kv/index.ts';
import type { HardState } from '../../../kv/storage/hard-state.ts';
import { readJson } from '../../../kv/storage/json-file.ts';
import type { LogMark } from '../../../kv/storage/log-marks.ts';
import { realEnv } from '../../../runtime/env.ts';
import { openDirectory } from '../../../runtime/internal.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  assertNoQuorum,
  epochOf,
  nameOf,
  putKeys,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';

function onRealDisks(): (number: number) => Partial<QuorateOptions> & { readonly dataDir: string } {
  const root = temporaryDirectory();
  // Without `directory`, the node uses real files.
  const env = { ...realEnv, directory: undefined as never };
  return (number) => ({ env, dataDir: join(root, `${number}`), replaceAfterMs: Infinity });
}

function replace(target: string, source: string): void {
  rmSync(target, { recursive: true, force: true });
  cpSync(source, target, { recursive: true, filter: (path) => !basename(path).startsWith('lock-') });
}

/** Marks are sent at intervals, so a voter that stops at once would not know that the member has written. */
async function untilWitnessed(witness: string, member: string, count: number): Promise<void> {
  const read = async <T>(path: string, name: string): Promise<T> =>
    (await readJson<T>(openDirectory(path, Date.now), name)).value;
  const { id } = await read<HardState>(member, 'hard-state');
  const readMarks = (): Promise<LogMark[]> => read<LogMark[]>(witness, 'log-marks').catch(() => []);
  await until(async () => (await readMarks()).some((mark) => mark.id === id && mark.changes >= count));
}

for (const restored of [1, 7]) {
  test(`n${restored} on an older copy of n1 forms no quorum with a stale voter, and copies the data again`, () =>
    withCluster(async (cluster) => {
      const [of, copy] = [onRealDisks(), temporaryDirectory()];
      const start = (number: number) => cluster.start(number, of(number));
      const [first, b, c] = await Promise.all([start(1), start(2), start(3)]);
      await untilVoters([first, b, c], 1, 2, 3);
      await first.stop();
      replace(copy, of(1).dataDir);
      const a = await start(1);
      await untilVoters([a, b, c], 1, 2, 3);
      await putKeys(a);
      await untilWitnessed(of(3).dataDir, copy, 10);
      await c.stop();
      await putKeys(a, ['only on n1 and n2']);
      await Promise.all([a.stop(), b.stop()]);

      replace(of(restored).dataDir, copy);
      const [outdated, stale] = await Promise.all([start(restored), start(3)]);
      await until(() => cluster.logged.has('directory_outdated', { node: nameOf(restored) }));
      await untilCondition(stale, { code: 'no_quorum' });
      await assertNoQuorum(outdated);

      const complete = await cluster.start(2, { ...of(2), replaceAfterMs: 0 });
      await stale.stop();
      const again = await cluster.start(3, { ...of(3), replaceAfterMs: 0 });
      await untilVoters([outdated, complete, again], restored, 2, 3);
      await complete.stop();
      await assertKeys(outdated, ['key 0', 'only on n1 and n2']);
    }));
}

test('voters whose current directories are copied elsewhere keep their votes', () =>
  withCluster(async (cluster) => {
    const [before, after] = [onRealDisks(), onRealDisks()];
    const [a, ...others] = await Promise.all([1, 2, 3].map((number) => cluster.start(number, before(number))));
    assert.ok(a !== undefined);
    await untilVoters([a, ...others], 1, 2, 3);
    await putKeys(a);
    const epoch = epochOf(a);
    await Promise.all([a, ...others].map((node) => node.stop()));
    for (const number of [1, 2, 3]) replace(after(number).dataDir, before(number).dataDir);
    const moved = await Promise.all([1, 2, 3].map((number) => cluster.start(number, after(number))));
    await untilVoters(moved, 1, 2, 3);
    for (const node of moved) await assertKeys(node);
    assert.deepEqual([moved.map(epochOf), cluster.logged.all('directory_outdated')], [[epoch, epoch, epoch], []]);
  }));
