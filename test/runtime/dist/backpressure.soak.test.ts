/**
 * Tests backpressure when a peer stops reading. Its senders must be suspended without losing messages, memory must stay
 * bounded, and other processes must keep running.
 */
import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import {
  atom,
  Exit,
  isDown,
  isTagged,
  LocalNode,
  tuple,
  type Pid,
  type RemoteName,
  type Self,
} from '../../../runtime/index.ts';
import { until } from '../../kit/wait.ts';
import type { Program } from '../../kit/programs.ts';
import { ask, COOKIE, memoryOf, startGood, startPinging, startVictim, VICTIM, type Victim } from '../../kit/wire.ts';
import { SYSTEM_THREADS } from '../../kit/soak.ts';

const MB = 1_000_000;
const SLEEPER = 'sleeper@127.0.0.1';
const TIMEOUT = { timeoutMs: 60_000 };

function at(name: string, node: string): RemoteName {
  return tuple(atom(name), atom(node));
}

function pause(program: Program): void {
  program.kill('SIGSTOP');
}

function resume(program: Program): void {
  program.kill('SIGCONT');
}

/** Starts the node that the tests pause, in its own OS process, and connects `node` and the victim to it. */
async function startSleeper(t: TestContext, victim: Victim, node: LocalNode, options: object = {}): Promise<Program> {
  const { program } = await startVictim(t, { name: SLEEPER, ...options }, victim.epmdPort);
  startPump(node, 1, false);
  await untilCounted(node, 1);
  return program;
}

function countAt(node: LocalNode): Promise<unknown> {
  return node.run((self) => {
    self.send(at('tally', SLEEPER), tuple(self.pid));
    return self.receive(TIMEOUT);
  });
}

/** Polls the count, because the query can overtake messages that are fragmented or use another connection. */
async function untilCounted(node: LocalNode, count: number): Promise<void> {
  const deadlineMs = Date.now() + 20_000;
  let counted = await countAt(node);
  while (counted !== count && Date.now() < deadlineMs) {
    await delay(20);
    counted = await countAt(node);
  }
  assert.equal(counted, count);
}

interface Pumping {
  /** Returns the number of messages sent so far. */
  sent(): number;
  /** Resolves to the number of messages sent, once that number has not changed for a second. */
  stalled(): Promise<number>;
}

/** Makes the victim send `count` messages of one megabyte to the sleeper. */
function startPump(node: LocalNode, count: number, asyncDist: boolean): Pumping {
  let sent = 0;
  node.spawn(async (self: Self) => {
    self.send(at('pump', VICTIM), tuple(self.pid, at('tally', SLEEPER), count, MB, asyncDist));
    while (sent < count) sent = (await self.receive()) as number;
  });
  return {
    sent: () => sent,
    async stalled() {
      await until(() => sent > 0, 'the pump to begin');
      for (let before = -1; before !== sent;) {
        before = sent;
        await delay(1_000);
      }
      return sent;
    },
  };
}

for (const threads of SYSTEM_THREADS) {
  const where = threads === 0 ? 'on one thread' : 'with a system thread';

  test(`a sender to a paused node is suspended and loses no messages, while other processes run, ${where}`, async (t) => {
    const victim = await startVictim(t, { threads });
    const good = await startGood(t, victim);
    const sleeper = await startSleeper(t, victim, good);
    const before = await memoryOf(good);
    const pinging = startPinging(good);
    pause(sleeper);
    const pump = startPump(good, 200, false);
    const sent = await pump.stalled();
    const grown = (await memoryOf(good)) - before;
    t.diagnostic(`suspended after ${sent} MB, memory grew by ${(grown / MB).toFixed(1)} MB`);
    assert.ok(sent < 30, `${sent} messages of a megabyte were sent to a node that reads nothing`);
    assert.ok(grown < 80 * MB, `memory grew by ${grown / MB} MB`);
    resume(sleeper);
    await until(() => pump.sent() === 200, 'the rest to be sent');
    await untilCounted(good, 201);
    const latencies = await pinging.stop();
    t.diagnostic(`${latencies.length} pings meanwhile, the slowest took ${latencies.at(-1)?.toFixed(0)} ms`);
    assert.ok((latencies.at(-1) as number) < 3_000);
  });

  test(`a sender with asyncDist fills the backlog until the connection closes with overload, ${where}`, async (t) => {
    const victim = await startVictim(t, { threads, limits: { backlogBytesMax: 30 * MB } });
    const good = await startGood(t, victim);
    const sleeper = await startSleeper(t, victim, good);
    await ask(good, 'echo', 1);
    const before = await memoryOf(good);
    pause(sleeper);
    const pump = startPump(good, 400, true);
    await until(() => pump.sent() === 400, 'all to be sent');
    await victim.program.printed(new RegExp(`^event down ${SLEEPER} overload$`, 'm'));
    const grown = (await memoryOf(good)) - before;
    t.diagnostic(`memory grew by ${(grown / MB).toFixed(1)} MB`);
    assert.ok(grown < 320 * MB, `memory grew by ${grown / MB} MB`);
    resume(sleeper);
  });

  test(`all DOWN signals to a paused node arrive when it resumes, ${where}`, async (t) => {
    const victim = await startVictim(t, {});
    const node = await startGood(t, victim, { threads });
    const sleeper = await startSleeper(t, victim, node);
    await node.run(async (self) => {
      const watched = Array.from({ length: 500 }, () => self.spawn(waitAndExit));
      for (const pid of watched) self.send(at('watcher', SLEEPER), tuple(self.pid, pid));
      for (const _ of watched) assert.equal(await self.receive(TIMEOUT), atom('watching'));
      pause(sleeper);
      // Exceed the high-water mark with asyncDist, so that this process can still tell the others to exit.
      self.setAsyncDist(true);
      for (let i = 0; i < 20; i++) self.send(at('tally', SLEEPER), 'x'.repeat(MB));
      for (const pid of watched) self.send(pid, atom('over'));
      for (const pid of watched) await untilDead(self, pid);
      resume(sleeper);
      for (const _ of watched) {
        const message = (await self.receive((term) => isTagged(term, atom('down'), 2), TIMEOUT)) as readonly unknown[];
        assert.equal(message[1], atom('over'));
      }
    });
    await untilCounted(node, 21);
  });

  test(`a suspended sender receives a DOWN message when the paused node times out, ${where}`, async (t) => {
    const netTicktimeMs = 2_000;
    const victim = await startVictim(t, { netTicktimeMs });
    const node = await startGood(t, victim, { threads, netTicktimeMs });
    const sleeper = await startSleeper(t, victim, node, { netTicktimeMs });
    await node.run(async (self) => {
      const ref = self.monitor(at('tally', SLEEPER));
      pause(sleeper);
      for (let i = 0; i < 20; i++) self.send(at('tally', SLEEPER), 'x'.repeat(MB));
      const from = performance.now();
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
      assert.ok(performance.now() - from < 1.25 * netTicktimeMs + 10_000);
    });
    resume(sleeper);
  });

  test(`sendNosuspend and drained report that a node is not reading, ${where}`, async (t) => {
    const victim = await startVictim(t, {});
    const node = await startGood(t, victim, { threads });
    const sleeper = await startSleeper(t, victim, node);
    const to = at('tally', SLEEPER);
    await node.run(async (self) => {
      await self.drained();
      assert.equal(self.sendNosuspend(to, 'small'), true);
      pause(sleeper);
      let taken = 1;
      while (taken < 100 && self.sendNosuspend(to, 'x'.repeat(MB))) {
        taken += 1;
        await delay(20);
      }
      assert.ok(taken > 1 && taken < 30, `${taken} messages were accepted`);
      assert.equal(await self.receive({ timeoutMs: 1, otherwise: 'not held' }), 'not held');
      self.send(to, 'x'.repeat(MB));
      let drained = false;
      const whenDrained = self.drained().then(() => (drained = true));
      await delay(300);
      assert.equal(drained, false);
      resume(sleeper);
      await whenDrained;
      assert.equal(self.sendNosuspend(to, 'again'), true);
      self.send(to, tuple(self.pid));
      assert.equal(await self.receive(TIMEOUT), taken + 3);
    });
  });
}

async function waitAndExit(self: Self): Promise<void> {
  self.exit(await self.receive());
}

async function untilDead(self: Self, pid: Pid): Promise<void> {
  while (self.isAlive(pid)) await delay(1);
}

test('a connection that is far over the backlog limit is closed once', async (t) => {
  const victim = await startVictim(t, {});
  const node = await startGood(t, victim, { threads: 0, limits: { backlogBytesMax: 5 * MB } });
  const sleeper = await startSleeper(t, victim, node);
  await node.connect(SLEEPER);
  const closes = t.mock.method(Socket.prototype, 'destroySoon');
  pause(sleeper);
  await node.run((self) => {
    self.setAsyncDist(true);
    for (let i = 0; i < 1000; i++) self.send(at('nobody', SLEEPER), 'x'.repeat(60_000));
  });
  await until(() => !node.nodes().includes(SLEEPER), 'the end of the connection');
  await delay(0);
  assert.equal(closes.mock.callCount(), 1);
  resume(sleeper);
});

test('the queue of messages that wait for a connection is bounded', async (t) => {
  const limits = { backlogBytesMax: 5 * MB };
  const nowhere = await LocalNode.start({
    name: 'waiting@127.0.0.1',
    cookie: COOKIE,
    threads: 0,
    limits,
    resolve: () => new Promise<never>(() => undefined),
  });
  t.after(() => nowhere.stop());
  const reasons: string[] = [];
  nowhere.on('unreachable', (_name, reason) => reasons.push(reason));
  await nowhere.run((self) => {
    for (let i = 0; i < 7; i++) self.send(at('x', 'nobody@127.0.0.1'), 'x'.repeat(MB));
  });
  await until(() => reasons.length > 0, 'the queue to be dropped');
  assert.deepEqual(reasons, ['overload']);
});
