/**
 * What process groups and registries cost grows as what is in them does: twice as many processes take about twice the
 * time, not four times.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import type { Self } from '../../runtime/process/self.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import {
  Action,
  GenServer,
  GenStateMachine,
  Pg,
  Registry,
  Supervisor,
  Transition,
  type Call,
  type MachineEvent,
  type MachineInit,
  type StepResult,
} from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';

const node = createTestNode();

const ROUNDS = 5;
/** Twice when linear, four times and more when quadratic. */
const RATIO_MAX = 3.5;

/** By processor time, which a busy machine does not lengthen much: the shortest of so many rounds as it takes. */
async function assertLinear(count: number, work: (count: number) => Promise<void>): Promise<void> {
  let [once, twice] = [Infinity, Infinity];
  for (let round = 0; round < ROUNDS; round++) {
    once = Math.min(once, await timeOf(() => work(count)));
    twice = Math.min(twice, await timeOf(() => work(2 * count)));
    if (twice < RATIO_MAX * once) return;
  }
  assert.fail(`${count} take ${once} ms, twice as many ${twice} ms`);
}

async function timeOf(work: () => Promise<void>): Promise<number> {
  const start = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1000;
}

const waiting = (self: Self, count: number): Pid[] =>
  Array.from({ length: count }, () => self.spawn((own) => own.receive()));

/** What their ends set off is done when the next call is answered. */
function endAll(self: Self, pids: readonly Pid[]): void {
  for (const pid of pids) self.exit(pid, Exit.kill);
}

test('processes that are each in a group of their own end', () =>
  assertLinear(3000, (count) =>
    node.run(async (self) => {
      await Pg.startLink();
      const pids = waiting(self, count);
      for (const [i, pid] of pids.entries()) await Pg.join(i, pid);
      endAll(self, pids);
      assert.deepEqual(await Pg.whichGroups(), []);
      await Pg.stop();
    }),
  ));

test('processes register under one key, and end', () =>
  assertLinear(8000, (count) =>
    node.run(async (self) => {
      await Registry.startLink({ name: 'subscribers', keys: 'duplicate' });
      const pids = Array.from({ length: count }, () =>
        self.spawn(async (own) => {
          await Registry.register('subscribers', 'topic', undefined, { self: own });
          own.send(self.pid, 'registered');
          await own.receive();
        }),
      );
      for (let i = 0; i < count; i++) await self.receive();
      assert.equal(await Registry.count('subscribers'), count);
      endAll(self, pids);
      await Registry.stop('subscribers');
    }),
  ));

test('children of a supervisor are started, ended and deleted by their ids', () =>
  assertLinear(2000, (count) =>
    node.run(async (self) => {
      const supervisor = await Supervisor.startLink({ strategy: 'oneForOne', children: [] }, { self });
      const start = (own: Self): Pid => own.spawnLink((child) => child.receive());
      for (let i = 0; i < count; i++) await Supervisor.startChild(supervisor, { id: i, start });
      for (let i = 0; i < count; i++) {
        await Supervisor.terminateChild(supervisor, i);
        await Supervisor.deleteChild(supervisor, i);
      }
      await Supervisor.stop(supervisor);
    }),
  ));

/** Postpones what is for later until it works. */
class Postponing extends GenStateMachine<'waits' | 'works', number, Call<'count', number>, 'later' | 'go'> {
  override init(): MachineInit<'waits' | 'works', number> {
    return Transition.start('waits', 0);
  }
  override handleEvent(
    event: MachineEvent<Call<'count', number>, 'later' | 'go'>,
    state: 'waits' | 'works',
    count: number,
  ): StepResult<'waits' | 'works', number> {
    if (event.kind === 'call') return Transition.keep(count, [Action.reply(event.from, count)]);
    if (event.kind === 'cast' && event.message === 'go') return Transition.next('works', count);
    return state === 'waits' ? Transition.keepAll([Action.postpone()]) : Transition.keep(count + 1);
  }
}

test('what a state machine postponed is handled in its next state', () =>
  assertLinear(5000, (count) =>
    node.run(async () => {
      const machine = await Postponing.startLink();
      for (let i = 0; i < count; i++) Postponing.cast(machine, 'later');
      Postponing.cast(machine, 'go');
      assert.equal(await Postponing.call(machine, 'count'), count);
      await Postponing.stop(machine);
    }),
  ));

test('another scope says much in one message, and the same group again and again', () =>
  assertLinear(1500, (count) =>
    node.run(async (self) => {
      const scope = await Pg.startLink();
      const pids = waiting(self, count);
      const sync = (groups: unknown): void =>
        self.send(scope, tuple(atom('$gen_cast'), tuple(atom('sync'), self.pid, groups)));
      sync([
        tuple('all', pids),
        tuple(
          'own',
          pids.map(() => self.pid),
        ),
      ]);
      self.send(scope, tuple(atom('leave'), self.pid, pids, [...pids.keys()]));
      self.send(
        scope,
        tuple(
          atom('leave'),
          self.pid,
          self.pid,
          pids.map(() => 'all'),
        ),
      );
      sync(pids.map((pid) => tuple('all', [pid])));
      assert.equal((await Pg.getMembers('all')).length, count);
      endAll(self, pids);
      await GenServer.stop(scope);
    }),
  ));

test('many join a group with a long name', () =>
  assertLinear(10_000, (count) =>
    node.run(async (self) => {
      const scope = await Pg.startLink();
      const group = 'x'.repeat(50 * count);
      await Pg.join(group, self.pid);
      const pids = Array.from({ length: count }, () => self.pid);
      await Pg.join(group, pids);
      await GenServer.stop(scope);
    }),
  ));
