/** More calls in one turn than fit into the heap. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startProgram } from '../../../kit/programs.ts';
import { isSoak } from '../../../kit/soak.ts';

/** The thread is blocked for longer than the lease, so the renewals reach it behind the replies to the flood. */
const BLOCK = 'setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6000));';

interface Flood {
  readonly call: string;
  readonly before?: string;
}

const FLOODS: Record<string, Flood> = {
  withLock: { call: `withLock(i % 20 === 0 ? 'one' : i, () => 1)`, before: BLOCK },
  'locks.request': { call: 'locks.request(`${i}`, () => 1)' },
  once: { call: 'once(i, () => 1)' },
  'leader.current': { call: 'leader.current(i)' },
  send: { call: 'counters.send(`${i}`).add()' },
  peek: { call: 'counters.peek(`${i}`)' },
};

const programOf = ({ call, before = '' }: Flood): string => `
  import * as library from '${new URL('../../../../kv/index.js', import.meta.url).href}';
  const { Actor, actors, leader, locks, once, startQuorate, withLock } = library;
  const quorate = await startQuorate({ dataDir: null, logger: false });
  const counters = actors('counter', class extends Actor { state = {}; add() {} }, { host: false });
  const [ran, codeOf] = [() => 'ran', (error) => (error.cause ?? error).code];
  const call = (_, i) => ${call}.then(ran, codeOf);
  const results = await withLock('kept', () => {
    ${before}
    return Promise.all(Array.from({ length: 100_000 }, call));
  });
  console.log([...new Set(results)].join(), await call(null, 0));
  await quorate.stop();
`;

/** Outside the soak tier, one flood tests the locks and one tests the actors. */
const QUICK = ['withLock', 'send'];

for (const [name, flood] of Object.entries(FLOODS).filter(([call]) => isSoak || QUICK.includes(call)))
  test(`100,000 calls of ${name} run or are refused, and cost neither a small heap nor the lease`, async (t) => {
    const args = ['--max-old-space-size=256', '--input-type=module', '-e', programOf(flood)];
    const program = startProgram(t, process.execPath, args);
    await program.printed(/ran\n/, 180_000);
    assert.deepEqual([await program.ended(), program.output()], [0, 'ran,overloaded ran\n']);
  });
