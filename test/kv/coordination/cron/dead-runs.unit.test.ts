/** `cron.list` while the only instance of a schedule fails during a run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cron, type ScheduleStatus } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { sleep } from '../singletons/kit.ts';

for (const hasRunBefore of [false, true])
  test(`a run is listed as dead only when its lease has ended, in ${hasRunBefore ? 'a later' : 'the first'} run`, () =>
    simulate({}, async (cluster) => {
      const [runner, other] = cluster.nodes;
      let quickRuns = hasRunBefore ? 5 : 0;
      await runner.run(() => void cron('import', 1000, () => (quickRuns-- > 0 ? undefined : sleep(600_000))));
      await cluster.advance(8000);
      const look = async (): Promise<number[]> => {
        const [{ running, past }] = (await other.run(() => cron.list())) as [ScheduleStatus];
        return [running.length, past.filter(({ outcome }) => outcome === 'died').length];
      };
      assert.deepEqual(await look(), [1, 0]);
      cluster.cut(runner);
      assert.deepEqual(await look(), [1, 0]);
      await cluster.advance(30_000);
      assert.deepEqual(await look(), [0, 1]);
    }));
