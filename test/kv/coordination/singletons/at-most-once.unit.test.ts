/** A call goes to the next instance of a singleton only if the previous instance has not begun it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { Exit } from '../../../../runtime/index.ts';
import { GenServer } from '../../../../supervisors/index.ts';

test('a call is not repeated when the singleton exits with noproc while handling it', () =>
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

test('a call is not repeated when the node of the singleton crashes while handling it', () =>
  simulate({ seeds: 2 }, async (cluster) => {
    let begun = 0;
    class Hanging extends GenServer {
      override handleCall(): Promise<never> {
        begun += 1;
        return new Promise(() => undefined);
      }
    }
    const name = Paxtor.name('hanging', Hanging, {
      placement: () => 'n2@127.0.0.1',
      classId: `Hanging${cluster.seed}`,
    });
    const called = cluster.node('n1').run(() => GenServer.call(name, 'pay', { timeoutMs: 120_000 }));
    await cluster.until(() => begun === 1);
    cluster.crash('n2');
    await assert.rejects(called, { code: 'noconnection' });
    assert.equal(begun, 1);
  }));
