/** Tests crash, supervisor and trace reports: which events are reported, their contents, and how they are logged. */
import assert from 'node:assert/strict';
import type { Channel } from 'node:diagnostics_channel';
import { after, before, test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import {
  atom,
  crashChannel,
  Exit,
  isDown,
  LocalNode,
  supervisorChannel,
  traceChannel,
  tuple,
  type CrashReport,
  type LogFields,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import { logLine, writeLog } from '../../runtime/log.ts';
import { GenServer, Supervisor, trace } from '../../supervisors/index.ts';
import { startProgram } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { createLog } from './kit.ts';
import { Fragile } from './fragile-server.ts';
import { error } from '../../runtime/log-table.ts';
import { LogRecorder } from '../kit/log.ts';

const PLACED = new URL('./fragile-server.js', import.meta.url).href;

let node: LocalNode;
const log = new LogRecorder();
before(async () => {
  // A busy machine can block a thread. The high threshold keeps those warnings out of the log.
  node = await LocalNode.start({ threads: 1, logger: log.logger, longScheduleMs: 60_000 });
});
after(() => node.stop());

interface Watch<T> {
  readonly reports: readonly T[];
  until(count: number): Promise<readonly T[]>;
}

function watch<T>(t: TestContext, channel: Channel<unknown, T>): Watch<T> {
  const arrivals = createLog();
  const reports: T[] = [];
  const take = (report: unknown): void => {
    reports.push(report as T);
    arrivals.add('one');
  };
  channel.subscribe(take);
  t.after(() => channel.unsubscribe(take));
  return { reports, until: (count) => arrivals.until(count).then(() => reports) };
}

/** Starts a server, casts `message` to it and waits for it to exit. */
async function endBy(self: Self, message: unknown, thread?: number): Promise<{ pid: Pid; reason: unknown }> {
  const options = { self, ...(thread === undefined ? {} : { thread }) };
  const pid = await Fragile.start(undefined, options);
  const monitor = self.monitor(pid);
  GenServer.cast(pid, message, { self });
  return { pid, reason: (await self.receive(isDown(monitor), { timeoutMs: 5000 })).reason };
}

for (const thread of [0, 1]) {
  test(`a crash on thread ${thread} is reported once, with reason, last message, state and stack`, (t) =>
    node.run(async (self) => {
      const crashes = watch(t, crashChannel);
      const named = await Fragile.start(undefined, { self, thread, name: 'fragile' });
      const monitor = self.monitor(named);
      GenServer.cast(named, 'inc', { self });
      GenServer.cast(named, 'throw', { self });
      await self.receive(isDown(monitor));
      // Reports from one thread arrive in order, so a duplicate of the first report would precede the next one.
      const { pid: last } = await endBy(self, 'exit', thread);
      const [first, second, ...more] = await crashes.until(2);
      assert.deepEqual([more.length, String(second?.pid)], [0, String(last)]);
      const { pid, initialCall, registeredName, stack, server, reason } = first as CrashReport;
      assert.deepEqual([String(pid), initialCall, first?.thread], [String(named), 'Fragile', thread]);
      assert.equal(registeredName, atom('fragile'));
      assert.deepEqual(server, { lastMessage: tuple(atom('$gen_cast'), 'throw'), state: { count: 8 } });
      assert.match(stack.join('\n'), /at Fragile\.handleCast .*fragile-server/);
      assert.match(String((reason as readonly unknown[])[0]), /TypeError: it broke/);
    }));
}

test('an abnormal stop, a bad return value and a failed init are reported as crashes, but a normal stop is not', (t) =>
  node.run(async (self) => {
    const crashes = watch(t, crashChannel);
    for (const message of ['exit', 'because', 'nonsense', Exit.normal, Exit.shutdown, tuple(Exit.shutdown, 1)]) {
      await endBy(self, message);
    }
    await assert.rejects(Fragile.start('refused', { self }));
    await assert.rejects(Fragile.start('throw', { self }));
    await crashes.until(5);
    const reasons = crashes.reports.map(({ reason }) => (Array.isArray(reason) ? String(reason[0]) : reason));
    assert.deepEqual(reasons, ['gone', 'because', 'bad_return_value', 'refused', 'Error: no init']);
    assert.equal(crashes.reports[3]?.server?.lastMessage, undefined);
  }));

test("a kill, a linked exit, a parent's exit and an explicit exit of a plain process are not reported as crashes", (t) =>
  node.run(async (self) => {
    const crashes = watch(t, crashChannel);
    const killed = await Fragile.start(undefined, { self });
    self.exit(killed, Exit.kill);
    const parent = self.spawn(async (own) => {
      await Fragile.startLink(undefined, { self: own });
      own.exit('parent gone');
    });
    const linked = self.spawn((own) => own.receive());
    const plain = self.spawn((own) => (own.link(linked), own.exit('meant')));
    for (const pid of [killed, parent, linked, plain]) await self.receive(isDown(self.monitor(pid)));
    await endBy(self, 'exit');
    assert.deepEqual(
      crashes.reports.map(({ reason }) => reason),
      ['gone'],
    );
  }));

test('an error in a plain process is reported as a crash, with its mailbox', (t) =>
  node.run(async (self) => {
    const crashes = watch(t, crashChannel);
    const pid = self.spawn(async function faulty(own: Self) {
      own.send(own.pid, 'unread');
      throw new RangeError('too far');
    });
    await self.receive(isDown(self.monitor(pid)));
    const [report] = crashes.reports;
    assert.deepEqual([report?.initialCall, report?.messages, report?.server], ['faulty', ['unread'], undefined]);
  }));

for (const thread of [0, 1]) {
  test(`the crash report and log entry of a plain process on thread ${thread} include its name, mailbox, links and monitors`, (t) =>
    node.run(async (self) => {
      const crashes = watch(t, crashChannel);
      const pid = await self.spawn(PLACED, 'faulty', [self.pid], { thread });
      const monitor = self.monitor(pid);
      await self.receive((message) => message === 'ready', { timeoutMs: 5000 });
      self.send(pid, 'go');
      await self.receive(isDown(monitor), { timeoutMs: 5000 });
      const [report] = (await crashes.until(1)) as [CrashReport];
      const { registeredName, messages, messageQueueLen, links, monitors, monitoredBy, trapExit, stack } = report;
      assert.deepEqual([registeredName, trapExit, report.server], [atom('faulty_one'), true, undefined]);
      assert.deepEqual([messages, messageQueueLen], [Array.from({ length: 10 }, (_, i) => i), 12]);
      assert.deepEqual([links.length, monitors.map(String)], [1, [String(self.pid)]]);
      assert.ok(monitoredBy.some((one) => one.equals(self.pid)));
      assert.match(stack[0] ?? '', /at faulty .*fragile-server/);
      const fields = {
        level: 'error',
        process: `faulty_one ${pid.toString()}`,
        initialCall: 'faulty',
        reason: 'RangeError: too far',
        mailboxSize: 12,
        mailbox: messages.map(String),
        links: links.map(String),
        monitors: [String(self.pid)],
        monitoredBy: [String(self.pid)],
        stack,
      };
      await until(() => log.has('process_crashed', fields), log.describe);
    }));
}

test('a crash report from a worker thread describes a state that cannot be sent', (t) =>
  node.run(async (self) => {
    const crashes = watch(t, crashChannel);
    const pid = await Fragile.start(undefined, { self, thread: 1 });
    GenServer.cast(pid, 'function', { self });
    GenServer.cast(pid, 'exit', { self });
    const [report] = await crashes.until(1);
    assert.match(JSON.stringify(report?.server?.state), /<function fn>/);
  }));

test('a supervisor reports child exits, start errors and exceeding its restart intensity', (t) =>
  node.run(async (self) => {
    const reports = watch(t, supervisorChannel);
    self.trapExit(true);
    const children = [Fragile.childSpec(undefined, { id: 'one' })];
    const tree = await Supervisor.startLink({ intensity: 0, children }, { self, name: 'fragile_tree' });
    const [child] = await Supervisor.whichChildren(tree, { self });
    const monitor = self.monitor(tree);
    self.exit(child?.pid as Pid, Exit.kill);
    await self.receive(isDown(monitor));
    await assert.rejects(Supervisor.startLink({ children: [Fragile.childSpec('refused', { id: 'two' })] }, { self }));
    const seen = reports.reports.map(({ context, reason, child: { id } }) => [context, String(reason), id]);
    assert.deepEqual(seen, [
      ['child_terminated', 'killed', 'one'],
      ['shutdown', 'reached_max_restart_intensity', 'one'],
      ['start_error', 'refused', 'two'],
    ]);
    assert.equal(reports.reports[0]?.registeredName, atom('fragile_tree'));
  }));

test('a dynamic child that misses its shutdown timeout is reported, and at supervisor shutdown all such children share one report', (t) =>
  node.run(async (self) => {
    const reports = watch(t, supervisorChannel);
    const stubborn = (own: Self): Pid => own.spawnLink((child) => child.receive(() => false), { trapExit: true });
    const willing = (own: Self): Pid => own.spawnLink((child) => child.receive(() => false));
    for (const start of [willing, stubborn]) {
      const children = [{ id: start.name, start, shutdown: 1 }];
      const tree = await Supervisor.startLink({ strategy: 'simpleOneForOne', children }, { self });
      const pids = [];
      for (let i = 0; i < 3; i++) pids.push(await Supervisor.startDynamicChild(tree));
      await Supervisor.terminateChild(tree, pids[0]);
      await Supervisor.stop(tree);
    }
    const seen = reports.reports.map(
      ({ context, reason, child: { id } }) => `${context} ${String(reason)} ${String(id)}`,
    );
    assert.deepEqual(seen, ['shutdown_error killed stubborn', 'shutdown_error killed stubborn']);
  }));

test('a traced server on a worker thread reports its requests and replies until tracing is turned off', (t) =>
  node.run(async (self) => {
    const reports = watch(t, traceChannel);
    const pid = await Fragile.start(undefined, { self, thread: 1 });
    await trace(pid, true, { self });
    await GenServer.call(pid, 'hello' as never, { self });
    await trace(pid, false, { self });
    await GenServer.call(pid, 'unseen' as never, { self });
    await reports.until(2);
    assert.deepEqual(
      reports.reports.map(({ event, state }) => [event, state]),
      [
        ['in', undefined],
        ['out', { count: 8 }],
      ],
    );
    assert.equal(reports.reports[1]?.message, 'hello');
  }));

test("the node's logger receives the reports of worker threads", () =>
  node.run(async (self) => {
    const { pid } = await endBy(self, 'throw', 1);
    const fields = {
      process: String(pid),
      lastMessage: 'cast "throw"',
      state: '{ count: 7 }',
      stack: /^at Fragile\.handleCast/,
    };
    await until(() => log.has('process_crashed', fields), log.describe);
  }));

test('a child that exits with {shutdown, Reason} is logged at the info level', () =>
  node.run(async (self) => {
    const start = (own: Self): Pid => own.spawnLink((child) => child.receive());
    const supervisor = await Supervisor.startLink({ children: [{ id: 'planned', start }] }, { self });
    const [child] = await Supervisor.whichChildren(supervisor);
    self.exit(child?.pid as Pid, tuple(atom('shutdown'), 'its time has come'));
    await Supervisor.stop(supervisor);
    assert.ok(
      log.has('child_stopped', { level: 'info', child: /^planned /, reason: /its time has come/ }),
      log.describe(),
    );
  }));

test('a child that is killed by the crash of another process is named in the log', () =>
  node.run(async (self) => {
    const work = (child: Self): Promise<unknown> => (
      child.spawnLink(() => assert.fail('of its task')),
      child.receive()
    );
    const children = [{ id: 'orders', restart: 'temporary', start: (own: Self): Pid => own.spawnLink(work) } as const];
    const supervisor = await Supervisor.startLink({ children }, { self });
    await until(() => log.has('child_exited', { child: /^orders /, reason: /of its task/ }), log.describe);
    const pid = await Supervisor.startChild(supervisor, {
      id: 'far',
      start: (own) => own.spawnLink((one) => one.receive()),
    });
    self.exit(pid as Pid, tuple(new Error('of another node'), []));
    await until(() => log.has('child_exited', { child: /^far /, reason: /of another node/ }), log.describe);
    await Supervisor.stop(supervisor);
  }));

test('the default logger writes reports to stderr with a timestamp and level', async (t) => {
  const program = startProgram(t, process.execPath, [fileURLToPath(new URL('./crashing-program.js', import.meta.url))]);
  assert.equal(await program.ended(), 0);
  const time = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z /gm;
  const lines = program
    .output()
    .replaceAll(time, '')
    .replaceAll(/#Pid<[^>]*>/g, 'PID')
    .split('\n');
  assert.ok(
    lines.some((line) => /^error process_crashed: .*fragile PID.*TypeError: it broke$/.test(line)),
    program.output(),
  );
  assert.ok(lines.includes('    state: { count: 7 }'), program.output());
  assert.equal(program.output().match(/it broke/g)?.length, 1, program.output());
  assert.ok(
    lines.some((line) => line.startsWith('info trace_in: PID ')),
    program.output(),
  );
});

test('control characters are escaped before a line reaches the logger', () => {
  const lines: string[] = [];
  const table = { quoted: error((fields: { detail: string }) => fields.detail) };
  const line = logLine<{ quoted: { detail: string } }>(table, 'a@h', {
    code: 'quoted',
    detail: 'x\u001b[2J\r\nforged',
  });
  writeLog((_level, text) => void lines.push(text), line);
  assert.deepEqual(lines, ['x\\u001b[2J\\u000d\n    forged']);
});

test("a logger can be a function, an object with pino's methods, or a function with those methods", async () => {
  const lines: string[] = [];
  const take = (level: string, _text: string, { code }: LogFields): void => void lines.push(`${level} ${code}`);
  const method = (level: string) => (fields: LogFields, text: string) => take(level, text, fields);
  const methods = { info: method('info'), warn: method('warn'), error: method('error') };
  for (const logger of [take, methods, Object.assign(() => assert.fail(), methods)]) {
    const one = await LocalNode.start({ threads: 0, logger });
    await one.run((self) => endBy(self, 'throw'));
    await one.stop();
  }
  assert.deepEqual(lines, Array(3).fill('error process_crashed'));
});

test('logger: false silences a node, and an incomplete logger is refused', async (t) => {
  const write = t.mock.method(process.stderr, 'write');
  const silent = await LocalNode.start({ threads: 0, logger: false });
  await silent.run((self) => endBy(self, 'exit'));
  await silent.stop();
  assert.equal(write.mock.callCount(), 0);
  for (const wrong of [{ info: () => undefined }, null, true, 'stderr']) {
    await assert.rejects(LocalNode.start({ threads: 0, logger: wrong as never }), {
      code: 'badarg',
      message: /logger/,
    });
  }
});
