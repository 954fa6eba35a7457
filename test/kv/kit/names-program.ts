/** An OS process whose node runs singletons and follows the commands of a test (see cluster-program.ts). */
import { Paxtor, startQuorate, type QuorateOptions } from '../../../kv/index.ts';
import type { Pid } from '../../../runtime/index.ts';
import { GenServer, getState, Next, startable, Supervisor } from '../../../supervisors/index.ts';
import type { Call, CallResult, From, InitResult } from '../../../supervisors/index.ts';
import type { Answer } from './node-program.ts';

export type NamesOp =
  'ready' | 'standBy' | 'hasTree' | 'add' | 'probe' | 'running' | 'addToMany' | 'addToRooms' | 'stop';

interface NamesCommand {
  readonly id: number;
  readonly op: NamesOp;
  readonly args: readonly unknown[];
}

const CALL = { timeoutMs: 60_000 };
const CALLERS = 100;

/** The number of singletons that run on this node. */
let running = 0;
let tree: Pid | null = null;

class Counter extends GenServer<number, Call<'add', [count: number, node: string]>> {
  override init(): InitResult<number> {
    running += 1;
    this.self.signal.addEventListener('abort', () => (running -= 1));
    return Next.ok(0);
  }

  override handleCall(_request: 'add', _from: From, count: number): CallResult<number, [number, string]> {
    return Next.reply([count + 1, this.self.node], count + 1);
  }
}

/** Only the node that gets `addToRooms` passes this class to `Paxtor.name`. */
class Room extends Counter {}

const options = JSON.parse(process.argv[2] ?? '{}') as QuorateOptions;
const quorate = await startQuorate({ ...options, modules: startable(Room) });
const name = Paxtor.name('counter', Counter, CALL);

/**
 * Starts a supervisor with one singleton. The supervisor tolerates no restart, so it is alive only if it has never seen
 * a failure.
 */
function startTree(): Promise<Pid> {
  return quorate.node.run(async (self) => {
    const started = await Supervisor.startLink({ children: [Paxtor.childSpec('counter', Counter)], intensity: 0 });
    self.unlink(started);
    return started;
  });
}

/** Calls `count` singletons. A singleton that is not running yet starts on this node. */
async function addToMany(count: number): Promise<void> {
  let next = 0;
  const callRest = async (): Promise<void> => {
    while (next < count) await Counter.call(Paxtor.name(next++, Counter, { ...CALL, placement: 'local' }), 'add', CALL);
  };
  await Promise.all(Array.from({ length: CALLERS }, () => quorate.node.run(callRest)));
}

async function execute({ op, args }: NamesCommand): Promise<unknown> {
  switch (op) {
    case 'ready':
      return void (await quorate.ready());
    case 'standBy':
      return void (tree = await startTree());
    case 'hasTree':
      return tree !== null && quorate.node.isAlive(tree);
    case 'add':
      return quorate.node.run(() => Counter.call(name, 'add', CALL));
    case 'probe':
      return quorate.node
        .run(() => getState(name, { timeoutMs: 500 }))
        .then(
          () => true,
          () => false,
        );
    case 'running':
      return running;
    case 'addToMany':
      return addToMany(args[0] as number);
    case 'addToRooms':
      return Promise.all(args.map((key) => Room.call(Paxtor.name(key, Room.childSpec(undefined), CALL), 'add', CALL)));
    case 'stop': {
      const [startedMs, before] = [performance.now(), process.cpuUsage()];
      await quorate.stop();
      const { user, system } = process.cpuUsage(before);
      return [performance.now() - startedMs, (user + system) / 1000];
    }
  }
}

process.on('message', (command: NamesCommand) => {
  const answer = (rest: object): unknown => process.send?.({ id: command.id, ...rest } satisfies Answer);
  execute(command).then(
    (value) => answer({ value }),
    (error: unknown) => answer({ error: { code: (error as { code?: unknown }).code, message: String(error) } }),
  );
});
process.on('SIGTERM', () => void quorate.stop().then(() => process.exit(0)));
process.on('disconnect', () => process.exit(0));
process.send?.({ id: 0, value: 'started' } satisfies Answer);
