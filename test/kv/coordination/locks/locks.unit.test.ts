/** Locks on three nodes: one holder at a time, served in the order of asking, free when the holder has ended. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, withLocks, type Hold } from '../../../../kv/index.ts';
import { localBucket } from '../../../../kv/bucket/local.ts';
import { encodeKey } from '../../../../kv/key.ts';
import { LOCK_BUCKET } from '../../../../kv/locks/messages.ts';
import { ticketsOf } from '../../../../kv/paxos/tickets.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { atom, Exit, isDown, spawn, tuple, type Pid } from '../../../../runtime/index.ts';
import { eventually } from '../../kit/cluster-inside.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';
import { QUEUED_MAX } from '../../../../kv/locks/waiting-room.ts';

const cluster = new ThreeNodes();
const { on } = cluster;
let count = 0;

function newKey(): unknown {
  count += 1;
  return tuple(atom('key'), count);
}

/** A process that has the lock until it is told to go on. */
async function holder(number: number, key: unknown): Promise<{ readonly pid: Pid; readonly hold: Hold }> {
  return on(number, async () => {
    let onHeld: (hold: Hold) => void = () => undefined;
    const held = new Promise<Hold>((resolve) => (onHeld = resolve));
    const pid = spawn(async (self) => {
      onHeld(await Paxtor.lock(key));
      await self.receive();
    });
    return { pid, hold: await held };
  });
}

/** Who holds the lock or waits for it, as the first node's acceptor has it. */
function queueLength(key: unknown): number {
  const encoded = encodeKey(key);
  const acceptor = localBucket(cluster.nodes[0].node.scheduler, LOCK_BUCKET)?.acceptor;
  assert.ok(encoded.ok && acceptor);
  return ticketsOf(acceptor.core.keys.get(encoded.value)?.cell ?? null).length;
}

/** Asks without waiting whether somebody has the lock. */
function isFree(number: number, key: unknown): Promise<boolean> {
  return on(number, () => withLock(key, { ifAvailable: true }, (hold) => hold !== null));
}

test('one process at a time has a lock, on whichever node, and every grant has a higher token', async () => {
  const key = newKey();
  const tokens: string[] = [];
  let inside = 0;
  const work = async (): Promise<void> => {
    await using hold = await Paxtor.lock(key);
    inside += 1;
    assert.equal(inside, 1);
    tokens.push(hold.token);
    await new Promise((resolve) => setImmediate(resolve));
    inside -= 1;
  };
  await Promise.all(Array.from({ length: 30 }, (_, i) => on((i % 3) + 1, work)));
  assert.equal(tokens.length, 30);
  assert.deepEqual(tokens, [...new Set(tokens)].sort());
});

test('waiters are served in the order of asking', async () => {
  const key = newKey();
  const order: number[] = [];
  const { pid } = await holder(1, key);
  const waiting: Promise<unknown>[] = [];
  for (let i = 0; i < 9; i++) {
    waiting.push(on((i % 3) + 1, () => withLock(key, () => void order.push(i))));
    // the next one asks when this one stands in the queue
    await eventually(() => queueLength(key) === i + 2);
  }
  await on(1, async (self) => self.exit(pid, Exit.kill));
  await Promise.all(waiting);
  assert.deepEqual(order, [0, 1, 2, 3, 4, 5, 6, 7, 8]);
});

test('a process that has a lock gets it again at once, and it is free when all its holds are released', async () => {
  const key = newKey();
  await on(1, async () => {
    const first = await Paxtor.lock(key);
    const second = await Paxtor.lock(key);
    assert.equal(first.token, second.token);
    await first.release();
    await first.release();
    assert.deepEqual([first.state, second.state], ['released', 'held']);
    assert.equal(await isFree(2, key), false);
    await second.release();
    assert.equal(await isFree(2, key), true);
  });
});

test('calls at once of one process share the lock, and one that gives up takes nothing from the other', async () => {
  const key = newKey();
  const { pid } = await holder(2, key);
  await on(1, async (self) => {
    const controller = new AbortController();
    const first = Paxtor.lock(key, { signal: controller.signal });
    const second = Paxtor.lock(key);
    controller.abort();
    await assert.rejects(first, (error) => hasCode(error, 'aborted'));
    self.exit(pid, Exit.kill);
    await (await second).release();
  });
  assert.equal(await isFree(3, key), true);
});

test('a lock that is given back while the same process asks for it again is asked for anew', async () => {
  const key = newKey();
  await on(1, async () => {
    for (let i = 0; i < 20; i++) {
      const first = await Paxtor.lock(key);
      const next = Paxtor.lock(key);
      await first.release();
      const second = await next;
      assert.notEqual(second.state, 'released');
      assert.equal(await isFree(2, key), false);
      await second.release();
    }
  });
});

test('each call of a process waits no longer than it said, also where another one waits already', async () => {
  const key = newKey();
  const { pid } = await holder(2, key);
  await on(1, async (self) => {
    const first = Paxtor.lock(key);
    await assert.rejects(Paxtor.lock(key, { timeoutMs: 50 }), (error) => hasCode(error, 'timeout'));
    await assert.rejects(Paxtor.lock(key, { signal: AbortSignal.timeout(50) }), (error) => hasCode(error, 'aborted'));
    self.send(pid, 'go on');
    await (await first).release();
  });
});

test('a holder that stood still is not sure any more until the members were heard', async () => {
  await on(1, async () => {
    const hold = await Paxtor.lock(newKey());
    await new Promise((resolve) => setTimeout(resolve, 1));
    const untilMs = performance.now() + 500;
    while (performance.now() < untilMs);
    assert.deepEqual([hold.state, hold.remainingMs()], ['doubtful', 0]);
    await eventually(() => hold.state === 'held');
    await hold.release();
  });
});

test('the end of a process frees its locks, and those that it waits for', async () => {
  const [key, other] = [newKey(), newKey()];
  const { pid } = await holder(1, key);
  const { pid: second } = await holder(2, other);
  const waiter = await on(1, async () => spawn(async () => void (await Paxtor.lock(other))));
  await eventually(() => queueLength(other) === 2);
  await on(3, async (self) => {
    self.exit(pid, Exit.kill);
    self.exit(waiter, Exit.kill);
    await (await Paxtor.lock(key)).release();
  });
  await eventually(() => queueLength(other) === 1);
  await on(3, async (self) => self.exit(second, Exit.kill));
  await eventually(() => queueLength(other) === 0);
});

test('of a crowd that wants one lock a part is in the queue; all have their turn, in order, or give up', async () => {
  const key = newKey();
  const { pid } = await holder(2, key);
  const numbers = Array.from({ length: 600 }, (_, i) => i);
  const [patient, served] = [numbers.filter((i) => i % 3 !== 0), [] as number[]];
  const impatient = new AbortController();
  const work = (i: number): Promise<void> =>
    withLock(key, patient.includes(i) ? {} : { signal: impatient.signal }, () => void served.push(i));
  const crowd = on(1, () => Promise.allSettled(numbers.map(work)));
  await eventually(() => queueLength(key) === 1 + QUEUED_MAX);
  impatient.abort();
  await eventually(() => queueLength(key) === 1 + QUEUED_MAX);
  await on(3, async (self) => self.exit(pid, Exit.kill));
  assert.equal((await crowd).filter(({ status }) => status === 'rejected').length, 200);
  assert.deepEqual(served, patient);
});

test('what a process does withLock ends with it, whatever it waits for', async () => {
  const [held, wanted] = [newKey(), newKey()];
  const { pid: other } = await holder(2, wanted);
  const pids = await on(1, async () => {
    let onHeld: () => void = () => undefined;
    const isHeld = new Promise<void>((resolve) => (onHeld = resolve));
    const works = spawn((self) => withLock(held, () => (onHeld(), self.receive())));
    const waits = spawn((self) => withLock(wanted, () => self.receive()));
    await isHeld;
    return [works, waits];
  });
  await eventually(() => queueLength(wanted) === 2);
  await on(3, async (self) => {
    for (const pid of pids) self.exit(pid, 'kill');
    await withLock(held, () => undefined);
  });
  await eventually(() => queueLength(wanted) === 1);
  await on(3, async (self) => self.exit(other, 'kill'));
  await on(3, () => withLock(wanted, () => undefined));
});

test('lock outside of a process is refused with a word about withLock', async () => {
  await assert.rejects(Paxtor.lock('x'), (error) => hasCode(error, 'no_process') && /withLock/.test(String(error)));
});

test('shared holders have a lock together, an exclusive one alone, and nobody passes one who waits', async () => {
  const key = newKey();
  const events: string[] = [];
  const ask = (number: number, name: string, mode: 'shared' | 'exclusive', until: Promise<void>): Promise<void> =>
    on(number, () =>
      withLock(key, { mode }, async () => {
        events.push(`${name} begins`);
        await until;
        events.push(`${name} ends`);
      }),
    );
  let end: () => void = () => undefined;
  const open = new Promise<void>((resolve) => (end = resolve));
  const readers = [ask(1, 'r1', 'shared', open), ask(2, 'r2', 'shared', open)];
  await eventually(() => events.length === 2);
  const writer = ask(3, 'w', 'exclusive', Promise.resolve());
  await eventually(() => queueLength(key) === 3);
  const late = ask(1, 'r3', 'shared', Promise.resolve());
  await eventually(() => queueLength(key) === 4);
  assert.equal(events.length, 2);
  end();
  await Promise.all([...readers, writer, late]);
  assert.deepEqual(events.slice(-4), ['w begins', 'w ends', 'r3 begins', 'r3 ends']);
});

test('a semaphore lets so many in', async () => {
  const key = newKey();
  const seen: number[] = [];
  let inside = 0;
  const work = async (): Promise<void> => {
    inside += 1;
    seen.push(inside);
    await eventually(() => seen.includes(3));
    await new Promise((resolve) => setTimeout(resolve, 2));
    inside -= 1;
  };
  await Promise.all(Array.from({ length: 24 }, (_, i) => on((i % 3) + 1, () => withLock(key, { permits: 3 }, work))));
  assert.equal(Math.max(...seen), 3);
});

test('who gives up waiting leaves the queue: by time, and by a signal', async () => {
  const key = newKey();
  const { pid } = await holder(1, key);
  const never = (): never => assert.fail('it never had the lock');
  await assert.rejects(
    on(2, () => withLock(key, { timeoutMs: 20 }, never)),
    (error) => hasCode(error, 'timeout'),
  );
  const cause = new Error('no time');
  const waits = on(2, async () => {
    const controller = new AbortController();
    const waiting = withLock(key, { signal: controller.signal }, never);
    await eventually(() => queueLength(key) === 2);
    controller.abort(cause);
    await waiting;
  });
  await assert.rejects(waits, (error) => hasCode(error, 'aborted') && (error as Error).cause === cause);
  await eventually(() => queueLength(key) === 1);
  await on(1, async (self) => self.exit(pid, Exit.kill));
});

test('a stolen lock is lost at once: the holder is told, and its process ends', async () => {
  const key = newKey();
  const { pid, hold } = await holder(1, key);
  const token = await on(2, async (self) => {
    const ref = self.monitor(pid);
    const stolen = await withLock(key, { steal: true }, async (own) => {
      const { reason } = await self.receive(isDown(ref));
      assert.deepEqual(reason, tuple(atom('lock_lost'), key));
      return own.token;
    });
    return stolen;
  });
  assert.ok(token > hold.token);
  assert.equal(hold.state, 'lost');
  assert.ok(hold.signal.aborted && hasCode(hold.signal.reason, 'lock_lost'));
});

test('who loses the lock while it works is told by a rejection, and the result of the work is not given', async () => {
  const key = newKey();
  const work = on(1, () =>
    withLock(key, ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve))),
  );
  const seen = assert.rejects(work, (error) => hasCode(error, 'lock_lost'));
  await eventually(() => queueLength(key) === 1);
  await on(2, () => withLock(key, { steal: true }, () => undefined));
  await seen;
});

test('an error of the own code comes through, and the lock is free', async () => {
  const key = newKey();
  const error = new Error('on purpose');
  const work = (): never => {
    throw error;
  };
  await assert.rejects(
    on(1, () => withLock(key, work)),
    error,
  );
  assert.equal(await isFree(2, key), true);
});

test('several locks at once: all of them or none, and nobody waits for ever, whatever the order', async () => {
  const keys = [newKey(), newKey(), newKey()];
  const inside = new Map(keys.map((key) => [key, 0]));
  const work = async (wanted: readonly string[]): Promise<void> =>
    withLocks(wanted, async (holds) => {
      assert.deepEqual(
        holds.map(({ key }) => key),
        wanted,
      );
      for (const key of wanted) assert.equal(inside.set(key, (inside.get(key) as number) + 1).get(key), 1);
      await new Promise((resolve) => setImmediate(resolve));
      for (const key of wanted) inside.set(key, 0);
    });
  const [a, b, c] = keys as [string, string, string];
  const orders = [
    [a, b],
    [b, a],
    [c, b, a],
    [b, c],
    [c, a],
    [a, c],
  ];
  await Promise.all(Array.from({ length: 60 }, (_, i) => on((i % 3) + 1, () => work(orders[i % 6] as string[]))));

  const { pid } = await holder(1, b);
  const options = { ifAvailable: true } as const;
  assert.equal(await on(2, () => withLocks([a, b, c], options, (holds) => holds)), null);
  await assert.rejects(
    on(2, () => withLocks([c, b, a], { timeoutMs: 50 }, () => undefined)),
    (error) => hasCode(error, 'timeout'),
  );
  for (const key of [a, c]) assert.equal(await isFree(3, key), true);
  await on(1, async (self) => self.exit(pid, Exit.kill));
  await on(2, () => withLocks([a, a], ([first, second]) => assert.equal(first, second)));
});

test('one of several locks is lost while the others are waited for: nothing runs, and nothing is kept', async () => {
  const [first, second] = [newKey(), newKey()].sort() as [string, string];
  const { pid } = await holder(1, second);
  let hasRun = false;
  const work = on(2, () => withLocks([second, first], () => void (hasRun = true)));
  const seen = assert.rejects(work, (error) => hasCode(error, 'lock_lost'));
  await eventually(() => queueLength(second) === 2);
  await on(3, () => withLock(first, { steal: true }, () => undefined));
  await seen;
  await on(1, async (self) => self.exit(pid, Exit.kill));
  for (const key of [first, second]) await on(3, () => withLock(key, () => undefined));
  assert.equal(hasRun, false);
});

test('wrong options are refused by name', async () => {
  const refused = (options: object, text: RegExp): Promise<void> =>
    assert.rejects(
      withLock('x', options as never, () => undefined),
      (error) => hasCode(error, 'invalid_value') && text.test(String(error)),
    );
  await refused({ mod: 'shared' }, /there is no option mod/);
  await refused({ mode: 'none' }, /mode must be/);
  await refused({ permits: 0 }, /permits must be/);
  await refused({ permits: 2, mode: 'shared' }, /give mode or permits/);
  await refused({ ifAvailable: true, steal: true }, /cannot be asked for together/);
  await refused({ timeoutMs: -1 }, /timeoutMs must be/);
  await refused({ takeover: 'soon' }, /takeover must be/);
  const wrong = [
    withLock('x', (() => undefined) as never, { ifAvailable: true } as never),
    withLock(undefined, () => undefined),
    Paxtor.lock('x', { self: 5 } as never),
    Paxtor.query(5 as never),
  ];
  for (const one of wrong) await assert.rejects(one, (error) => hasCode(error, 'invalid_value'));
  await assert.rejects(
    withLock(
      () => undefined,
      () => undefined,
    ),
    (error) => hasCode(error, 'invalid_value'),
  );
});
