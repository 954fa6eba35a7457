/** A process that is ended runs no `finally`: what it has begun under a lock learns it by the signal. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cron, leader, Paxtor, withLock, withLocks, type Hold } from '../../../../kv/index.ts';
import { Exit, isDown } from '../../../../runtime/index.ts';
import { currentSelf } from '../../../../runtime/internal.ts';
import { Agent, Task } from '../../../../supervisors/index.ts';
import { eventually } from '../../kit/cluster-inside.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const { on } = new ThreeNodes();

const awaitFailingTask = (): Promise<unknown> => Task.await(Task.async(() => Promise.reject(new Error('of the task'))));

const WAYS: Readonly<Record<string, () => Promise<Hold>>> = {
  'a leader': async () => (await leader.campaign('leader', null)).hold,
  'a lock': () => Paxtor.lock('lock'),
};

for (const [what, take] of Object.entries(WAYS)) {
  test(`the signal of ${what} aborts when its process is ended, and not when it gives back`, async () => {
    const holds: Hold[] = [];
    const failing = on(1, async () => {
      holds.push(await take());
      await awaitFailingTask();
    });
    await assert.rejects(failing);
    await on(2, async () => {
      holds.push(await take());
      assert.equal(holds[0]?.signal.aborted, true);
      await holds[1]?.release();
    });
    assert.equal(holds[1]?.signal.aborted, false);
  });
}

test('the signal of a singleton has aborted when the next one runs', () =>
  on(1, async (self) => {
    const name = Paxtor.name('one', (own) => Agent.startLink(() => null, { self: own }));
    const holds: (Hold | undefined)[] = [];
    for (let i = 0; i < 2; i++) {
      const pid = await Paxtor.whereis(name);
      await Agent.get(pid, () => holds.push(Paxtor.hold()));
      assert.equal(holds[0]?.signal.aborted, i === 1);
      self.exit(pid, Exit.kill);
      await self.receive(isDown(self.monitor(pid)));
    }
  }));

const ENDS = [
  ['its task has ended', awaitFailingTask, /of the task/],
  ['is killed', (own = currentSelf()) => own?.exit(own.pid, Exit.kill), /killed/],
] as const;

for (const [how, end, words] of ENDS) {
  test(`a job that ${how} has failed, and is not run again as that of a lost node`, () =>
    on(1, async () => {
      let runs = 0;
      cron(how, 1e9, () => ++runs === 1 && end(), { onDeath: 'again' });
      const { outcome, error } = await cron.run(how);
      assert.deepEqual([outcome, runs], ['failed', 1]);
      assert.match(error ?? '', words);
    }));
}

test('when one of several locks is lost, the signals of all abort', async () => {
  const signals: AbortSignal[] = [];
  const work = on(1, () =>
    withLocks(['a', 'b', 'c'], (holds) => new Promise(() => signals.push(...holds.map(({ signal }) => signal)))),
  );
  const rejected = assert.rejects(work, { code: 'lock_lost' });
  await eventually(() => signals.length === 3);
  await on(2, () => withLock('a', { steal: true }, () => withLock('c', () => null)));
  assert.ok(signals.every(({ aborted }) => aborted));
  await rejected;
});

test('a process that has a lock which only tokens guard is not told that it has it alone', () =>
  on(1, async () => {
    await Paxtor.lock('fenced', { takeover: 'fenced' });
    await assert.rejects(Paxtor.lock('fenced'), { code: 'badarg', message: /takeover/ });
  }));
