/** Tests that the death of a thread is reported even while a blocked system call keeps the thread from ending. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Exit, isDown, LocalNode } from '../../../runtime/index.ts';

const MODULE = new URL('../../fixtures/pipe-readers.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 30_000 };

for (const [exported, reason] of Object.entries({ blocks: /^killed$/, fillsHeap: /^thread_exit.*out of memory/ })) {
  test(`a process that runs ${exported} on a named pipe exits with a reason that matches ${reason.source}`, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-pipe-'));
    const pipe = join(directory, 'pipe');
    execFileSync('mkfifo', [pipe]);
    const node = await LocalNode.start({ threads: 1, logger: false });
    t.after(() => {
      closeSync(openSync(pipe, 'r+'));
      rmSync(directory, { recursive: true });
      return node.stop();
    });
    await node.run(async (self) => {
      const [pid, ref] = await self.spawnMonitor(MODULE, exported, [pipe, self.pid], {
        isolated: true,
        memoryLimitMb: 64,
      });
      self.send(pid, 'now');
      assert.equal(await self.receive(TIMEOUT), 'reads');
      if (exported === 'blocks') self.exit(pid, Exit.kill);
      assert.match(String((await self.receive(isDown(ref), TIMEOUT)).reason), reason);
    });
  });
}
