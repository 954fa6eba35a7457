/** A blocked thread is a client of the lock server that answers no probe, and reads its events only afterwards. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { liveEntries } from '../../../../kv/coordination/lock-server/client.ts';
import { LOCK_SERVER, type LeaseEvent, type LockEvent } from '../../../../kv/coordination/lock-server/messages.ts';
import { lockKey, SHARED, type LockKind } from '../../../../kv/coordination/lock-server/queue.ts';
import { ThreadLease } from '../../../../kv/coordination/lock-server/thread-lease.ts';
import { LockHold } from '../../../../kv/coordination/locks/hold.ts';
import { castTerm } from '../../../../kv/servers/casts.ts';
import type { Pid } from '../../../../runtime/index.ts';
import type { Scheduler } from '../../../../runtime/internal.ts';
import { withWorld, type LeaseWorld } from '../../kit/lease-world.ts';

type Addressed = readonly [id: number, event: LeaseEvent | LockEvent];

const keyOf = (kind: LockKind, id: number): string => lockKey('test', kind, id);

class Thread {
  readonly events: Addressed[] = [];
  readonly #world: LeaseWorld;
  readonly #at: Scheduler;
  readonly #pid: Pid;
  #running: Promise<undefined> = Promise.resolve(undefined);

  constructor(world: LeaseWorld) {
    const at = (this.#at = world.quorate(1).node.scheduler);
    this.#world = world;
    this.#pid = at.spawn(async (self) => {
      for (;;) this.events.push((await self.receive()) as Addressed);
    });
    at.processInfo = () => this.#running;
  }

  /** Returns the function that unblocks the thread. */
  block(): () => void {
    let unblock: (value: undefined) => void;
    this.#running = new Promise((resolve) => (unblock = resolve));
    return () => unblock(undefined);
  }

  async acquire(lockKind: LockKind, id: number): Promise<void> {
    const client = this.#pid;
    const request = { key: keyOf(lockKind, id), lockKind, owner: client, permits: SHARED, mode: 'wait', data: null };
    const cast = castTerm({ kind: 'acquire', client, id, isFenced: false, timeoutMs: Infinity, ...request });
    this.#at.send(client, this.#at.whereis(LOCK_SERVER) as Pid, cast);
    await this.#world.until(() => this.has(id, 'granted'));
  }

  has(id: number, kind: LockEvent['kind']): boolean {
    return this.events.some(([to, event]) => to === id && event.kind === kind);
  }

  async isInRegister(kind: LockKind, id: number): Promise<boolean> {
    return (await this.#world.on(1, () => liveEntries(this.#at, keyOf(kind, id)))).length > 0;
  }

  /** Reads the events now, and returns for each of them whether the hold looks valid directly after it. */
  validity(id: number, events: readonly Addressed[] = this.events): boolean[] {
    const { env } = this.#at;
    const lease = new ThreadLease(env, () => undefined);
    const grant = { name: id, token: 1, isExclusive: false, onLost: () => undefined };
    const channel = { send: () => undefined, forget: () => undefined };
    let hold: LockHold | undefined;
    return events.map(([to, event]) => {
      if (to === 0) lease.onEvent(event as LeaseEvent);
      else if (to === id && event.kind === 'granted') hold = new LockHold(grant, channel, lease, env);
      else if (to === id) hold?.onEvent(event as LockEvent);
      return hold !== undefined && hold.remainingMs() > 0;
    });
  }
}

function withThread(leaseMs: number, fn: (thread: Thread, world: LeaseWorld) => Promise<void>): Promise<void> {
  return withWorld({ nodes: 1, optionsOf: () => ({ leaseMs }) }, (world) => fn(new Thread(world), world));
}

for (const leaseMs of [1000, 5000, 15_000])
  test(`a blocked thread loses only its holds of actors, with a lease of ${leaseMs} ms`, () =>
    withThread(leaseMs, async (thread, world) => {
      for (const id of [1, 2]) await thread.acquire('actors', id);
      await thread.acquire('singleton', 3);
      const blockedAtMs = world.nowMs;
      thread.block();
      await world.until(() => thread.has(1, 'lost'), 25_000);
      assert.ok(world.nowMs - blockedAtMs >= Math.max(10_000, leaseMs));
      await world.advance(100);

      for (const id of [1, 2]) assert.equal(await thread.isInRegister('actors', id), false);
      assert.equal(await thread.isInRegister('singleton', 3), true);
      assert.equal(thread.validity(3).at(-1), true);
      assert.equal(world.logged.all('actor_host_blocked').length, 1);
      assert.ok(!thread.validity(1).includes(true));
      const unsuspended = thread.events.filter(([, { kind }]) => kind !== 'suspended');
      assert.ok(thread.validity(1, unsuspended).includes(true), 'the negative control passes');
    }));

test('a hold that is granted to a blocked thread never looks valid after its removal', () =>
  withThread(15_000, async (thread, world) => {
    await thread.acquire('actors', 1);
    thread.block();
    await world.advance(14_000);
    await thread.acquire('actors', 2);
    await world.until(() => thread.has(2, 'lost'), 25_000);
    assert.ok(!thread.validity(2).includes(true));
  }));

test('a thread that resumes within 10 s keeps its holds, and they are valid again', () =>
  withThread(1000, async (thread, world) => {
    await thread.acquire('actors', 1);
    for (let pauses = 0; pauses < 2; pauses++) {
      const unblock = thread.block();
      await world.advance(9000);
      assert.equal(thread.validity(1).at(-1), false);
      unblock();
      await world.advance(1);
      assert.equal(thread.validity(1).at(-1), true);
    }
    assert.equal(await thread.isInRegister('actors', 1), true);
    assert.equal(world.logged.has('actor_host_blocked'), false);
  }));
