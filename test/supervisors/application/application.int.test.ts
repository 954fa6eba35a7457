/** Tests the start order of an application's trees, graceful shutdown on signals, stop timeouts and exit codes. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { scheduler } from '../../../runtime/node/default-scheduler.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { atom } from '../../../runtime/term/atom.ts';
import {
  Application,
  GenServer,
  Next,
  Registry,
  Supervisor,
  Task,
  type ChildSpec,
  type InitResult,
} from '../../../supervisors/index.ts';
import { testProgram } from '../../kit/package.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { createTestNode } from '../kit.ts';
import { errorWith } from '../../kit/errors.ts';

function startApplication(t: TestContext, how: string): Program {
  const path = testProgram('fixtures/application-program.js');
  return startProgram(t, process.execPath, [path, how]);
}

function linesOf(program: Program): string[] {
  return program.output().trimEnd().split('\n');
}

const SHUTDOWN_LINE = /^\d{4}-\S+Z info shutdown_requested: .*SIGTERM/;
const STARTED = ['start a', 'start b', 'start c'];

test('SIGTERM stops the trees and their children in reverse start order, and the exit code is 0', async (t) => {
  const program = startApplication(t, '');
  await program.printed(/^ready$/m);
  program.kill('SIGTERM');
  assert.equal(await program.ended(), 0);
  const lines = linesOf(program);
  // This line goes to stderr, so its position among the stdout lines is unpredictable.
  assert.equal(lines.filter((line) => SHUTDOWN_LINE.test(line)).length, 1);
  assert.deepEqual(
    lines.filter((line) => !SHUTDOWN_LINE.test(line)),
    [
      ...STARTED,
      'ready',
      'second prepares',
      'end c',
      'end b',
      'end a',
      'first is down',
      'node stopped',
      'ended signal 0',
    ],
  );
});

test('a tree that exceeds its stop timeout is killed, the other trees stop gracefully, and the exit code is 1', async (t) => {
  const program = startApplication(t, 'stubborn');
  await program.printed(/^ready$/m);
  program.kill('SIGINT');
  assert.equal(await program.ended(), 1);
  const lines = linesOf(program);
  assert.ok(lines.indexOf('end b') < lines.indexOf('end a') && lines.includes('first is down'), lines.join());
  assert.match(program.output(), /warn shutdown_timed_out: .*second/);
});

test('a hook that hangs uses up only the stop timeout of its own tree', async (t) => {
  const program = startApplication(t, 'hangingHook');
  await program.printed(/^ready$/m);
  program.kill('SIGTERM');
  assert.equal(await program.ended(), 1);
  assert.match(program.output(), /end b\nend a\nfirst is down/);
});

test('a second signal exits immediately with 128 plus its number, but a duplicate of the first signal is ignored', async (t) => {
  const program = startApplication(t, 'slowHook');
  await program.printed(/^ready$/m);
  program.kill('SIGTERM');
  await program.printed(/^second prepares$/m);
  program.kill('SIGTERM');
  const again = setInterval(() => program.kill('SIGINT'), 300);
  t.after(() => clearInterval(again));
  assert.equal(await program.ended(), 130);
  assert.doesNotMatch(program.output(), /first is down/);
});

test('when a tree exceeds its restart intensity, the other trees stop gracefully and the exit code is 1', async (t) => {
  const program = startApplication(t, 'crash');
  assert.equal(await program.ended(), 1);
  assert.match(program.output(), /error tree_exited: .*second.*shutdown/);
  assert.match(
    program.output(),
    /^end b\n(.*\n)*end a\n(.*\n)*first is down\n(.*\n)*node stopped\n(.*\n)*ended tree 1/m,
  );
});

test('stop shuts down the trees, removes the signal handlers and leaves the OS process running', async (t) => {
  const program = startApplication(t, 'stop');
  await program.printed(/^ready$/m);
  assert.equal(await program.ended(), 0);
  assert.match(program.output(), /ended stop 0\n(.*\n)*goes on\nready/);
});

createTestNode();

test('if a tree fails to start, the earlier trees are stopped and the start rejects with the reason', async () => {
  const lines: string[] = [];
  const fine: ChildSpec = {
    id: 'fine',
    start: (self) =>
      self.spawnLink(async (own: Self) => {
        own.trapExit(true);
        await own.receive();
        lines.push('fine ended');
      }),
  };
  const broken: ChildSpec = { id: 'broken', start: () => atom('no_luck') };
  const specs = [
    { name: 'one', children: [fine] },
    { name: 'two', children: [broken] },
  ];
  const before = process.listenerCount('SIGTERM');
  await assert.rejects(Application.start(specs, { logger: false }), {
    code: 'start_failed',
    message: /the tree two .*no_luck/,
  });
  assert.deepEqual(lines, ['fine ended']);
  assert.equal(process.listenerCount('SIGTERM'), before);
});

test('an application looks up its supervisors by tree name', async () => {
  const application = await Application.start({ name: 'only', children: [] }, { signals: [] });
  assert.deepEqual(await Supervisor.whichChildren(application.supervisor('only')), []);
  assert.throws(() => application.supervisor('other'), errorWith('not_found', { known: ['only'] }));
  assert.deepEqual(await application.stop(), { cause: 'stop', reason: undefined, killed: [], exitCode: 0 });
});

test('killing a tree kills deeply nested processes, even if they trap exits', async () => {
  let signal: AbortSignal | undefined;
  const stubborn = async (self: Self): Promise<void> => {
    ({ signal } = self);
    for (;;) await self.receive();
  };
  const below = (child: ChildSpec): ChildSpec => Supervisor.childSpec({ children: [child] });
  const leaf: ChildSpec = { id: 'leaf', start: (self) => self.spawnLink(stubborn, { trapExit: true }) };
  const tree = { name: 'deep', stopTimeoutMs: 20, children: [below(below(leaf))] };
  const application = await Application.start(tree, { signals: [], logger: false });
  assert.deepEqual((await application.stop()).killed, ['deep']);
  assert.equal(signal?.aborted, true);
});

test("killing a tree also kills a server that a supervisor's init started", async () => {
  let signal: AbortSignal | undefined;
  class Stubborn extends GenServer<null> {
    override init(): InitResult<null> {
      signal ??= this.self.signal;
      this.self.trapExit(true);
      return Next.ok(null);
    }
    override terminate = (): Promise<void> => new Promise(() => undefined);
  }
  class Helped extends Supervisor<null> {
    override async init(): Promise<{ children: ChildSpec[] }> {
      await Stubborn.startLink();
      return { children: [Stubborn.childSpec()] };
    }
  }
  const tree = { name: 'helped', stopTimeoutMs: 20, children: [Helped.childSpec(null)] };
  const application = await Application.start(tree, { signals: [], logger: false });
  assert.deepEqual((await application.stop()).killed, ['helped']);
  assert.equal(signal?.aborted, true);
});

test('killing a tree spares the registry in which one of its supervisors is registered', async () => {
  const leaf: ChildSpec = {
    id: 'leaf',
    start: (self) => self.spawnLink((own) => own.receive(() => false), { trapExit: true }),
  };
  const named = Supervisor.childSpec({ children: [leaf] }, { name: Registry.via('rooms', 1) });
  const registry = async (): Promise<unknown> => (await Supervisor.whichChildren('base'))[0]?.pid?.key;
  let last: unknown;
  const children = [
    Supervisor.childSpec({ children: [Registry.childSpec({ name: 'rooms', keys: 'unique' })] }, { name: 'base' }),
  ];
  const trees = [
    { name: 'first', children, prepareStop: async () => (last = await registry()) },
    { name: 'web', stopTimeoutMs: 20, children: [named] },
  ];
  const application = await Application.start(trees, { signals: [], logger: false });
  const first = await registry();
  assert.deepEqual((await application.stop()).killed, ['web']);
  assert.equal(last, first);
});

// SIGUSR2 is unsuitable because it writes a diagnostic report under the test runner of Node.js 24.
const QUIET = { signals: ['SIGHUP'], logger: false } as const;

test('a signal during a stop exits the OS process, but only after all applications have stopped', async () => {
  const lines: string[] = [];
  const options = { ...QUIET, exit: (code: number) => void lines.push(`exit ${code}`) };
  const stopped = (): Promise<unknown> => delay(20).then(() => lines.push('down'));
  const slow = await Application.start({ name: 'slow', children: [], stopped }, options);
  await Application.start({ name: 'quick', children: [] }, { ...options, afterStop: () => lines.push('after') });
  void slow.stop();
  process.emit('SIGHUP', 'SIGHUP');
  await until(
    () => lines.length === 4,
    () => lines.join(),
    20_000,
  );
  assert.deepEqual(lines, ['down', 'after', 'exit 0', 'exit 0']);
  await until(() => process.listenerCount('SIGHUP') === 0, 'the signal handler to be removed');
});

test('a hook that is killed through a link counts as failed, and an invalid stop timeout is rejected', async () => {
  const prepareStop = (): Promise<unknown> => Task.await(Task.async(() => assert.fail()));
  const application = await Application.start({ name: 'one', children: [], prepareStop }, QUIET);
  assert.equal((await application.stop()).exitCode, 1);
  await assert.rejects(Application.start({ name: 'one', children: [], stopTimeoutMs: NaN }), { code: 'badarg' });
});

test('an application ends and removes its signal handlers when its node stops', async () => {
  const application = await Application.start({ name: 'one', children: [] }, QUIET);
  scheduler().stop(atom('shutdown'));
  assert.equal((await application.ended).cause, 'stop');
  assert.equal(process.listenerCount('SIGHUP'), 0);
});

test('when a tree exits, the other applications stop before the OS process exits', () =>
  createTestNode().run(async (self) => {
    const seen: unknown[] = [];
    const options = { logger: false, exit: (code: number) => void seen.push(code) } as const;
    await Application.start({ name: 'db', children: [], stopped: () => seen.push('db stopped') }, options);
    const web = await Application.start({ name: 'web', children: [] }, options);
    self.exit(web.supervisor('web'), atom('kill'));
    await until(() => seen.includes(1));
    assert.deepEqual([...new Set(seen)], ['db stopped', 1]);
  }));

test('a process orphaned by an intermediate supervisor is killed when the tree stops', () =>
  createTestNode().run(async (self) => {
    class Stubborn extends GenServer {
      override init(): InitResult<null> {
        this.self.trapExit(true);
        return Next.ok(null);
      }

      override terminate(): Promise<void> {
        return new Promise(() => undefined);
      }
    }
    const between = Supervisor.childSpec(
      { children: [Stubborn.childSpec(undefined, { name: 'left' })] },
      { shutdown: 1 },
    );
    const application = await Application.start({ name: 'db', children: [between] }, { logger: false });
    assert.deepEqual([(await application.stop()).killed, self.whereis('left')], [[], undefined]);
  }));
