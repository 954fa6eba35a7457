/** A host that has ended starts no method, because other hosts may already have its actors and its permits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../kv/actors/client/channel.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { Actor } from '../../../kv/index.ts';
import { Exit } from '../../../runtime/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { labels, onOneNode, recordRun, TYPE } from './kit.ts';

class Worker extends Actor {
  async work(label: string): Promise<void> {
    recordRun(label, '');
    await sleep(1000);
  }
}

test('a message does not start if its host ends while the start is being committed', () =>
  onOneNode(Worker, {}, async (workers, { registers }) => {
    const at = currentScheduler();
    const { members } = channelAt(at, TYPE).router;
    const killHost = (): void => void at.spawn((self) => members.all.forEach(({ pid }) => self.exit(pid, Exit.kill)));
    await workers.send('a').work('suspect');
    await sleep(100);
    killHost();
    const swap = registers.swap.bind(registers);
    await new Promise<void>((resolve) => {
      registers.swap = async (key, version, bytes, options) => {
        if (!key.includes('$log') || bytes?.includes('suspect') !== true) return swap(key, version, bytes, options);
        registers.swap = swap;
        killHost();
        resolve();
        await sleep(10);
        return swap(key, version, bytes, options);
      };
    });
    await sleep(100);
    assert.deepEqual(labels(), ['suspect']);
  }));
