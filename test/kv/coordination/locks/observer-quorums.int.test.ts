/** Those who vouch for a holder and those who give it up share a member (10.9), also when the members change. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AcceptorEngine } from '../../../../kv/bucket/acceptor/acceptor-engine.ts';
import type { Beat } from '../../../../kv/bucket/beats.ts';
import { Cluster, withLock } from '../../../../kv/index.ts';
import { Queues } from '../../../../kv/locks/queues.ts';
import { simulate, type TestCluster } from '../../../../kv/testing/index.ts';
import { times } from '../../../kit/soak.ts';

const latencyMs = [1, 2] as const;

class Lock {
  /** Who had it, each time that somebody got it. */
  readonly seen: string[] = [];
  readonly #holders: Map<string, () => void> = new Map();
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  /** One after the other. Each keeps it until it is lost or released. */
  async ask(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const hold = ({ signal }: { readonly signal: AbortSignal }): Promise<unknown> =>
        new Promise<void>((resolve) => {
          signal.addEventListener('abort', () => resolve());
          this.seen.push([...this.#holders.set(name, resolve).keys()].join(' and '));
        }).then(() => this.#holders.delete(name));
      await this.#cluster.node(name).run(() => void withLock('lock', hold).catch(() => undefined));
      await this.#cluster.advance(200);
    }
  }

  release(name: string): Promise<void> {
    return this.#cluster.node(name).run(() => this.#holders.get(name)?.());
  }
}

test('two of five have given a holder up, and become two of three: they wait until it has stopped', () =>
  simulate({ nodes: 5, seeds: times(8), latencyMs }, async (cluster) => {
    const lock = new Lock(cluster);
    await lock.ask('n1', 'n4');
    for (const one of ['n1', 'n2']) for (const other of ['n4', 'n5']) cluster.cut(one, other);
    await cluster.advance(25_000 + cluster.random() * 5000);
    await cluster.node('n4').run(() => Cluster.resizeCluster(3));
    await cluster.advance(10_000);
    assert.deepEqual(lock.seen, ['n1', 'n4']);
  }));

test('a grant that was under way for long is not believed for a member that has forgotten giving it up', () =>
  simulate({ nodes: 3, seeds: times(12), latencyMs }, async (cluster) => {
    const lock = new Lock(cluster);
    await lock.ask('n2', 'n1');
    cluster.cut('n1');
    await lock.release('n2');
    await cluster.advance(1500);
    cluster.crash('n3');
    cluster.heal();
    cluster.cut('n1', 'n2');
    await cluster.restart('n3');
    await cluster.advance(500);
    await lock.ask('n2');
    cluster.heal();
    await cluster.advance(3000);
    await lock.release('n2');
    await cluster.advance(3000);
    assert.deepEqual([...new Set(lock.seen)], ['n2', 'n1']);
  }));

test('that costs each who waits one round more, and no pause', () =>
  simulate({ nodes: 3, seeds: 1, latencyMs }, async (cluster) => {
    const lock = new Lock(cluster);
    await lock.ask('n1');
    const all = cluster.node('n2').run(() => Promise.all(Array.from({ length: 50 }, () => withLock('lock', () => 0))));
    await cluster.advance(1000);
    cluster.crash('n3');
    await cluster.restart('n3');
    await cluster.advance(1000);
    const sinceMs = cluster.now.getTime();
    await lock.release('n1');
    await all;
    assert.ok(cluster.now.getTime() - sinceMs < 50 * 10);
  }));

test('a member that gives up the former life of a ticket and the next in one answer counts for neither', (t) => {
  let deaf: readonly string[] = [];
  let delayed: (() => void)[] | null = null;
  const onBeat = Reflect.get(AcceptorEngine.prototype, 'onBeat');
  t.mock.method(AcceptorEngine.prototype, 'onBeat', function (this: AcceptorEngine, beat: Beat) {
    if (!beat.from.node.startsWith('n1') || !deaf.includes(this.core.me.name.slice(0, 2))) onBeat.call(this, beat);
  });
  const change = Reflect.get(Queues.prototype, 'change');
  t.mock.method(Queues.prototype, 'change', function (this: Queues, ...[key, fn, then]: Parameters<typeof change>) {
    change.call(this, key, fn, (settled) => void (delayed?.push(() => then(settled)) ?? then(settled)));
  });
  return simulate({ nodes: 5, seeds: 1, latencyMs }, async (cluster) => {
    const lock = new Lock(cluster);
    await lock.ask('n1', 'n4');
    deaf = ['n2', 'n3'];
    await cluster.advance(1200);
    // n2 says so, and the ticket gets another life, which n3 gives up before n1 knows of it
    const answers: (() => void)[] = [];
    [deaf, delayed] = [['n3'], answers];
    await cluster.advance(1400);
    deaf = [];
    await cluster.advance(200);
    delayed = null;
    await cluster.node('n1').run(() => answers.forEach((answer) => answer()));
    await cluster.advance(3000);
    for (const other of ['n4', 'n5']) cluster.cut('n1', other);
    await cluster.advance(10_000);
    assert.deepEqual(lock.seen, ['n1']);
  });
});
