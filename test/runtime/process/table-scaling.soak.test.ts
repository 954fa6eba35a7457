/** Tests that adding and removing one table entry is no slower when the table holds many other entries. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Admission } from '../../../kv/bucket/admission.ts';
import type { Operation } from '../../../kv/paxos/operation.ts';
import { Line } from '../../../runtime/fifo.ts';
import { atom, Exit, type Self } from '../../../runtime/index.ts';
import { SteadyMap } from '../../../runtime/steady-map.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import { FarRelations } from '../../../runtime/thread/far-relations.ts';
import { Groups } from '../../../supervisors/registry/pg-groups.ts';
import { costOf } from '../../kit/cost.ts';
import { heapKept } from '../../kit/heap.ts';
import { inProcess } from '../../kit/scheduler.ts';

/** Just above a size at which a Map grows, so that the Map can accumulate many deleted entries before it rehashes. */
const MANY = 17_000;
const idle = (self: Self): Promise<unknown> => self.receive();

function assertSteady(stays: (i: number) => unknown, comesAndGoes: () => unknown): void {
  const cost = (): number => costOf(() => Array.from({ length: MANY }, comesAndGoes));
  const alone = cost();
  for (let i = 0; i < MANY; i++) stays(i);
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
  const there = atom('there@host');
  const [to, from] = [new Pid(atom('here@host'), 1, 1, 1), new Pid(there, 1, 0, 1)];
  const relations = new FarRelations(() => true);
  assertSteady(
    (i) => relations.onIncoming(1, there, { kind: 'monitor', from, to, ref: new Ref(there, 1, i, 0, 0) }),
    () => [
      relations.onIncoming(1, there, { kind: 'link', from, to }),
      relations.onIncoming(1, there, { kind: 'unlink', from, to, id: null }),
    ],
  );
});

test('draining the operations that wait for a proposer takes linear time', () => {
  const cost = (count: number): number =>
    costOf(() => {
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
  const [line, a, b, c] = [new Line<object>(), {}, {}, {}];
  const firstAfter = (gone: object): object | undefined => (line.delete(gone), line.first);
  line.add(a).add(b).add(c);
  assert.ok(firstAfter(b) === a && firstAfter(a) === c);
  line.add(a);
  assert.ok(firstAfter(c) === a && firstAfter(a) === undefined && line.add(b).first === b);
  line.clear();
  assert.ok(line.add(c).first === c);
});

test('deleted keys of a SteadyMap use no memory', () => {
  const map = new SteadyMap<number, object>();
  map.set(-1, map);
  const before = heapKept();
  for (let i = 0; i < 500_000; i++) {
    map.set(i, map);
    map.delete(i);
  }
  assert.ok(heapKept() - before < 2 ** 20);
  assert.equal(map.size, 1);
});
