/** Tests via and global names, `startMonitor`, `multiCall` and `abcast`. */
import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { isNodeDown } from '../../../runtime/index.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import { isDown } from '../../../runtime/process/message.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import {
  Agent,
  GenServer,
  Next,
  Supervisor,
  type Call,
  type CallError,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type NameRegistry,
  type ServerRef,
  type ViaName,
} from '../../../supervisors/index.ts';
import { setGlobalRegistry } from '../../../supervisors/start/names.ts';
import { until } from '../../kit/wait.ts';
import { createTestNode } from '../kit.ts';
import { badarg, errorWith } from '../../kit/errors.ts';

const node = createTestNode();
afterEach(() => void setGlobalRegistry(undefined));

class Counter extends GenServer<number, Call<'get' | 'stop', number>, 'inc', unknown, number> {
  override init(start: number): InitResult<number> {
    return start < 0 ? Next.fail(atom('negative')) : Next.ok(start);
  }
  override handleCall(request: 'get' | 'stop', _from: From, count: number): CallResult<number, number> {
    return request === 'stop' ? Next.stopReply(atom('enough'), count, count) : Next.reply(count, count);
  }
  override handleCast(_message: 'inc', count: number): CastResult<number> {
    return Next.noreply(count + 1);
  }
}

/** Creates a registry backed by a map. It replies asynchronously if `later` is true. */
function createRegistry(later: boolean): NameRegistry & { readonly held: Map<unknown, Pid> } {
  const held = new Map<unknown, Pid>();
  const answer = <T>(value: T): T | Promise<T> => (later ? Promise.resolve(value) : value);
  return {
    name: 'my_registry',
    held,
    whereis: (name) => answer(held.get(name)),
    register(name: unknown, self: Self) {
      if (held.has(name)) return answer(false);
      held.set(name, self.pid);
      return answer(true);
    },
    unregister: (name) => held.delete(name),
  };
}

/** Starts two counters in a registry whose first lookup of `slow` resolves only when `answer` is called. */
async function startSlow(): Promise<{ slow: ViaName; quick: ViaName; answer: () => void }> {
  const via = createRegistry(true);
  const [slow, quick] = [
    { via, name: 'slow' },
    { via, name: 'quick' },
  ] as const;
  for (const name of [slow, quick]) await Counter.start(0, { name });
  const whereis = via.whereis.bind(via);
  let answer: (() => void) | undefined;
  via.whereis = (name) =>
    name === 'slow' && answer === undefined
      ? new Promise((tell) => (answer = () => tell(whereis(name))))
      : whereis(name);
  return { slow, quick, answer: () => answer?.() };
}

async function assertCastFirst(): Promise<void> {
  const { slow, quick, answer } = await startSlow();
  Counter.cast(slow, 'inc');
  Counter.cast(quick, 'inc');
  assert.equal(await Counter.call(quick, 'stop'), 1);
  const count = Counter.call(slow, 'stop');
  setImmediate(answer);
  assert.equal(await count, 1);
}

test('a call to a via name arrives after earlier casts, and a slow lookup does not delay other names', () =>
  node.run(assertCastFirst));

test('a call to a via name from outside a process arrives after earlier casts', assertCastFirst);

test('a stop by via name arrives after earlier casts', (t) =>
  node.run(async () => {
    const handled = t.mock.method(Counter.prototype, 'handleCast');
    const { slow, answer } = await startSlow();
    Counter.cast(slow, 'inc');
    setImmediate(answer);
    await Counter.stop(slow);
    assert.equal(handled.mock.callCount(), 1);
  }));

test('a stop by via name from outside a process arrives after an earlier call', async () => {
  const { slow, answer } = await startSlow();
  setImmediate(answer);
  assert.deepEqual(await Promise.all([Counter.call(slow, 'get'), Counter.stop(slow)]), [0, undefined]);
});

test('messages to a via name stay in order when the fields of the name are ordered differently', () =>
  node.run(async () => {
    const counter = await Counter.start(0);
    const delays = [5, 0];
    const via = { ...createRegistry(true), whereis: () => delay(delays.shift(), counter) };
    Counter.cast({ via, name: { a: 1, b: 2 } }, 'inc');
    assert.equal(await Counter.call({ via, name: { b: 2, a: 1 } }, 'stop'), 1);
  }));

class Echo extends GenServer<null, Call<number[], number[]>> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }
  override handleCall(request: number[]): CallResult<null, number[]> {
    return Next.reply(request, null);
  }
}

test('a request is copied when the call is made, even if it is sent later', async () => {
  const name = { via: createRegistry(true), name: 'echo' };
  const echo = await Echo.start(undefined, { name });
  const ask = async (server: ServerRef): Promise<void> => {
    const request = [1];
    const answer = Echo.call(server, request);
    request.push(2);
    assert.deepEqual(await answer, [1]);
  };
  await ask(echo);
  await node.run(() => ask(name));
});

test('a cast to a via name arrives after an earlier request', () =>
  node.run(async () => {
    const { slow, answer } = await startSlow();
    const id = Counter.sendRequest(slow, 'get');
    Counter.cast(slow, 'inc');
    setImmediate(answer);
    assert.deepEqual(await Counter.receiveResponse(id), { kind: 'reply', reply: 0 });
    assert.equal(await Counter.call(slow, 'stop'), 1);
  }));

test('a request to a via name leaves no helper process after it times out or its sender exits', () =>
  node.run(async (self) => {
    const name = { via: createRegistry(true), name: 'unresponsive' };
    const unresponsive = self.spawn((own) => own.receive(() => false));
    name.via.held.set('unresponsive', unresponsive);
    const count = (): number => [...innerOf(self).scheduler.processes()].length;
    const before = count();
    assert.equal(await Counter.receiveResponse(Counter.sendRequest(name, 'get'), { timeoutMs: 0 }), undefined);
    self.spawn(() => void Counter.sendRequest(name, 'get'));
    await until(
      async () => (await self.processInfo(unresponsive))?.messageQueueLen === 2 && count() <= before,
      'both requests to arrive and their helper processes to exit',
    );
  }));

test('a call that times out during the name lookup reports that it was not sent', async () => {
  const via = { ...createRegistry(true), whereis: () => new Promise<undefined>(() => undefined) };
  await assert.rejects(
    Counter.call({ via, name: 1 }, 'get', { timeoutMs: 1 }),
    errorWith('timeout', { condition: 'call_unsent' }),
  );
});

test('a failed name lookup rejects the call to an agent and causes no unhandled rejection', async () => {
  const via = { ...createRegistry(true), whereis: () => Promise.reject(new Error('no quorum')) };
  await assert.rejects(Agent.get({ via, name: 1 }, String), /no quorum/);
  await new Promise(setImmediate);
});

for (const later of [false, true]) {
  const how = later ? 'an asynchronous registry' : 'a synchronous registry';

  test(`start, call, cast and stop work with a name in ${how}`, () =>
    node.run(async () => {
      const via = createRegistry(later);
      const name = { via, name: 'counter' };
      const counter = await Counter.startLink(5, { name });
      assert.equal(await Counter.call(name, 'get'), 5);
      Counter.cast(name, 'inc');
      await new Promise((resolve) => setImmediate(resolve));
      assert.equal(await Counter.call(name, 'get'), 6);
      assert.ok((await GenServer.whereis(name))?.equals(counter));
      await assert.rejects(Counter.start(1, { name }), { code: 'already_started', pid: counter });
      await Counter.stop(name);
    }));

  test(`an unregistered name in ${how} fails calls with noproc and drops casts`, () =>
    node.run(async () => {
      const name = { via: createRegistry(later), name: 'nobody' };
      const error = await Counter.call(name, 'get').catch((thrown: CallError) => thrown);
      const named = tuple(atom('via'), atom('my_registry'), 'nobody');
      assert.deepEqual(
        (error as CallError).reason,
        tuple(Exit.noproc, tuple(atom('gen_server'), atom('call'), [named, 'get'])),
      );
      Counter.cast(name, 'inc');
      await assert.rejects(Counter.stop(name), { code: 'noproc' });
    }));

  test(`a failed init releases its name in ${how} before the start rejects`, () =>
    node.run(async () => {
      const via = createRegistry(later);
      await assert.rejects(Counter.start(-1, { name: { via, name: 'x' } }), { code: 'start_failed' });
      assert.equal(via.held.size, 0);
    }));
}

test('a global name uses the configured registry, for supervisors too', () =>
  node.run(async () => {
    setGlobalRegistry(createRegistry(true));
    const name = { global: tuple('any', 'term') };
    const tree = await Supervisor.startLink({ children: [Counter.childSpec(3, { id: 'c' })] }, { name });
    assert.ok((await GenServer.whereis(name))?.equals(tree));
    assert.equal((await Supervisor.countChildren(name)).active, 1);
    await Supervisor.stop(name);
  }));

test('a global name is rejected with no_global_registry if no registry is configured', () =>
  node.run(async () => {
    await assert.rejects(Counter.call({ global: 'x' }, 'get'), {
      code: 'no_global_registry',
    });
    await assert.rejects(Counter.start(1, { name: { global: 'x' } }), { code: 'no_global_registry' });
    assert.throws(() => Counter.cast({ global: 'x' }, 'inc'), { code: 'no_global_registry' });
  }));

for (const later of [false, true]) {
  test(`sendRequest works with ${later ? 'an asynchronous' : 'a synchronous'} registry, and fails if the server is gone`, () =>
    node.run(async (self) => {
      const name = { via: createRegistry(later), name: 'q' };
      const counter = await Counter.startLink(4, { name });
      const response = await GenServer.receiveResponse(Counter.sendRequest(name, 'get'));
      assert.deepEqual(response, { kind: 'reply', reply: 4 });
      const monitor = self.monitor(counter);
      self.exit(counter, Exit.kill);
      const failed = await GenServer.receiveResponse(Counter.sendRequest(name, 'get'));
      assert.equal(
        failed?.kind === 'failed' && [Exit.killed, Exit.noproc].includes(failed.reason as typeof Exit.killed),
        true,
      );
      await self.receive(isDown(monitor), { timeoutMs: 60_000 });
      const nobody = { via: name.via, name: 'nobody' };
      assert.equal((await GenServer.receiveResponse(Counter.sendRequest(nobody, 'get')))?.kind, 'failed');
    }));
}

test('casts through an asynchronous registry stay in order, precede a later call, and outlive their sender', () =>
  node.run(async (self) => {
    const name = { via: createRegistry(true), name: 'ordered' };
    await Counter.startLink(0, { name });
    for (let i = 0; i < 10; i++) Counter.cast(name, 'inc');
    assert.equal(await Counter.call(name, 'get'), 10);
    const sender = self.spawn(() => Counter.cast(name, 'inc'));
    await self.receive(isDown(self.monitor(sender)), { timeoutMs: 60_000 });
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(await Counter.call(name, 'get'), 11);
  }));

test('startMonitor returns a monitor, and a failed start leaves no monitor and no DOWN', () =>
  node.run(async (self) => {
    const { pid, ref } = await Counter.startMonitor(7);
    assert.equal(await Counter.call(pid, 'stop'), 7);
    const down = await self.receive(isDown(ref), { timeoutMs: 60_000 });
    assert.equal(down.reason, atom('enough'));
    await assert.rejects(Counter.startMonitor(-1), { code: 'start_failed' });
    assert.equal(self.processInfo().monitors.length, 0);
    assert.equal(self.processInfo().messageQueueLen, 0);
  }));

test('multiCall and abcast include this node by default, and multiCall lists nodes without the server as bad', () =>
  node.run(async (self) => {
    await Counter.startLink(1, { name: 'many' });
    Counter.abcast('many', 'inc');
    const { replies, bad } = await Counter.multiCall('many', 'get', { timeoutMs: 500 });
    assert.deepEqual(replies, [[self.node, 2]]);
    assert.deepEqual(bad, []);
    const nowhere = await Counter.multiCall('nobody_here', 'get', { nodes: [self.nodeAtom, 'gone@127.0.0.1'] });
    assert.deepEqual([...nowhere.bad], [self.node, 'gone@127.0.0.1']);
    await GenServer.stop('many');
  }));

test('start and childSpec reject OTP-style arguments, and isNodeDown matches only the given node', () =>
  node.run(async (self) => {
    await assert.rejects(
      GenServer.start(Counter as never),
      badarg({ condition: 'class_as_argument', server: 'Counter' }),
    );
    assert.throws(
      () => Counter.childSpec(...([0, { id: 1 }, { name: 'a' }] as never as [0])),
      badarg({ condition: 'extra_arguments' }),
    );
    for (const name of ['a@127.0.0.1', 'b@127.0.0.1']) self.monitorNode(name);
    assert.equal((await self.receive(isNodeDown('b@127.0.0.1')))[1].name, 'b@127.0.0.1');
  }));

test('a start gets a global name whose owner exited just after the first registration failed', () =>
  node.run(async () => {
    const registry = createRegistry(true);
    let asked = 0;
    setGlobalRegistry({ ...registry, register: (name, self) => ++asked > 1 && registry.register(name, self) });
    await GenServer.stop(await Counter.start(1, { name: { global: 'x' } }));
  }));
