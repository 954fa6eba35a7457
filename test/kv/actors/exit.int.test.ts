/** A script that only sends. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { startProgram } from '../../kit/programs.ts';
import { unlessSoak } from '../../kit/soak.ts';

test(
  'a script that sends messages and stops its node exits, with no timer left to wait for',
  { skip: unlessSoak },
  async (t) => {
    const program = startProgram(t, process.execPath, [
      fileURLToPath(new URL('./sending-program.js', import.meta.url)),
    ]);
    assert.deepEqual([await program.ended(), program.output()], [0, '[]\n']);
  },
);
