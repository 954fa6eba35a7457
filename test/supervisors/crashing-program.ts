/** A program that traces one server and crashes another on a node with the default logger. */
import { LocalNode } from '../../runtime/index.ts';
import { GenServer, Supervisor, trace } from '../../supervisors/index.ts';
import { Fragile } from './fragile-server.ts';

const node = await LocalNode.start({ threads: 1 });
await node.run(async (self) => {
  const traced = await Fragile.start(undefined, { self });
  await trace(traced, true, { self });
  await GenServer.call(traced, 'hello' as never, { self });
  const children = [Fragile.childSpec(undefined, { id: 'one', thread: 1, name: 'fragile' })];
  const tree = await Supervisor.startLink({ children }, { self });
  const [child] = await Supervisor.whichChildren(tree, { self });
  GenServer.cast('fragile', 'throw', { self });
  // A new pid shows that the supervisor has handled the exit.
  for (let now = child; now?.pid === undefined || child?.pid?.equals(now.pid);) {
    [now] = await Supervisor.whichChildren(tree, { self });
  }
  await Supervisor.stop(tree, undefined, { self });
});
await node.stop();
