/** More lock requests than fit into the heap. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startProgram } from '../../../kit/programs.ts';

const PROGRAM = `
  import { startQuorate, withLock } from '${new URL('../../../../kv/index.js', import.meta.url).href}';
  const quorate = await startQuorate({ dataDir: null, logger: false });
  const call = (_, i) => withLock(i % 20 === 0 ? 'one' : i, () => 'ran').catch(({ code }) => code);
  const results = await withLock('kept', () => Promise.all(Array.from({ length: 100_000 }, call)));
  console.log([...new Set(results)].join(), await call(null, 0));
  await quorate.stop();
`;

test('100,000 calls in one turn run or are refused, and cost neither a small heap nor the lease', async (t) => {
  const program = startProgram(t, process.execPath, ['--max-old-space-size=256', '--input-type=module', '-e', PROGRAM]);
  await program.printed(/ran\n/, 120_000);
  assert.deepEqual([await program.ended(), program.output()], [0, 'ran,overloaded ran\n']);
});
