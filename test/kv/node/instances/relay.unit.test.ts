/** The streams of the relay over datagrams that are lost, repeated and reordered, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BackendRelay } from '../../../../kv/node/instances/relay.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';
import type { ConnectionEvents, Env } from '../../../../runtime/index.ts';
import { realEnv, type Connection } from '../../../../runtime/internal.ts';

class Side implements ConnectionEvents {
  connection!: Connection;
  readonly chunks: Uint8Array[] = [];
  readonly closes: string[] = [];
  drains = 0;
  onOpen = (): void => undefined;
  onBytes = (bytes: Uint8Array): void => void this.chunks.push(bytes);
  onDrain = (): void => void (this.drains += 1);
  onClose = (reason: string): void => void this.closes.push(reason);
}

/** Node `a` has dialed node `b`. */
class Pair {
  lossRate = 0;
  posted = 0;
  readonly a = new Side();
  readonly b = new Side();
  readonly relays: Record<string, BackendRelay>;
  readonly #timers = new Set<{ readonly atMs: number; readonly fn: () => void }>();
  #nowMs = 0;

  constructor(random: Random) {
    const setTimer: Env['setTimer'] = (delayMs, fn) => {
      const timer = { atMs: this.#nowMs + delayMs, fn };
      this.#timers.add(timer);
      return { cancel: () => void this.#timers.delete(timer) };
    };
    const env = { ...realEnv, now: () => this.#nowMs, setTimer, defer: (fn: () => void) => void setTimer(0, fn) };
    const post = (to: string, datagram: string): void => {
      this.posted += 1;
      for (let copies = random.chance(0.2) ? 2 : 1; copies > 0; copies--)
        if (!random.chance(this.lossRate)) setTimer(random.below(20), () => this.relays[to]?.receive(datagram));
    };
    const accept = (connection: Connection): Side => Object.assign(this.b, { connection });
    const relayOf = (node: string): BackendRelay => new BackendRelay({ env, node, nodes: () => [], post, accept });
    this.relays = { a: relayOf('a'), b: relayOf('b') };
    this.a.connection = (this.relays['a'] as BackendRelay).dial('b', this.a);
  }

  /** Runs until no timer is left. */
  settle(): void {
    while (this.#timers.size > 0) {
      const next = [...this.#timers].reduce((first, timer) => (timer.atMs < first.atMs ? timer : first));
      this.#timers.delete(next);
      this.#nowMs = next.atMs;
      next.fn();
    }
  }

  greet(): this {
    this.a.connection.write(Uint8Array.of(1));
    this.settle();
    this.b.connection.write(Uint8Array.of(2));
    this.settle();
    this.a.chunks.length = this.b.chunks.length = 0;
    return this;
  }
}

test('bytes arrive once and in order, and the close follows them, whatever happens to the datagrams', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new Random(seed);
    const pair = new Pair(random).greet();
    const draw = (): Buffer[] =>
      Array.from({ length: 20 }, () => Buffer.alloc(random.pick([1, 10, 1000, 300_000]), random.below(256)));
    const [there, back] = [draw(), draw()];
    pair.lossRate = 0.3;
    for (const bytes of back) pair.b.connection.write(bytes);
    pair.settle();
    for (const bytes of there) pair.a.connection.write(bytes);
    pair.a.connection.close();
    pair.settle();
    assert.ok(Buffer.concat(pair.b.chunks).equals(Buffer.concat(there)), `seed ${seed}`);
    assert.ok(Buffer.concat(pair.a.chunks).equals(Buffer.concat(back)), `seed ${seed}`);
    assert.deepEqual([pair.a.closes, pair.b.closes], [['closed'], ['closed']]);
  }
});

test('a writer is told to wait while the window is full, and to continue when it has drained', () => {
  const pair = new Pair(new Random(1)).greet();
  const before = pair.posted;
  assert.equal(pair.a.connection.write(Buffer.alloc(10 << 20)), false);
  assert.equal(pair.posted - before, 4);
  pair.settle();
  assert.deepEqual([pair.a.drains, pair.a.connection.bufferedBytes], [1, 0]);
});

test('a dial that gets no answer times out', () => {
  const pair = new Pair(new Random(1));
  pair.lossRate = 1;
  pair.a.connection.write(Uint8Array.of(1));
  pair.settle();
  assert.deepEqual(pair.a.closes, ['timeout']);
});

test('a peer that has dropped the stream resets it, also if its first reset is lost', () => {
  const pair = new Pair(new Random(1)).greet();
  pair.lossRate = 1;
  pair.relays['b']?.drop('a');
  pair.lossRate = 0;
  pair.a.connection.write(Uint8Array.of(3));
  pair.settle();
  assert.deepEqual([pair.a.closes, pair.b.closes, pair.b.chunks], [['reset'], ['net_tick_timeout'], []]);
});
