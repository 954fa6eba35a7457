/** Edge cases of `Task` and related APIs. The rules for `Task` and `Pg` were checked against Elixir 1.14 on OTP 25. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, Exit, isDown, type Pid, type Self } from '../../../runtime/index.ts';
import { Agent, Pg, Registry, Task, TaskSupervisor } from '../../../supervisors/index.ts';
import { createTestNode } from '../kit.ts';

const node = createTestNode();

async function finish(self: Self, pid: Pid): Promise<void> {
  const monitor = self.monitor(pid);
  self.send(pid, 'go');
  await self.receive(isDown(monitor));
}

test('no result arrives after awaitMany has timed out or failed, or after ignore', () =>
  node.run(async (self) => {
    const supervisor = await TaskSupervisor.startLink();
    const waiting = (): Promise<Task> => TaskSupervisor.asyncNolink(supervisor, (own) => own.receive());
    const failing = await TaskSupervisor.asyncNolink(supervisor, (own) => own.exit(Exit.shutdown));
    const [first, second, third, ignored] = [await waiting(), await waiting(), await waiting(), await waiting()];
    await assert.rejects(Task.awaitMany([first, second], { timeoutMs: 1 }), { code: 'timeout' });
    await assert.rejects(Task.awaitMany([failing, third]), { code: 'exit' });
    for (const { pid } of [first, second, third, ignored]) await finish(self, pid);
    Task.ignore(ignored);
    assert.deepEqual(self.processInfo().messages, []);
  }));

test('a process that traps exits sees the exit of a stream task only as an outcome, whatever the reason', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const reasons = [atom('boom'), Exit.kill];
    const outcomes: unknown[] = [];
    for await (const outcome of Task.asyncStream(reasons, (reason, own) => own.exit(reason))) outcomes.push(outcome);
    assert.deepEqual(
      outcomes,
      reasons.map((reason) => ({ kind: 'exit', reason })),
    );
    assert.deepEqual(self.processInfo().messages, []);
  }));

test('a slow item in an ordered stream does not delay the work on later items', () =>
  node.run(async () => {
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => (release = resolve));
    const work = (item: number): unknown => (item === 0 ? released : item === 4 && release());
    const kinds: string[] = [];
    for await (const { kind } of Task.asyncStream([0, 1, 2, 3, 4], work, { maxConcurrency: 2 })) kinds.push(kind);
    assert.deepEqual(kinds, Array(5).fill('ok'));
  }));

test('the extraArguments of a task supervisor change neither the function nor the arguments of a task', () =>
  node.run(async (self) => {
    const other = 'data:text/javascript,export const f = () => "other"';
    const named = { module: 'data:text/javascript,export const f = (_, ...all) => all', exported: 'f', args: [1] };
    for (const extraArguments of [
      [other, 'f', [], self.pid],
      [{ module: other, exported: 'f' }, self.pid],
      ['tenant'],
    ]) {
      const tasks = await TaskSupervisor.startLink({ extraArguments });
      assert.deepEqual(await Task.await(await TaskSupervisor.asyncNolink(tasks, named)), [1]);
    }
  }));

test('Pg.join accepts an empty list, and Pg.leave rejects a value that is not a pid', () =>
  node.run(async () => {
    await Pg.startLink();
    await Pg.join('group', []);
    await assert.rejects(Pg.leave('group', 'nobody' as never), { code: 'badarg' });
    await Pg.stop();
  }));

test('a promise is rejected as the source of a stream', async () => {
  await assert.rejects(Task.asyncStream(Promise.resolve([]) as never, String).next(), { code: 'badarg' });
});

test('a stream can start in the context of an exited process, but rejects if its process exits while it runs', async () => {
  type Next = Promise<IteratorResult<unknown>>;
  const first = (work: () => unknown): Next => Task.asyncStream([1], work).next();
  const [afterwards, meanwhile] = await node.run(async (): Promise<[Next, Next]> => [
    new Promise((resolve) => setImmediate(() => resolve(first(() => 'done')))),
    first(() => new Promise(() => undefined)),
  ]);
  await assert.rejects(meanwhile, { code: 'noproc' });
  assert.deepEqual((await afterwards).value, { kind: 'ok', value: 'done' });
});

test('the tasks of a stream have exited by the time its loop is left', () =>
  node.run(async (self) => {
    const pids: Pid[] = [];
    const work = (i: number, own: Self): unknown => {
      pids.push(own.pid);
      return own.receive({ timeoutMs: i === 0 ? 5 : Infinity, otherwise: null });
    };
    for await (const _ of Task.asyncStream([0, 1], work, { maxConcurrency: 2 })) break;
    assert.deepEqual(
      pids.map((pid) => self.isAlive(pid)),
      [false, false],
    );
    assert.equal(await self.receive({ timeoutMs: 1, otherwise: 'unharmed' }), 'unharmed');
  }));

test('a server that waits for its own stop gets calling_self', () =>
  node.run(async () => {
    const agent = await Agent.startLink(() => 0);
    const stop = (): Promise<unknown> => Agent.stop(agent).catch((error: { code: string }) => error.code);
    assert.equal(await Agent.get(agent, stop), 'calling_self');
  }));

test('concurrent updates of a registry entry by one process all apply, even after one of them throws', () =>
  node.run(async () => {
    await Registry.startLink({ name: 'counted', keys: 'unique' });
    await Registry.register('counted', 'k', 0);
    const add = (n: number): number => n + 1;
    const updates = [add, () => assert.fail(), add].map((fn) =>
      Registry.updateValue('counted', 'k', fn).catch(() => null),
    );
    assert.deepEqual(await Promise.all(updates), [1, null, 2]);
  }));

test('an undefined option of childSpec takes its default', () => {
  const { id, restart } = Task.childSpec(() => 1, { id: undefined, restart: undefined as never });
  assert.deepEqual([id, restart, Agent.childSpec(() => 1, { id: undefined }).id], ['Task', 'temporary', 'Agent']);
});

test('leaving a stream waits for its source to close and propagates a failure to close', () =>
  node.run(async () => {
    const source = {
      [Symbol.asyncIterator]: () => ({
        next: async () => ({ value: 1 }),
        return: () => Promise.reject(new Error('not closed')),
      }),
    };
    await assert.rejects(async () => {
      for await (const _ of Task.asyncStream(source, String, { maxConcurrency: 1 })) {
        await new Promise(setImmediate);
        break;
      }
    }, /not closed/);
    await assert.rejects(Task.asyncStream('ab', String, { onTimeout: 'kill_task' as never }).next(), {
      code: 'badarg',
    });
  }));

test('an exhausted source is not closed', (t) =>
  node.run(async () => {
    const source = Object.assign([1].values(), {
      return: t.mock.fn(() => ({ done: true, value: undefined }) as const),
    });
    for await (const _ of Task.asyncStream(source, String));
    assert.equal(source.return.mock.callCount(), 0);
  }));
