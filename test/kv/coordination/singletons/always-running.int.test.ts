/** Singletons that always run: one node runs the singleton, and the other nodes are standbys. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, type Hold } from '../../../../kv/index.ts';
import { Exit, isDown, type Pid, type Self } from '../../../../runtime/index.ts';
import { GenServer, Next, Registry, Supervisor } from '../../../../supervisors/index.ts';
import type { CallResult, ChildSpec, InitResult } from '../../../../supervisors/index.ts';
import { eventually, settled } from '../../kit/in-process-cluster.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';
import { countRunners, lockSingleton } from './kit.ts';

const cluster = new ThreeNodes({ leaseMs: 2000 });
const { on } = cluster;

/** All instances of each key, in the order of their starts. */
const runs: Map<string, Run[]> = new Map();

interface Run {
  readonly pid: Pid;
  readonly token: number;
  isOver: boolean;
}

/** Traps exits and has a slow `terminate`. */
class Stubborn extends GenServer<null, never, never, unknown, string> {
  override init(key: string): InitResult<null> {
    const { self } = this;
    self.trapExit(true);
    const all = runs.get(key) ?? [];
    runs.set(key, all);
    assert.ok(
      all.every(({ isOver }) => isOver),
      'Two instances run at once.',
    );
    const run = { pid: self.pid, token: (Paxtor.hold() as Hold).token, isOver: false };
    self.signal.addEventListener('abort', () => (run.isOver = true));
    all.push(run);
    return Next.ok(null);
  }
  override handleCall(): CallResult<null, never> {
    return Next.noreply(null);
  }
  override terminate(): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, 100));
  }
}

class Trapping extends GenServer<null, never, never, unknown, null> {
  override init(): InitResult<null> {
    this.self.trapExit(true);
    return Next.ok(null);
  }
}

function newest(key: string): Run | undefined {
  return runs.get(key)?.at(-1);
}

/** Starts a supervisor on each node, which tolerates one restart in five seconds. */
async function treesOf(child: ChildSpec): Promise<readonly Pid[]> {
  return Promise.all(
    cluster.nodes.map(({ node }) =>
      node.run(async (self) => {
        const tree = await Supervisor.startLink({ children: [child] });
        self.unlink(tree);
        return tree;
      }),
    ),
  );
}

function isAlive(pid: Pid): boolean {
  const at = cluster.nodes.find(({ node }) => node.nodeAtom === pid.nodeAtom);
  return at?.node.isAlive(pid) === true;
}

async function whileStolen(self: Self, key: string, work: () => Promise<void>): Promise<void> {
  const hold = await lockSingleton(self, key, 'steal');
  await work();
  await hold.release();
}

async function stopTrees(trees: readonly Pid[]): Promise<void> {
  for (const [i, tree] of trees.entries()) await on(i + 1, () => Supervisor.stop(tree));
}

test('a standby takes over when the singleton is killed or its supervisor stops', async () => {
  const trees = await treesOf(Paxtor.childSpec('kept', Stubborn.childSpec('kept')));
  await eventually(() => newest('kept')?.isOver === false);
  // A standby joins the queue after its supervisor has started. Until then, the restarted node could be first again.
  await eventually(async () => (await on(1, (self) => countRunners(self, 'kept'))) === 3);
  const first = newest('kept') as Run;
  await on(1, async (self) => self.exit(first.pid, Exit.kill));
  await eventually(() => runs.get('kept')?.length === 2);
  const second = newest('kept') as Run;
  assert.notEqual(second.pid.nodeAtom, first.pid.nodeAtom);
  assert.ok(second.token > first.token);
  assert.ok(trees.every(isAlive));
  const running = trees.findIndex(({ nodeAtom: node }) => node === second.pid.nodeAtom);
  await on(running + 1, () => Supervisor.stop(trees[running] as Pid));
  assert.ok(second.isOver);
  await eventually(() => runs.get('kept')?.length === 3);
  await stopTrees(trees.filter((_, i) => i !== running));
  assert.ok(newest('kept')?.isOver);
});

test('a lost lock ends the whole tree of a singleton, and does not count as a restart', async () => {
  const below = Supervisor.childSpec({ children: [Stubborn.childSpec('lost')] }, { id: 'below' });
  const trees = await treesOf(Paxtor.childSpec('lost', Supervisor.childSpec({ children: [below] })));
  for (let i = 1; i <= 5; i++) {
    await eventually(() => runs.get('lost')?.length === i);
    const run = newest('lost') as Run;
    assert.equal(run.isOver, false);
    await on(1, (self) => whileStolen(self, 'lost', () => eventually(() => run.isOver)));
  }
  assert.ok(trees.every(isAlive));
  await stopTrees(trees);
});

for (const how of ['from outside', 'after its shutdown time', 'by its parent']) {
  test(`children of a supervisor that is killed ${how} do not outlive the lock`, () =>
    on(1, async (self) => {
      const trapping = {
        id: 'trapping',
        shutdown: 'infinity',
        start: (own: Self) => (child = own.spawnLink(ignoreExits)),
      } as const;
      let child = self.pid;
      const inner = Supervisor.childSpec(
        { children: [trapping] },
        { shutdown: how === 'by its parent' ? 10 : 'infinity' },
      );
      const top = Supervisor.childSpec(
        { children: [inner] },
        { shutdown: how === 'after its shutdown time' ? 10 : 'infinity' },
      );
      const tree = await Supervisor.startLink({ children: [Paxtor.childSpec(how, { ...top, restart: 'temporary' })] });
      await eventually(() => child !== self.pid);
      const first = child;
      const pid = await Paxtor.whereis(Paxtor.name(how, top, { placement: 'local' }));
      // A process that is only linked to the singleton must survive.
      self.trapExit(true);
      self.link(pid);
      const next = lockSingleton(self, how, 'wait').then(() => isAlive(first));
      if (how === 'from outside') self.exit(pid, Exit.kill);
      await Supervisor.stop(tree);
      assert.equal(await next, false);
    }));
}

function ignoreExits(self: Self): Promise<unknown> {
  self.trapExit(true);
  return self.receive(() => false);
}

test('a lost lock does not end a registry that a supervisor of the singleton is registered in', () =>
  on(1, async (self) => {
    const registry = await Registry.startLink({ name: 'trees', keys: 'unique' });
    const named = Supervisor.childSpec({ children: [Stubborn.childSpec('named')] }, { name: Registry.via('trees', 1) });
    const top = Supervisor.childSpec({ children: [named] });
    const tree = await Supervisor.startLink({ children: [Paxtor.childSpec('named', top)] });
    await eventually(() => runs.has('named'));
    await whileStolen(self, 'named', async () => {
      await eventually(() => newest('named')?.isOver === true);
      await Supervisor.stop(tree);
    });
    assert.ok(isAlive(registry));
  }));

for (const when of ['runs', 'starts']) {
  test(`a lock that is lost while a tree ${when} ends its children however they were linked`, () =>
    on(1, async (self) => {
      const children: Pid[] = [];
      let bystander = self.pid;
      const linkedLater = async (own: Self): Promise<Pid> => {
        const pid = await Trapping.start(null);
        own.link(pid);
        if (when === 'runs') own.link((bystander = own.spawn(ignoreExits)));
        children.push(pid);
        return pid;
      };
      const plain = async (own: Self): Promise<Pid> => {
        const pid = own.spawnLink(ignoreExits);
        children.push(pid);
        if (when === 'starts' && children.length === 2) await own.receive(() => false);
        return pid;
      };
      const specs = [linkedLater, plain].map((start, id) => ({ id, start, shutdown: 'brutalKill' as const }));
      const tree = await Supervisor.startLink({
        children: [Paxtor.childSpec(when, Supervisor.childSpec({ children: specs }))],
      });
      await eventually(() => children.length === 2);
      await whileStolen(self, when, async () => {
        await eventually(() => !children.some(isAlive));
        await Supervisor.stop(tree);
      });
      assert.ok(isAlive(bystander));
    }));
}

test('an eager singleton starts without a call, and again after it has exited', async () => {
  const names = await Promise.all(
    [1, 2, 3].map((n) => on(n, async () => Paxtor.name('eager', Stubborn.childSpec('eager'), { eager: true }))),
  );
  for (let i = 1; i <= 5; i++) {
    await eventually(() => runs.get('eager')?.length === i);
    const { pid } = newest('eager') as Run;
    for (const [at, name] of names.entries()) assert.ok(pid.equals(await on(at + 1, () => Paxtor.whereis(name))));
    await on(1, async (self) => {
      const isGone = isDown(self.monitor(pid));
      self.exit(pid, Exit.kill);
      await self.receive(isGone);
    });
  }
});

test('a partitioned singleton exits before a standby starts it, and no supervisor fails', async () => {
  const trees = await treesOf(Paxtor.childSpec('cut', Stubborn.childSpec('cut')));
  // On a slow machine the successor may lose its lease too, so the number of instances is not known.
  const running = (): Run | undefined => runs.get('cut')?.find(({ isOver }) => !isOver);
  for (let i = 1; i <= 4; i++) {
    await eventually(() => running() !== undefined);
    const { pid } = running() as Run;
    cluster.pull(pid.node);
    await eventually(() => ![undefined, pid.nodeAtom].includes(running()?.pid.nodeAtom));
    cluster.plugIn(pid.node);
    // The next partition may isolate the node that serves EPMD, so all nodes must be connected before it.
    await eventually(() => cluster.nodes.every(({ status }) => status?.connected === 3));
    await settled(...cluster.nodes);
  }
  assert.ok(trees.every(isAlive));
  await stopTrees(trees);
});

test('a node without a quorum ends its singletons and starts none', async () => {
  const name = Paxtor.name('no quorum', Stubborn.childSpec('no quorum'), { placement: 'local' });
  await on(1, () => Paxtor.whereis(name));
  const run = newest('no quorum') as Run;
  assert.equal(run.pid.node, cluster.name(1));
  for (const other of cluster.nodes.slice(1)) await cluster.crash(other);
  await eventually(() => run.isOver);
  await assert.rejects(
    on(1, () => GenServer.call(name, 'x' as never, { timeoutMs: 100 })),
    { code: 'timeout' },
  );
  assert.equal(runs.get('no quorum')?.length, 1);
});
