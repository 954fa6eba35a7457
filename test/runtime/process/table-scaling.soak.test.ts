/** Tests that adding and removing one table entry is no slower when the table holds many other entries. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Admission } from '../../../kv/bucket/admission.ts';
import type { Operation } from '../../../kv/paxos/operation.ts';
import { FifoSet } from '../../../runtime/fifo.ts';
import { atom, Exit, type Self } from '../../../runtime/index.ts';
import { SteadyMap } from '../../../runtime/steady-map.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import { RemoteRelationTracker } from '../../../runtime/thread/remote-relation-tracker.ts';
import { Groups } from '../../../supervisors/registry/pg-groups.ts';
import { cpuTimeOf } from '../../kit/cpu-time.ts';
import { retainedHeap } from '../../kit/heap.ts';
import { inProcess } from '../../kit/scheduler.ts';

/** Just above a size at which a Map grows, so that the Map can accumulate many deleted entries before it rehashes. */
const MANY = 17_000;
const idle = (self: Self): Promise<unknown> => self.receive();

function assertSteady(addEntry: (i: number) => unknown, addAndRemove: () => unknown): void {
  const cost = (): number => cpuTimeOf(() => Array.from({ length: MANY }, addAndRemove));
  const alone = cost();
  for (let i = 0; i < MANY; i++) addEntry(i);
  const beside = cost();
  assert.ok(beside < 5 * alone + 20, `${alone} ms with an empty table, ${beside} ms with a full table`);
}

test(
  'setting and cancelling a timer stays fast when many processes have timers',
  inProcess(async (self) => {
    const others = Array.from({ length: MANY }, () => self.spawn(idle));
    try {
      assertSteady(
        (i) => self.sendAfter(1e6, others[i] ?? self.pid, 1),
        () => self.cancelTimer(self.sendAfter(1e6, self.pid, 1)),
      );
    } finally {
      for (const pid of others) self.exit(pid, Exit.kill);
    }
  }),
);

test(
  'registering and unregistering a name stays fast among many names',
  inProcess(async (self) =>
    assertSteady(
      (i) => self.spawn(idle, { name: `n${i}` }),
      () => [self.register('own'), self.unregister('own')],
    ),
  ),
);

test(
  'joining and leaving a group stays fast among many groups, and leaves no empty group',
  inProcess(async (self) => {
    const groups = new Groups();
    assertSteady(
      (i) => groups.add(i, [self.spawn(idle)]),
      () => [groups.add('own', [self.pid]), groups.removePid(self.pid)],
    );
    assert.deepEqual([groups.names().length, groups.has(self.pid)], [MANY, false]);
  }),
);

test(
  'linking and unlinking stays fast in a process with many links',
  inProcess(async (self) => {
    const other = self.spawn(idle);
    assertSteady(
      () => self.spawn(idle, { link: true }),
      () => [self.link(other), self.unlink(other)],
    );
  }),
);

test('tracking a remote link stays fast among many remote monitors', () => {
  const remoteNode = atom('there@host');
  const [to, from] = [new Pid(atom('here@host'), 1, 1, 1), new Pid(remoteNode, 1, 0, 1)];
  const relations = new RemoteRelationTracker(() => true);
  assertSteady(
    (i) => relations.onIncoming(1, remoteNode, { kind: 'monitor', from, to, ref: new Ref(remoteNode, 1, i, 0, 0) }),
    () => [
      relations.onIncoming(1, remoteNode, { kind: 'link', from, to }),
      relations.onIncoming(1, remoteNode, { kind: 'unlink', from, to, id: null }),
    ],
  );
});

test('draining the operations that wait for a proposer takes linear time', () => {
  const cost = (count: number): number =>
    cpuTimeOf(() => {
      let hasQuorum = true;
      const admission = new Admission(() => hasQuorum);
      const operations = Array.from({ length: count }, () => ({ kind: 'read', key: 'key' }) as Operation);
      const waiting = operations.filter((operation) => !admission.enter(operation, 0));
      hasQuorum = false;
      assert.ok(waiting.every((operation) => admission.next(0) === operation));
    });
  const [few, many] = [cost(MANY), cost(8 * MANY)];
  assert.ok(many < 24 * few + 20, `${few} ms, and ${many} ms for eight times as many`);
});

test('a FifoSet returns its oldest element after any deletions and reinsertions', () => {
  const [fifo, a, b, c] = [new FifoSet<object>(), {}, {}, {}];
  const firstAfter = (gone: object): object | undefined => (fifo.delete(gone), fifo.first);
  fifo.add(a).add(b).add(c);
  assert.ok(firstAfter(b) === a && firstAfter(a) === c);
  fifo.add(a);
  assert.ok(firstAfter(c) === a && firstAfter(a) === undefined && fifo.add(b).first === b);
  fifo.clear();
  assert.ok(fifo.add(c).first === c);
});

test('deleted keys of a SteadyMap use no memory', () => {
  const map = new SteadyMap<number, object>();
  map.set(-1, map);
  const before = retainedHeap();
  for (let i = 0; i < 500_000; i++) {
    map.set(i, map);
    map.delete(i);
  }
  assert.ok(retainedHeap() - before < 2 ** 20);
  assert.equal(map.size, 1);
});
