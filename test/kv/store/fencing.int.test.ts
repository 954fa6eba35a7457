/** Tests that fenced writes keep a paused holder from overwriting its successor's writes, from any thread. */
import assert from 'node:assert/strict';
import { describe, mock, test } from 'node:test';
import { CASPaxos, kv, PaxosKV, Paxtor, withLock, type Hold, type StoreError } from '../../../kv/index.ts';
import { localBucket } from '../../../kv/bucket/context.ts';
import type { LockHold } from '../../../kv/coordination/locks/hold.ts';
import { isPurgeable } from '../../../kv/paxos/change.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { assertResult } from '../../kit/results.ts';
import { eventually } from '../kit/in-process-cluster.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';

const NOT_FOUND = { ok: false, error: 'not_found', outcome: 'not-applied' };

const cluster = new ThreeNodes({ leaseMs: 60_000 });
const { on, newKey, withPath } = cluster;

function fails(code: string): (error: unknown) => boolean {
  return (error) => hasCode(error, code) && (error as StoreError).outcome === 'not-applied';
}

function steal<T>(number: number, lock: unknown, fn: (hold: Hold) => Promise<T>): Promise<T> {
  return on(number, () => withLock(lock, { steal: true }, fn));
}

/** Node 2 steals the lock and runs `next`. Then node 1, which has not learned of the loss, runs `late`. */
async function whilePaused<T>(next: (hold: Hold) => Promise<unknown>, late: (hold: Hold) => Promise<T>): Promise<T> {
  const lock = newKey();
  const work = async (hold: Hold): Promise<T> => {
    const { mock: events } = mock.method(hold as LockHold, 'onEvent', () => undefined);
    try {
      await steal(2, lock, next);
      await eventually(() => events.callCount() > 0);
      assert.notEqual(hold.state, 'lost');
      return await late(hold);
    } finally {
      (hold as LockHold).lose('lock_stolen');
    }
  };
  return on(1, async () => {
    let working: Promise<T> | null = null;
    await assert.rejects(
      withLock(lock, (hold) => (working = work(hold))),
      { code: 'lock_lost' },
    );
    return working as unknown as Promise<T>;
  });
}

/** Every way to write a register. */
const writes: Readonly<Record<string, (key: string, holding?: Hold) => Promise<unknown>>> = {
  set: (key, holding) => kv.set(key, 'late', optionsOf(holding)),
  update: (key, holding) => kv.update(key, () => 'late', optionsOf(holding)),
  changeQuery: (key, holding) =>
    CASPaxos.changeQuery(
      key,
      () => 'late',
      () => null,
      optionsOf(holding),
    ),
  compareAndSet: (key, holding) => kv.compareAndSet(key, 'next', 'late', optionsOf(holding)),
  delete: (key, holding) => kv.delete(key, optionsOf(holding)),
  touch: (key, holding) => kv.touch(key, { ...optionsOf(holding), until: PaxosKV.now() + 60_000 }),
};

function optionsOf(holding: Hold | undefined): { readonly holding?: Hold } {
  return holding === undefined ? {} : { holding };
}

for (const way of ['here', 'elsewhere'] as const) {
  describe(`a holder that resumes after a pause (${way})`, () => {
    for (const [name, write] of Object.entries(writes)) {
      test(`is fenced in ${name}, but only with the option holding`, async () => {
        const [guarded, unfenced] = [newKey(), newKey()];
        await withPath(way, () =>
          whilePaused(
            async (holding) => {
              await kv.set(guarded, 'next', { holding });
              await kv.set(unfenced, 'next', { holding });
            },
            async (holding) => {
              await assert.rejects(write(guarded, holding), fails('fenced'));
              await write(unfenced);
            },
          ),
        );
        assert.equal(await kv.get(guarded), 'next');
        if (name !== 'touch') assert.notEqual(await kv.get(unfenced), 'next');
      });
    }

    test('is refused after its successor has fenced a key without writing it, even if the key does not exist', async () => {
      const [existing, fresh] = [newKey(), newKey()];
      await kv.set(existing, 'before');
      await withPath(way, () =>
        whilePaused(
          async (next) => {
            await next.fence(existing);
            await next.fence(fresh);
          },
          async (holding) => {
            for (const key of [existing, fresh]) {
              await assert.rejects(kv.set(key, 'late', { holding }), fails('fenced'));
              await assert.rejects(holding.fence(key), fails('fenced'));
            }
            assert.equal(await kv.update(fresh, () => null, { holding }), null, 'the update writes nothing');
            const put = await PaxosKV.put(fresh, 'late', { holding });
            assertResult(put, { ok: false, error: 'fenced', outcome: 'not-applied' });
          },
        ),
      );
      assert.equal(await kv.get(existing), 'before');
      assertResult(await PaxosKV.get(fresh), NOT_FOUND);
      assert.ok(!(await PaxosKV.keys()).includes(fresh));
      assertResult(await PaxosKV.put(fresh, 'anybody'), { ok: true, value: 'anybody' });
    });
  });
}

test('each holder can write repeatedly, and so can its successor', async () => {
  const [lock, key] = [newKey(), newKey()];
  for (const number of [1, 2, 3, 1]) {
    await on(number, async () => {
      await using holding = await Paxtor.lock(lock);
      await holding.fence(key);
      await kv.update<number>(key, (value) => (value ?? 0) + 1, { holding });
      await kv.update<number>(key, (value) => (value ?? 0) + 1, { holding });
    });
  }
  assert.equal(await kv.get(key), 8);
});

test('a key keeps its fencing record after a deletion or the end of its lifetime', async () => {
  const [deleted, ended] = [newKey(), newKey()];
  await whilePaused(
    async (holding) => {
      await kv.set(deleted, 'next', { holding });
      await kv.delete(deleted);
      const pid = cluster.nodes[1].node.spawn(async (self) => void (await self.receive()));
      await PaxosKV.put(ended, 'next', { holding, pid });
      cluster.nodes[1].node.send(pid, 'end');
      await eventually(async () => !(await PaxosKV.get(ended)).ok);
    },
    async (holding) => {
      for (const key of [deleted, ended]) {
        await assert.rejects(kv.set(key, 'late', { holding }), fails('fenced'));
        const cells = cluster.nodes.map(
          ({ node }) =>
            localBucket(node.scheduler, 'PaxosKV')?.acceptor?.core.keys.get(canonicalKey(key))?.cell ?? null,
        );
        assert.ok(cells.some((cell) => !isPurgeable(cell)));
      }
    },
  );
});

test('a write-once value is changed neither by fence nor by a late holder', async () => {
  const key = newKey();
  await whilePaused(
    async (holding) => {
      assertResult(await PaxosKV.put(key, 'next', { holding }), { ok: true, value: 'next' });
      await holding.fence(key);
    },
    async (holding) => {
      assertResult(await PaxosKV.put(key, 'late', { holding }), { ok: true, value: 'next' });
      await assert.rejects(kv.set(key, 'late', { holding }), fails('write_once'));
    },
  );
});

test('a write under another lock is refused until that lock fences the key', async () => {
  const [key, first, second] = [newKey(), newKey(), newKey()];
  await on(1, () => withLock(first, (holding) => kv.set(key, 1, { holding })));
  await on(1, () =>
    withLock(second, async (holding) => {
      await assert.rejects(kv.set(key, 2, { holding }), (error: StoreError) => {
        return fails('fenced')(error) && error.message.includes(first) && error.message.includes(second);
      });
      await holding.fence(key);
      await kv.set(key, 3, { holding });
    }),
  );
  assert.equal(await kv.get(key), 3);
});

test('a released, shared or invalid hold is refused', async () => {
  const key = newKey();
  const over = await on(1, () => withLock(key, (hold) => Promise.resolve(hold)));
  await assert.rejects(kv.set(key, 1, { holding: over }), fails('lock_lost'));
  await assert.rejects(kv.delete(key, { holding: over }), fails('lock_lost'));
  await assert.rejects(over.fence(key), fails('lock_lost'));
  assertResult(await PaxosKV.put(key, 1, { holding: over }), { ok: false, error: 'lock_lost', outcome: 'not-applied' });
  await on(1, async () => {
    const own = await Paxtor.lock(key);
    await using _other = await Paxtor.lock(key);
    await own.release();
    await assert.rejects(kv.set(key, 1, { holding: own }), fails('lock_lost'));
  });
  for (const options of [{ mode: 'shared' }, { permits: 2 }] as const) {
    await on(1, () =>
      withLock(newKey(), options, async (holding) => {
        await assert.rejects(kv.set(key, 1, { holding }), /must be an exclusive lock/);
        await assert.rejects(holding.fence(key), /must be an exclusive lock/);
        assertResult(await PaxosKV.put(key, 1, { holding }), { ok: false, error: 'invalid_value' });
      }),
    );
  }
  for (const holding of [null, 'lock', {}, { token: 'x' }] as unknown as Hold[])
    await assert.rejects(kv.set(key, 1, { holding }), fails('invalid_value'));
  assertResult(await PaxosKV.get(key), NOT_FOUND);
});
