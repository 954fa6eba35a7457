/** Tests `offload`, which runs a function on a separate thread. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { hasCode } from '../../../runtime/errors.ts';
import { atom, Exit, isDown, isTagged, LocalNode, offload, tuple } from '../../../runtime/index.ts';
import { float } from '../../../runtime/erlang/index.ts';
import { equalTerms } from '../../../runtime/term/equal.ts';
import { errorWith } from '../../kit/errors.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 60_000 };

for (const threads of [0, 2]) {
  describe(`offloaded work (threads: ${threads})`, () => {
    let node: LocalNode;
    before(async () => {
      node = await LocalNode.start({ threads, offloadThreads: 2 });
    });
    after(() => node.stop());

    test('offload returns the result without blocking the calling thread', async () => {
      let turns = 0;
      const ticking = setInterval(() => (turns += 1), 1);
      assert.equal(await node.offload(placed, 'fibonacci', [27]), 196_418);
      clearInterval(ticking);
      assert.ok(turns > 1, `the number of turns is below the minimum: ${turns}`);
    });

    test('arguments and results are passed as terms, like messages', () =>
      node.run(async (self) => {
        const terms = [atom('a'), tuple(1, 'b'), self.pid, 10n, new Map([[1, 2]]), new Date(5), undefined];
        assert.ok(equalTerms(await node.offload(placed, 'echoAll', terms), terms));
        assert.deepEqual(await node.offload(placed, 'echoAll', [float(1)]), [float(1)]);
        assert.ok(!equalTerms(await node.offload(placed, 'echoAll', terms), terms.toReversed()));
      }));

    test('offload rejects with the error that the function throws', () =>
      assert.rejects(node.offload(placed, 'fail'), (error: Error) => {
        assert.ok(error instanceof RangeError);
        assert.equal(error.message, 'out of range');
        return hasCode(error, 'too_far');
      }));

    test('a missing module, a missing function and an unsendable value each have their own error code', async () => {
      const missing = new URL('../nowhere.js', import.meta.url).href;
      await assert.rejects(
        node.offload(missing, 'f'),
        errorWith('module_not_found', { operation: 'offload', module: missing }),
      );
      await assert.rejects(node.offload(placed, 'nope'), (error) => hasCode(error, 'undef'));
      await assert.rejects(node.offload(placed, 'echoAll', [() => 1]), (error) => hasCode(error, 'not_sendable'));
      await assert.rejects(node.offload(placed, 'giveFunction'), (error) => hasCode(error, 'not_sendable'));
      await assert.rejects(node.offload(placed, 7 as never), (error) => hasCode(error, 'badarg'));
    });

    test('aborting stops an endless loop and cancels queued calls', async () => {
      const abort = new AbortController();
      const works = [1, 2, 3, 4].map(() => node.offload(placed, 'loopAtOnce', [], { signal: abort.signal }));
      const settled = Promise.allSettled(works);
      setTimeout(() => abort.abort(), 200);
      for (const { status, ...rest } of await settled) {
        assert.equal(status, 'rejected');
        assert.ok(hasCode((rest as { reason: unknown }).reason, 'aborted'));
      }
      await assert.rejects(node.offload(placed, 'loopAtOnce', [], { signal: abort.signal }), (error) =>
        hasCode(error, 'aborted'),
      );
      assert.equal(await node.offload(placed, 'fibonacci', [10]), 55);
    });

    test('a call is aborted when the calling process exits', () =>
      node.run(async (self) => {
        let outcome: unknown;
        const [pid, ref] = self.spawnMonitor(async () => {
          await offload(placed, 'loopAtOnce').catch((error: unknown) => (outcome = error));
        });
        setTimeout(() => self.exit(pid, Exit.kill), 200);
        assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.killed);
        assert.equal(await node.offload(placed, 'fibonacci', [10]), 55);
        assert.ok(hasCode(outcome, 'aborted'));
      }));

    test('a call rejects with thread_ended if its thread exits, and the next call succeeds', async () => {
      await assert.rejects(node.offload(placed, 'endThread'), (error) => hasCode(error, 'thread_ended'));
      assert.equal(await node.offload(placed, 'fibonacci', [10]), 55);
    });

    if (threads > 0) {
      test('processes on worker threads get the results and errors of their offloaded calls', () =>
        node.run(async (self) => {
          const outcome: unknown[] = [];
          for (const exported of ['fibonacci', 'fail', 'endThread', 'nope']) {
            await self.spawn(placed, 'offloadHere', [placed, exported, self.pid], { thread: 1 });
            const [, result] = (await self.receive((m) => isTagged(m, atom('offloaded')), TIMEOUT)) as unknown[];
            outcome.push(result);
          }
          assert.deepEqual(outcome, [6765, 'too_far', 'thread_ended', 'undef']);
        }));
    }
  });
}
