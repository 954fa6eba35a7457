/** No call, and no number of calls, takes down the host of an actor. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { startProgram } from '../../kit/programs.ts';

test('a host with a heap of 256 MB survives a huge state, 100,000 new actors and many large ones', async (t) => {
  const file = fileURLToPath(new URL('./small-heap-program.js', import.meta.url));
  const program = startProgram(t, process.execPath, ['--max-old-space-size=256', file]);
  assert.equal(await program.ended(), 0, program.output());
});
