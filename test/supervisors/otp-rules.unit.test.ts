/** Rules of OTP 25 that the conformance scenarios do not cover. Each rule was checked against real Erlang. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDown, isExit } from '../../runtime/process/message.ts';
import type { Self } from '../../runtime/process/self.ts';
import { atom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import {
  Action,
  getState,
  getStatus,
  GenServer,
  GenStateMachine,
  Next,
  suspend,
  Supervisor,
  Transition,
} from '../../supervisors/index.ts';
import type {
  AnyEvent,
  AutoShutdown,
  Call,
  CallError,
  CastResult,
  ChildSpec,
  InitResult,
  MachineAction,
  MachineInit,
  Restart,
  StepResult,
} from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';

const TIMEOUT = { timeoutMs: 60_000 };

const node = createTestNode();

/** A worker that exits with the first message it receives as the reason. */
const worker = (restart: Restart, significant = false): ChildSpec => ({
  id: 'worker',
  start: (self) => self.spawnLink(async (own) => own.exit(await own.receive())),
  restart,
  significant,
});

async function startTwo(autoShutdown: AutoShutdown, restart: Restart): Promise<[tree: Pid, first: Pid, second: Pid]> {
  const flags = { strategy: 'simpleOneForOne', autoShutdown, intensity: 5 } as const;
  const tree = await Supervisor.startLink({ ...flags, children: [worker(restart, true)] });
  const [first, second] = [await Supervisor.startDynamicChild(tree), await Supervisor.startDynamicChild(tree)];
  return [tree, first as Pid, second as Pid];
}

for (const restart of ['temporary', 'transient'] as const) {
  test(`a simpleOneForOne supervisor shuts down when any or all of its significant ${restart} children have exited`, () =>
    node.run(async (self) => {
      const [any, one] = await startTwo('anySignificant', restart);
      self.send(one, Exit.normal);
      assert.equal((await self.receive(isExit(any), TIMEOUT)).reason, Exit.shutdown);

      const [all, first, second] = await startTwo('allSignificant', restart);
      self.send(first, Exit.normal);
      await self.receive(isDown(self.monitor(first)), TIMEOUT);
      assert.equal((await Supervisor.countChildren(all)).active, 1);
      self.send(second, Exit.normal);
      assert.equal((await self.receive(isExit(all), TIMEOUT)).reason, Exit.shutdown);
    }));
}

test('a significant child whose restart failed and then returned ignore does not prevent auto shutdown', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const pids: Pid[] = [];
    const wait = (own: Self): Pid => (pids[pids.length] = own.spawnLink((child) => child.receive()));
    const starts = [wait, () => assert.fail('not now'), () => Supervisor.ignore];
    const fading = ((own: Self) => starts.shift()?.(own)) as typeof wait;
    const children = [fading, wait].map(
      (start, id) => ({ id, start, restart: 'transient', significant: true }) as const,
    );
    const tree = await Supervisor.startLink({ autoShutdown: 'allSignificant', intensity: 5, children });
    self.exit(pids[0] as Pid, Exit.kill);
    while (starts.length > 0) await Supervisor.countChildren(tree);
    self.exit(pids[1] as Pid, Exit.shutdown);
    assert.equal((await self.receive(isExit(tree), TIMEOUT)).reason, Exit.shutdown);
  }));

test('restarting or terminating a significant dynamic child does not shut down its supervisor', () =>
  node.run(async (self) => {
    const [tree, first, second] = await startTwo('anySignificant', 'transient');
    const monitor = self.monitor(first);
    self.send(first, 'crash');
    await self.receive(isDown(monitor), TIMEOUT);
    assert.equal((await Supervisor.countChildren(tree)).active, 2);
    await Supervisor.terminateChild(tree, second);
    assert.equal((await Supervisor.countChildren(tree)).active, 1);
    await Supervisor.stop(tree);
  }));

test('startChild fails with {killed, {gen_server, call, _}} if the supervisor is killed during the start', () =>
  node.run(async (self) => {
    const tree = await Supervisor.startLink({ children: [] });
    const never = new Promise<Pid>(() => undefined);
    const spec: ChildSpec = {
      id: 'slow',
      start: () => {
        self.exit(tree, Exit.kill);
        return never;
      },
    };
    const error = await Supervisor.startChild(tree, spec).catch((thrown: CallError) => thrown);
    const [why, call] = (error as CallError).reason as readonly [unknown, readonly unknown[]];
    assert.deepEqual([why, call[0], call[1]], [Exit.killed, atom('gen_server'), atom('call')]);
  }));

test('a supervisor with static children does not look them up by pid', () =>
  node.run(async (self) => {
    const tree = await Supervisor.startLink({ children: [worker('permanent')] });
    const [child] = await Supervisor.whichChildren(tree);
    const pid = child?.pid as Pid;
    for (const refused of [Supervisor.terminateChild, Supervisor.restartChild, Supervisor.getChildSpec]) {
      await assert.rejects(refused(tree, pid), { code: 'not_found' }, refused.name);
    }
    assert.equal(self.isAlive(pid), true);
    await Supervisor.stop(tree);
  }));

test('the second argument of checkChildSpecs must be an autoShutdown value', () => {
  const specs = [worker('temporary', true)];
  Supervisor.checkChildSpecs(specs, 'anySignificant');
  const check = (wrong: unknown): void => Supervisor.checkChildSpecs(specs, wrong as AutoShutdown);
  assert.throws(() => check('sometimes'), { field: 'autoShutdown', reason: tuple(atom('badarg'), 'sometimes') });
  assert.throws(() => check(5), { reason: tuple(atom('badarg'), 5) });
});

test('the first argument of checkChildSpecs must be a list', () => {
  for (const wrong of [atom('child'), '', { id: 1 }, tuple()])
    assert.throws(() => Supervisor.checkChildSpecs(wrong as never), { reason: tuple(atom('badarg'), wrong) });
});

/** Stores the messages that it receives, newest first. */
class Listener extends GenServer<readonly unknown[]> {
  override init(): InitResult<readonly unknown[]> {
    return Next.ok([]);
  }
  override handleInfo(message: unknown, state: readonly unknown[]): CastResult<readonly unknown[]> {
    return Next.noreply([message, ...state]);
  }
}

test('an unlinked server is its own parent, so only an EXIT from its own pid stops it', () =>
  node.run(async (self: Self) => {
    const EXIT = atom('EXIT');
    for (const isSuspended of [false, true]) {
      const alone = await Listener.start();
      const stranger = tuple(EXIT, self.pid, 'x');
      self.send(alone, stranger);
      assert.deepEqual(await getState(alone), [stranger]);
      assert.ok((await getStatus(alone)).parent.equals(alone));
      if (isSuspended) await suspend(alone);
      const monitor = self.monitor(alone);
      self.send(alone, tuple(EXIT, alone, 'y'));
      assert.equal((await self.receive(isDown(monitor), TIMEOUT)).reason, 'y');
    }
    const linked = await Listener.startLink();
    self.send(linked, tuple(EXIT, linked, 'x'));
    assert.equal(((await getState(linked)) as unknown[]).length, 1);
    self.send(linked, tuple(EXIT, self.pid, 'y'));
    assert.equal((await self.receive(isExit(linked), TIMEOUT)).reason, 'y');
  }));

test('startMonitor makes the caller the parent of the server without linking them', () =>
  node.run(async (self: Self) => {
    const { pid, ref } = await Listener.startMonitor();
    assert.ok((await getStatus(pid)).parent.equals(self.pid));
    assert.deepEqual(self.processInfo().links, []);
    self.send(pid, tuple(atom('EXIT'), self.pid, 'y'));
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, 'y');
  }));

class Clock extends GenStateMachine<string, readonly unknown[], Call<'told', unknown>> {
  override init(): MachineInit<string, readonly unknown[]> {
    return Transition.start('on', []);
  }
  override handleEvent(
    event: AnyEvent,
    _state: string,
    told: readonly unknown[],
  ): StepResult<string, readonly unknown[]> {
    if (event.kind === 'call') return Transition.keepAll([Action.reply(event.from, told)]);
    if (event.kind !== 'cast') return Transition.keep([...told, 'content' in event ? event.content : event.kind]);
    return Transition.keep(told, event.message as MachineAction[]);
  }
}

test('the last action on a timeout in a transition wins, and an update refers to the timeout from before the transition', () =>
  node.run(async () => {
    const clock = await Clock.start();
    const hour = 3_600_000;
    Clock.cast(clock, [Action.stateTimeout(hour, 'a'), Action.updateStateTimeout('b')]);
    Clock.cast(clock, [Action.timeout('x', 0, 'c'), Action.timeout('y', 0, 'd'), Action.cancelTimeout('x')]);
    Clock.cast(clock, [Action.timeout('x', hour, 'e')]);
    Clock.cast(clock, [Action.timeout('x', 0, 'f'), Action.updateTimeout('x', 'g')]);
    assert.deepEqual(await Clock.call(clock, 'told'), ['b', 'd']);
    await Clock.stop(clock);
  }));
