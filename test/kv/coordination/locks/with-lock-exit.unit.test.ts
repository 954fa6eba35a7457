/** Who works under a lock with `withLock`, and is ended before he can give it back. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { withLock, type Quorate } from '../../../../kv/index.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { Exit, type Self } from '../../../../runtime/index.ts';
import { InsideCluster } from '../../kit/cluster-inside.ts';

const cluster = new InsideCluster();
let quorate: Quorate;

before(async () => {
  [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
});
after(() => cluster.end());

const free = (key: string): Promise<boolean> =>
  quorate.node.run(() => withLock(key, { ifAvailable: true }, (hold) => hold !== null));

test('a process that is ended under a lock, or while it waits for one, leaves it to the next one', async () => {
  for (const reason of [Exit.kill, Exit.shutdown]) {
    const seen: unknown[] = [];
    let onHeld: () => void = () => undefined;
    const held = new Promise<void>((resolve) => (onHeld = resolve));
    const work = async (self: Self): Promise<void> =>
      withLock('job', async ({ signal }) => {
        signal.addEventListener('abort', () => seen.push(signal.reason));
        onHeld();
        await self.receive();
      });
    const holder = quorate.node.spawn(work);
    await held;
    const waiter = quorate.node.spawn(work);
    await quorate.node.run((self) => {
      for (const pid of [waiter, holder]) self.exit(pid, reason);
    });
    await quorate.node.run(() => withLock('job', () => undefined));
    assert.equal(seen.length, 1);
    assert.ok(hasCode(seen[0], 'lock_lost') && /has ended/.test(String(seen[0])), String(seen[0]));
  }
});

test('work that goes on when its process has come to its end keeps the lock until it is done', async () => {
  let finish: () => void = () => undefined;
  const work = new Promise<void>((resolve) => (finish = resolve));
  const [working] = await quorate.node.run(async () => {
    let onHeld: () => void = () => undefined;
    const held = new Promise<void>((resolve) => (onHeld = resolve));
    const all = withLock('detached', () => {
      onHeld();
      return work;
    });
    await held;
    return [all];
  });
  for (let i = 0; i < 3; i++) assert.equal(await free('detached'), false);
  finish();
  await working;
  assert.equal(await free('detached'), true);
});
