/** One entry that comes and goes costs no more beside many that stay. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Exit, type Self } from '../../runtime/index.ts';
import { SteadyMap } from '../../runtime/steady-map.ts';
import { Groups } from '../../supervisors/registry/pg-groups.ts';
import { costOf } from '../kit/cost.ts';
import { heapKept } from '../kit/heap.ts';
import { inProcess } from '../kit/scheduler.ts';

/** Just above a size at which a Map grows: it has much room for what is deleted. */
const MANY = 17_000;
const idle = (self: Self): Promise<unknown> => self.receive();

function assertSteady(stays: (i: number) => unknown, comesAndGoes: () => unknown): void {
  const cost = (): number => costOf(() => Array.from({ length: MANY }, comesAndGoes));
  const alone = cost();
  for (let i = 0; i < MANY; i++) stays(i);
  const beside = cost();
  assert.ok(beside < 5 * alone + 20, `${alone} ms alone, ${beside} ms beside many`);
}

test(
  'the only timer of a process',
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
  'a registered name',
  inProcess(async (self) =>
    assertSteady(
      (i) => self.spawn(idle, { name: `n${i}` }),
      () => [self.register('own'), self.unregister('own')],
    ),
  ),
);

test(
  'a group, of which nothing is left then',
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
  'a link',
  inProcess(async (self) => {
    const other = self.spawn(idle);
    assertSteady(
      () => self.spawn(idle, { link: true }),
      () => [self.link(other), self.unlink(other)],
    );
  }),
);

test('the keys that have gone take no room', () => {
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
