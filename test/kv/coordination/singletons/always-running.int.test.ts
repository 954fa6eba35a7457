/** Singletons that always run: one of the nodes runs it, the others stand by, and none of their trees suffers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, type Hold } from '../../../../kv/index.ts';
import { atom, Exit, isDown, tuple, type Pid, type Self } from '../../../../runtime/index.ts';
import { GenServer, Next, Registry, Supervisor } from '../../../../supervisors/index.ts';
import type { CallResult, ChildSpec, InitResult } from '../../../../supervisors/index.ts';
import { eventually, settled } from '../../kit/cluster-inside.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes();
const { on } = cluster;

/** Every run that there was of a key, in the order of their starts. */
const runs: Map<string, Run[]> = new Map();

interface Run {
  readonly pid: Pid;
  readonly token: string;
  isOver: boolean;
}

/** Does not want to end: it traps exits, and takes its time. */
class Stubborn extends GenServer<null, never, never, unknown, string> {
  override init(key: string): InitResult<null> {
    const { self } = this;
    self.trapExit(true);
    const all = runs.get(key) ?? [];
    runs.set(key, all);
    assert.ok(
      all.every(({ isOver }) => isOver),
      'two run at once',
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

class Deaf extends GenServer<null, never, never, unknown, null> {
  override init(): InitResult<null> {
    this.self.trapExit(true);
    return Next.ok(null);
  }
}

function newest(key: string): Run | undefined {
  return runs.get(key)?.at(-1);
}

/** A supervisor on each node, of one restart in five seconds. */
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

async function stopTrees(trees: readonly Pid[]): Promise<void> {
  for (const [i, tree] of trees.entries()) await on(i + 1, () => Supervisor.stop(tree));
}

test('in the trees of three nodes one runs; when it is killed or stopped with its tree, another takes over', async () => {
  const trees = await treesOf(Paxtor.childSpec('kept', Stubborn.childSpec('kept')));
  await eventually(() => newest('kept')?.isOver === false);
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

test('one whose lock is lost is ended at once with all below it, and its supervisor has nothing to restart', async () => {
  const below = Supervisor.childSpec({ children: [Stubborn.childSpec('lost')] }, { id: 'below' });
  const trees = await treesOf(Paxtor.childSpec('lost', Supervisor.childSpec({ children: [below] })));
  for (let i = 1; i <= 5; i++) {
    await eventually(() => runs.get('lost')?.length === i);
    const run = newest('lost') as Run;
    assert.equal(run.isOver, false);
    const isOver = await on(1, () =>
      withLock(tuple(atom('$singleton'), 'lost'), { steal: true }, () => eventually(() => run.isOver, '', 50)),
    );
    assert.equal(isOver, undefined);
  }
  assert.ok(trees.every(isAlive));
  await stopTrees(trees);
});

for (const how of ['from outside', 'after its time', 'by the one above it']) {
  test(`children of a supervisor that is killed ${how} do not outlast the lock`, () =>
    on(1, async (self) => {
      const deaf = {
        id: 'deaf',
        shutdown: 'infinity',
        start: (own: Self) => (child = own.spawnLink(ignoreExits)),
      } as const;
      let child = self.pid;
      const inner = Supervisor.childSpec(
        { children: [deaf] },
        { shutdown: how === 'by the one above it' ? 10 : 'infinity' },
      );
      const top = Supervisor.childSpec({ children: [inner] }, { shutdown: how === 'after its time' ? 10 : 'infinity' });
      const tree = await Supervisor.startLink({ children: [Paxtor.childSpec(how, { ...top, restart: 'temporary' })] });
      await eventually(() => child !== self.pid);
      const first = child;
      const pid = await Paxtor.whereis(Paxtor.name(how, top, { placement: 'local' }));
      // who is only linked to it lives on
      self.trapExit(true);
      self.link(pid);
      const next = withLock(tuple(atom('$singleton'), how), () => isAlive(first));
      if (how === 'from outside') self.exit(pid, Exit.kill);
      await Supervisor.stop(tree);
      assert.equal(await next, false);
    }));
}

function ignoreExits(self: Self): Promise<unknown> {
  self.trapExit(true);
  return self.receive(() => false);
}

test('a lock that is lost does not end the registry in which a supervisor below it has its name', () =>
  on(1, async () => {
    const registry = await Registry.startLink({ name: 'trees', keys: 'unique' });
    const named = Supervisor.childSpec({ children: [Stubborn.childSpec('named')] }, { name: Registry.via('trees', 1) });
    const top = Supervisor.childSpec({ children: [named] });
    const tree = await Supervisor.startLink({ children: [Paxtor.childSpec('named', top)] });
    await eventually(() => runs.has('named'));
    await withLock(tuple(atom('$singleton'), 'named'), { steal: true }, async () => {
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
        const pid = await Deaf.start(null);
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
      await withLock(tuple(atom('$singleton'), when), { steal: true }, async () => {
        await eventually(() => !children.some(isAlive));
        await Supervisor.stop(tree);
      });
      assert.ok(isAlive(bystander));
    }));
}

test('an eager name runs before its first use, on whichever node, and again when it has ended', async () => {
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

test('what runs on a node that is cut off ends there before it starts elsewhere, and no supervisor restarts', async () => {
  const trees = await treesOf(Paxtor.childSpec('cut', Stubborn.childSpec('cut')));
  // on a machine that stalls the next one may lose its lock, too, and there is one more
  const running = (): Run | undefined => runs.get('cut')?.find(({ isOver }) => !isOver);
  for (let i = 1; i <= 4; i++) {
    await eventually(() => running() !== undefined);
    const { pid } = running() as Run;
    cluster.pull(pid.node);
    await eventually(() => ![undefined, pid.nodeAtom].includes(running()?.pid.nodeAtom));
    cluster.plugIn(pid.node);
    // with both: the next one to be cut off may be the one at whose EPMD they would look for each other
    await eventually(() => cluster.nodes.every(({ status }) => status?.connected === 3));
    await settled(...cluster.nodes);
  }
  assert.ok(trees.every(isAlive));
  await stopTrees(trees);
});

test('a node that is cut off from the quorum ends what it runs', async () => {
  const name = Paxtor.name('cut off', Stubborn.childSpec('cut off'), { placement: 'local' });
  await on(1, () => Paxtor.whereis(name));
  const run = newest('cut off') as Run;
  assert.equal(run.pid.node, cluster.name(1));
  for (const other of cluster.nodes.slice(1)) await cluster.crash(other);
  await eventually(() => run.isOver);
  await assert.rejects(
    on(1, () => GenServer.call(name, 'x' as never, { timeoutMs: 100 })),
    { code: 'timeout' },
  );
  assert.equal(runs.get('cut off')?.length, 1);
});
