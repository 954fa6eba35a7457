/** Makes 100,000 calls in one turn while it holds a lock. Its optional argument is a Postgres URL. */
import assert from 'node:assert/strict';
import { kv, PaxosKV, startQuorate, withLock } from '../../../kv/index.ts';

const [postgres] = process.argv.slice(2);
const LARGE = 'x'.repeat(100_000);

async function firstEvent(key: string): Promise<void> {
  for await (const _ of kv.watch(key)) return;
}

const CALLS: Readonly<Record<string, (i: number) => Promise<unknown>>> = {
  set: (i) => kv.set(`key ${i % 10}`, LARGE),
  put: () => PaxosKV.put('once', LARGE).then((put) => put.ok || Promise.reject({ code: put.error })),
  update: () => kv.update<number>('count', (count) => (count ?? 0) + 1, { timeoutMs: 500 }),
  watch: () => firstEvent('key 0'),
  list: () => kv.list({ prefix: 'missing' }).next(),
};

const quorate = await startQuorate({ ...(postgres === undefined ? { dataDir: null } : { postgres }), logger: false });
await quorate.ready();
await withLock('held', async (lock) => {
  for (const [name, call] of Object.entries(CALLS)) {
    const codes = new Set<string>();
    const note = ({ code }: { code: string }): void => void codes.add(code);
    await Promise.all(Array.from({ length: 100_000 }, (_, i) => call(i).then(() => undefined, note)));
    console.log(name, codes);
    assert.ok(codes.has('overloaded'));
    assert.ok(!lock.signal.aborted);
    assert.equal(await kv.set('after', name), name);
  }
});
await firstEvent('after');
await quorate.stop();
