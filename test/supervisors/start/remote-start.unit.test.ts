/** Tests starting and supervising servers on another node that has registered their classes. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { atom, Exit, isDown, isExit, LocalNode, tuple, type Pid, type Self } from '../../../runtime/index.ts';
import { GenServer, Next, startable, Supervisor } from '../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { PlacedCounter } from '../placed-counter.ts';

const A = 'a@127.0.0.1';
const B = 'b@127.0.0.1';
const cookie = 'servers-on-nodes';
const TIMEOUT = { timeoutMs: 60_000 };

let epmd: { readonly port: number };
let here: LocalNode;
let there: LocalNode;

before(async () => {
  epmd = { port: await freePort() };
  here = await LocalNode.start({ name: A, cookie, epmd, threads: 1, logger: false });
  there = await startThere();
});
after(async () => {
  await here.stop();
  await there.stop();
});

const startThere = (): Promise<LocalNode> =>
  LocalNode.start({ name: B, cookie, epmd, threads: 1, logger: false, modules: startable(PlacedCounter, Sizes) });

/** Runs `fn` on node A, in a process that traps exits. */
const run = (fn: (self: Self) => Promise<void>): Promise<void> => here.run(fn, { trapExit: true });

class Unknown extends GenServer {
  override init(): InitResult<unknown> {
    return Next.ok(null);
  }
}

class Sizes extends GenServer<number[], Call<'take', number[]>, Uint8Array> {
  override init(): InitResult<number[]> {
    return Next.ok([]);
  }
  override handleCast({ length }: Uint8Array, sizes: number[]): CastResult<number[]> {
    return Next.noreply([...sizes, length]);
  }
  override handleCall(_request: 'take', _from: From, sizes: number[]): CallResult<number[], number[]> {
    return Next.reply(sizes, []);
  }
}

test('startLink starts a registered class on another node and registers its name there', () =>
  run(async (self) => {
    const counter = await PlacedCounter.startLink(5, { node: B, name: 'far_counter' });
    assert.equal(counter.nodeAtom, atom(B));
    assert.equal(await PlacedCounter.call(counter, 'get'), 5);
    assert.equal(await PlacedCounter.call(tuple(atom('far_counter'), atom(B)), 'get'), 6);
    assert.equal(self.whereis('far_counter'), undefined);
    const again = PlacedCounter.start(1, { node: B, name: 'far_counter' });
    await assert.rejects(again, (error: { code: string; pid: Pid }) => {
      return error.code === 'already_started' && counter.equals(error.pid);
    });
    self.exit(counter, Exit.kill);
    assert.equal((await self.receive(isExit(counter), TIMEOUT)).reason, Exit.killed);
  }));

test('messages sent from outside a process do not overtake a large cast to another node', async () => {
  const far = await Sizes.start(undefined, { node: B });
  for (const server of [far, { via: { whereis: async () => far, register: () => false, unregister() {} }, name: 1 }]) {
    Sizes.cast(server, new Uint8Array(4_000_000));
    Sizes.cast(server, new Uint8Array(1));
    assert.deepEqual(await Sizes.call(server, 'take', { timeoutMs: 60_000 }), [4_000_000, 1]);
  }
});

test('a remote start rejects if init fails, the class is not registered, or the placement is invalid', () =>
  run(async () => {
    await assert.rejects(PlacedCounter.start(-1, { node: B }), { code: 'start_failed', reason: 'negative' });
    await assert.rejects(Unknown.start(undefined, { node: B }), { code: 'notsup' });
    await assert.rejects(PlacedCounter.start(1, { node: B, thread: 1 }), { code: 'badarg' });
    await assert.rejects(PlacedCounter.start(1, { node: 'nobody@127.0.0.1' }), { code: 'noconnection' });
    const own = await PlacedCounter.start(3, { node: A, thread: 1 });
    assert.equal(await PlacedCounter.call(own, 'thread'), 1);
  }));

test('a supervisor restarts a remote child on its node and notices the loss of that node', () =>
  run(async (self) => {
    const child = PlacedCounter.childSpec(1, { id: 'far', node: B, name: 'supervised' });
    const tree = await Supervisor.startLink({ intensity: 1, children: [child] });
    const [first] = await Supervisor.whichChildren(tree);
    const monitor = self.monitor(first?.pid as Pid);
    self.exit(first?.pid as Pid, Exit.kill);
    await self.receive(isDown(monitor), TIMEOUT);
    let [second] = await Supervisor.whichChildren(tree);
    while (second?.pid === undefined || second.pid.equals(first?.pid)) [second] = await Supervisor.whichChildren(tree);
    assert.equal(second.pid.nodeAtom, atom(B));
    assert.equal(await PlacedCounter.call(tuple(atom('supervised'), atom(B)), 'get'), 1);
    await there.stop();
    // The intensity allows one restart, so the second restart, on the lost node, exceeds it.
    assert.equal((await self.receive(isExit(tree), TIMEOUT)).reason, Exit.shutdown);
    there = await startThere();
  }));
