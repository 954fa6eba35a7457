/** A call goes to the next singleton only if the former has not begun it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { Exit } from '../../../../runtime/index.ts';
import { GenServer } from '../../../../supervisors/index.ts';

test('not when that has ended with noproc, as by passing on the reason of a DOWN', () =>
  simulate({ seed: 1 }, async (cluster) => {
    let done = 0;
    class Payer extends GenServer {
      override handleCall(): never {
        done += 1;
        return this.self.exit(Exit.noproc);
      }
    }
    const called = cluster.node('n1').run(() => GenServer.call(Paxtor.name('payer', Payer), 'pay'));
    await assert.rejects(called, { code: 'exit' });
    assert.equal(done, 1);
  }));
