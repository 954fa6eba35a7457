/** What a caller does while the answer to his wish, or the news of a loss, is on its way to him. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, leader, once, PaxosKV, Paxtor, withLock, withLocks } from '../../../../kv/index.ts';
import { isHoldTerm, LOCK_SERVER } from '../../../../kv/locks/messages.ts';
import { presentScheduler } from '../../../../kv/server/scheduler.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { isDown, run, type Pid } from '../../../../runtime/index.ts';
import { setFollower, type Step } from '../../../../runtime/process/tracing.ts';
import { Exit } from '../../../../runtime/term/exit-reason.ts';

const never = (): Promise<never> => new Promise(() => undefined);
const pass = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const steal = (key: string): void => void withLock(key, { steal: true }, () => undefined).catch(() => undefined);

/** What the lock server tells stays under way until it tells of a loss, and `meanwhile` has run. */
function delayUntilLoss(meanwhile: () => void): void {
  const at = presentScheduler();
  const server = at.find(at.whereis(LOCK_SERVER) as Pid) as unknown as { send(to: Pid, message: unknown): void };
  const send = server.send.bind(server);
  const underWay: [Pid, unknown][] = [];
  server.send = (to, message) => {
    if (!isHoldTerm(message)) return send(to, message);
    underWay.push([to, message]);
    if (message[2].kind !== 'lost') return;
    server.send = send;
    meanwhile();
    for (const one of underWay) send(...one);
  };
}

function endOf(work: () => Promise<unknown>): Promise<unknown> {
  return run(async (self) => {
    const pid = self.spawn(() => work().then(() => pass(2000)));
    return (await self.receive(isDown(self.monitor(pid)))).reason;
  });
}

test('a process that has released its lock, or given up waiting for it, is not ended for its loss', () =>
  simulate({ seed: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const release = async (): Promise<void> => {
        const hold = await Paxtor.lock('a');
        delayUntilLoss(() => void hold.release());
        steal('a');
      };
      const giveUp = async (): Promise<void> => {
        const waiting = new AbortController();
        delayUntilLoss(() => waiting.abort());
        setTimeout(() => steal('b'), 500);
        await assert.rejects(Paxtor.lock('b', { signal: waiting.signal }), { code: 'aborted' });
      };
      assert.deepEqual([await endOf(release), await endOf(giveUp)], [Exit.normal, Exit.normal]);
    }),
  ));

test('a release that crosses the loss does not wait for a quorum', () =>
  simulate({ seed: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    let isReleased = false;
    await n1.run(
      () =>
        void withLock('a', (hold) => {
          delayUntilLoss(() => void hold.release().then(() => (isReleased = true)));
          return never();
        }),
    );
    await cluster.advance(500);
    cluster.cut(n1);
    await cluster.advance(3000);
    assert.ok(isReleased);
  }));

test('a steal that is given up may have robbed the holder, and says so', () =>
  simulate({ seed: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const waiting = new AbortController();
      const options = { steal: true, signal: waiting.signal };
      const asked = withLock('a', options, never);
      waiting.abort();
      await assert.rejects(asked, { code: 'aborted', outcome: 'unknown' });
      await assert.rejects(withLock('a', options, never), { code: 'aborted', outcome: 'not-applied' });
    }),
  ));

test('keys and names count as they were at the call', () =>
  simulate({ seed: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const key = ['a', 'b'];
      await kv.set(key, 'first');
      const locked = withLocks(key, (holds) => holds.map((hold) => hold.key));
      const [watch, observed] = [PaxosKV.watch(key), leader.observe(key)];
      const calls = [leader.campaign(key, 'first'), once(key, () => 'first')];
      key.fill('other');
      assert.deepEqual(await locked, ['a', 'b']);
      await Promise.all(calls);
      assert.equal(await once(['a', 'b'], () => 'second'), 'first');
      for (const events of [watch, observed, leader.observe(['a', 'b'])]) {
        assert.equal(((await events.next()).value as { value?: unknown }).value, 'first');
        await events.return?.();
      }
    }),
  ));

test('a lock that reaches withLocks after another one was lost is given back', (t) =>
  simulate({ seed: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      // a tracer stands between the grant and the caller
      const slowly = (hold: unknown): Promise<unknown> => pass(1000).then(() => hold);
      const follow = <T>({ key }: Step, fn: () => T): T =>
        key?.() === 'b' ? (Promise.resolve(fn()).then(slowly) as T) : fn();
      setFollower({ follow, carry: () => undefined });
      t.after(() => setFollower(null));
      setTimeout(() => steal('a'), 500);
      await assert.rejects(withLocks(['a', 'b'], never), { code: 'lock_lost' });
      await pass(2000);
      assert.deepEqual(await Paxtor.query(), []);
    }),
  ));
