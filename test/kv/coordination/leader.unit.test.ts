/** Elections: one leads at a time, and all observe the same leaders in the same order. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { leader, Paxtor, withLock, type Leadership, type Proclaimed, type Quorate } from '../../../kv/index.ts';
import { atom, Exit, tuple } from '../../../runtime/index.ts';
import { eventually, settled } from '../kit/cluster-inside.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';

const cluster = new ThreeNodes();
const { on } = cluster;

/** Leads in a process of its own on that node, until `end` is called. */
async function lead(number: number, name: string, value: unknown): Promise<{ leadership: Leadership; end(): void }> {
  const { node } = cluster.nodes[number - 1] as Quorate;
  return new Promise((resolve, reject) => {
    const pid = node.spawn(async (self) => {
      try {
        const leadership = await leader.campaign(name, value);
        resolve({ leadership, end: () => void node.run(async (other) => other.exit(pid, Exit.kill)) });
        await self.receive();
      } catch (error) {
        reject(error as Error);
      }
    });
  });
}

/** All that is observed on a node until `last` is said. */
function observed(number: number, name: string, last: unknown): Promise<readonly Proclaimed[]> {
  return on(number, async () => {
    const all: Proclaimed[] = [];
    for await (const one of leader.observe(name)) {
      all.push(one);
      if (one.value === last) break;
    }
    return all;
  });
}

test('one leads at a time; every node observes every leader, and what each says, in one order', async () => {
  const everything = [1, 2, 3].map((n) => observed(n, 'many', 'end'));
  let leading = 0;
  const campaigns = Array.from({ length: 18 }, async (_, i) =>
    on(1 + (i % 3), async () => {
      await using leadership = await leader.campaign('many', `${i}`);
      leading += 1;
      assert.equal(leading, 1);
      await Promise.all([leadership.proclaim(`${i} again`), leadership.proclaim(`${i} still`)]);
      leading -= 1;
    }),
  );
  await Promise.all(campaigns);
  await on(1, async () => (await leader.campaign('many', 'end')).resign());
  const [first, ...others] = await Promise.all(everything);
  assert.ok(first !== undefined);
  for (const other of others) assert.deepEqual(other, first);
  assert.deepEqual(
    first.map(({ number }) => number),
    Array.from({ length: 3 * 18 + 1 }, (_, i) => i + 1),
  );
  for (let i = 0; i < 3 * 18; i += 3) {
    const said: readonly Proclaimed[] = first.slice(i, i + 3);
    const value = String(said[0]?.value);
    assert.deepEqual(
      said.map((one) => one.value),
      [value, `${value} again`, `${value} still`],
    );
    assert.equal(new Set(said.map(({ token }) => token)).size, 1);
    assert.ok((said[0]?.token ?? '') < (first[i + 3]?.token ?? ''));
    assert.equal(said[0]?.node, cluster.name(1 + (Number(value) % 3)));
  }
});

test('who observes is told of the present leader at first, and not of one that is gone', async () => {
  const gone = await lead(1, 'present', 'gone');
  await gone.leadership.resign();
  const old = await lead(3, 'present', 'old');
  await old.leadership.proclaim('present');
  await on(2, async () => {
    const events = leader.observe('present');
    assert.equal((await events.next()).value?.value, 'present');
    const next = lead(1, 'present', 'next');
    old.end();
    assert.equal((await events.next()).value?.value, 'next');
    await (await next).leadership.resign();
    const later = leader.observe('present').next();
    await on(1, () => leader.campaign('present', 'last'));
    assert.equal((await later).value?.value, 'last');
    assert.equal((await events.next()).value?.value, 'last');
  });
});

test('whoever loses the lock learns it, and cannot say anything any more', async () => {
  const { leadership } = await lead(1, 'robbed', 'first');
  await withLock(tuple(atom('$leader'), 'robbed'), { steal: true }, () =>
    eventually(() => leadership.hold.signal.aborted),
  );
  await assert.rejects(leadership.proclaim('too late'), { code: 'lock_lost' });
  await leadership.resign();
});

test('a leader whose node dies is followed by the next one', async () => {
  await lead(3, 'dies', 'first');
  const next = lead(1, 'dies', 'second');
  const seen = observed(2, 'dies', 'second');
  await cluster.crash(cluster.nodes[2]);
  await next;
  assert.equal((await seen).at(-1)?.node, cluster.name(1));
  cluster.nodes[2] = await cluster.start(3);
  await settled(...cluster.nodes);
});

test('giving up, and a value that is too large, leave nobody waiting', async () => {
  const { leadership } = await lead(1, 'given up', 'first');
  await on(2, async () => {
    await assert.rejects(leader.campaign('given up', 1, { timeoutMs: 10 }), { code: 'timeout' });
    await assert.rejects(leader.campaign('given up', 'x'.repeat(20_000)), { code: 'invalid_value', message: /16384/ });
    await assert.rejects(
      leadership.proclaim(() => 1),
      { code: 'invalid_value' },
    );
  });
  const events = leader.observe('given up');
  assert.equal((await events.next()).value?.value, 'first');
  const pending = events.next();
  await events.return?.();
  assert.deepEqual(await pending, { done: true, value: undefined });
  await leadership.resign();
  // the members tell what they know: one may not have heard of the end yet
  await eventually(async () => {
    const left = await on(1, () => Paxtor.query({ prefix: tuple(atom('$leader'), 'given up') }));
    return left.length === 0;
  });
});
