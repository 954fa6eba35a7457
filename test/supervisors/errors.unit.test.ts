/**
 * When application code throws in a process, the caller gets the error and its fields as `cause`, wherever the process
 * ran, and the crash is logged once.
 */
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { after, before, beforeEach, test } from 'node:test';
import { errorOf, isDown, LocalNode, run, type Logger, type Pid } from '../../runtime/index.ts';
import {
  Agent,
  ChildStarter,
  DynamicSupervisor,
  GenServer,
  Next,
  startable,
  Supervisor,
  Task,
} from '../../supervisors/index.ts';
import type { StartOptions } from '../../supervisors/index.ts';
import { freePort } from '../kit/ports.ts';
import { type DbError, Failing, failingTask } from './failing.ts';
import { badarg, errorWith } from '../kit/errors.ts';

const cookie = 'errors';
const B = 'errors-b@127.0.0.1';
const FAILING = new URL('./failing.js', import.meta.url).href;

let here: LocalNode;
let there: LocalNode;
const lines: string[] = [];

before(async () => {
  const epmd = { port: await freePort() };
  const take = (_fields: object, text: string): void => void lines.push(text);
  const logger: Logger = { info: take, warn: take, error: take };
  here = await LocalNode.start({ name: 'errors-a@127.0.0.1', cookie, epmd, logger, longScheduleMs: 60_000 });
  there = await LocalNode.start({ name: B, cookie, epmd, threads: 0, logger: false, modules: startable(Failing) });
});
after(async () => {
  await here.stop();
  await there.stop();
});
beforeEach(() => void lines.splice(0));

/** Asserts the code, the fields and the cause of a rejection, and that the printed error contains no raw term. */
async function assertCause(failing: Promise<unknown>, code: string, fields: Record<string, unknown>): Promise<void> {
  await assert.rejects(failing, (error: Error) => {
    errorWith(code, { why: 'no db', ...fields })(error);
    const { name, message: text, code: causeCode, errno, details, cause, socket } = error.cause as DbError;
    assert.deepEqual([name, text, causeCode, errno], ['DbError', 'no db', 'ECONNREFUSED', -111]);
    assert.deepEqual(details, { host: 'db1', tried: [5432, 5433] });
    assert.ok(cause instanceof TypeError && cause.message === 'wrong port');
    assert.equal(socket, undefined);
    assert.doesNotMatch(inspect(error), /Tuple|<<"/);
    return true;
  });
}

const places: Readonly<Record<string, StartOptions>> = {
  'this thread': {},
  'another thread': { thread: 1 },
  'another node': { node: B },
};
for (const [where, place] of Object.entries(places)) {
  test(`an init or a call that throws on ${where} rejects with the error as its cause`, async () => {
    await assertCause(Failing.start('init', place), 'start_failed', { server: 'Failing' });
    const server = await Failing.start('call', place);
    await assertCause(Failing.call(server, 'work'), 'exit', { operation: /^call of #Pid/ });
  });
}

test('a failed task, agent or child start rejects with the error as its cause', async () => {
  const trapping = { trapExit: true };
  await assertCause(
    here.run(() => Task.await(Task.async(failingTask)), trapping),
    'exit',
    { operation: /^task #Pid/ },
  );
  const placed = { module: FAILING, exported: 'failingTask' };
  await assertCause(
    here.run(async () => Task.await(await Task.asyncPlaced(placed, { thread: 1 })), trapping),
    'exit',
    { operation: /^task #Pid/ },
  );
  await assertCause(Agent.start(failingTask), 'start_failed', { server: 'Agent' });
  const children = [Failing.childSpec('init')];
  const init = { children: [Supervisor.childSpec({ children }, { id: 'inner' })] };
  const nested = { server: 'Supervisor', why: /inner.*Failing.*no db$/ };
  await assertCause(Supervisor.startLink(init), 'start_failed', nested);
  const empty = await Supervisor.startLink({ children: [] });
  await assertCause(Supervisor.startChild(empty, Failing.childSpec('init')), 'start_failed', {
    operation: 'startChild',
    why: /no db$/,
  });
  const dynamic = await DynamicSupervisor.startLink({});
  await assertCause(DynamicSupervisor.startChild(dynamic, Failing.childSpec('init')), 'start_failed', {
    operation: 'startChild',
  });
});

test('linked and monitoring processes receive the thrown error', async () => {
  await assertCause(
    run(() => Failing.startLink('init')),
    'exited',
    {},
  );
  const down = await run((self) => self.receive(isDown(self.monitor(self.spawn(failingTask)))));
  assert.equal(errorOf(down.reason)?.message, 'no db');
  assert.equal(errorOf('gone'), undefined);
});

test('a crash is logged once, even under nested supervisors or when the child is restarted', async () => {
  const inner = Supervisor.childSpec({ children: [Failing.childSpec('init')] }, { id: 'inner' });
  await assert.rejects(Supervisor.startLink({ children: [inner] }));
  assert.deepEqual(
    lines.map((line) => line.match(/no db/g)?.length),
    [1],
  );
  const tree = await Supervisor.startLink({ children: [Failing.childSpec('call')] });
  const [child] = await Supervisor.whichChildren(tree);
  await assert.rejects(GenServer.call(child?.pid as Pid, 'work'));
  while ((await Supervisor.whichChildren(tree))[0]?.pid?.equals(child?.pid) !== false);
  await Supervisor.stop(tree);
  assert.equal(lines.length, 2, lines.join('\n'));
});

test('a supervisor explains an invalid child spec, flag or init result in its error message', async () => {
  const child = Agent.childSpec(() => 0);
  const cases: readonly (readonly [given: unknown, words: RegExp])[] = [
    [
      { children: [{ ...child, restart: 'always' }] },
      /a child spec is invalid: invalid restart type "always"; .*check/,
    ],
    [{ children: [{ id: 'a' }] }, /a child spec is invalid: missing start/],
    [{ children: [Failing] }, /a child spec is invalid: invalid child spec .*Failing/],
    [{ children: [], strategy: 'one' }, /its flags are invalid: invalid strategy "one"; use 'oneForOne'/],
    [{ children: [], maxRestarts: 3 }, /its flags are invalid: there is no field maxRestarts/],
    [{ children: [], strategy: 'simpleOneForOne' }, /must have exactly one child spec/],
    [[child], /result of its init, must be \{ children: \[...\] \}, not \[/],
  ];
  for (const [given, message] of cases) await assert.rejects(Supervisor.startLink(given as never), message);
});

test('a failed start keeps its cause and message when the child id cannot be sent', async () => {
  const child = { ...Agent.childSpec(() => Promise.reject(new Error('no db'))), id: Failing };
  await assert.rejects(Supervisor.startLink({ children: [child] }), (error: Error) => {
    assert.match(error.message, /child .*Failing.* did not start: no db$/);
    return (error.cause as Error).message === 'no db';
  });
});

test('an invalid last argument of Next.ok appears in the error as it was given', async () => {
  for (const [after, message] of [
    [500, /500\).*optional last argument is/],
    [{ timeout: 5 }, /timeout: 5/],
  ] as const) {
    class Hasty extends GenServer {
      override init = () => Next.ok(0, after as never);
    }
    await assert.rejects(Hasty.start(), message);
  }
});

test('startable and ChildStarter reject an unsuitable class before any node requests it', async () => {
  const refusal = badarg({ argument: 'class' });
  assert.throws(() => startable(Agent as never), refusal);
  await assert.rejects(
    here.run(() => ChildStarter.start({ agent: Agent as never })),
    (error: Error) => refusal(error.cause),
  );
});
