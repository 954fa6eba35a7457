/**
 * A node that stands by for a singleton in its supervision tree, as a program of its own for tests (see
 * cluster-program.ts).
 */
import { Paxtor, startQuorate, type QuorateOptions } from '../../../kv/index.ts';
import type { Pid } from '../../../runtime/index.ts';
import { GenServer, Next, Supervisor } from '../../../supervisors/index.ts';
import type { Call, CallResult, From, InitResult } from '../../../supervisors/index.ts';
import type { Answer } from './node-program.ts';

export type NamesOp = 'ready' | 'stands' | 'add' | 'runs';

interface NamesCommand {
  readonly id: number;
  readonly op: NamesOp;
}

/** Runs of the singleton on this node, and those of them that ended. */
let starts = 0;
let ends = 0;

/** Counts, and says on which node. */
class Counter extends GenServer<number, Call<'add', readonly [count: number, node: string]>> {
  override init(_args: void, handed?: unknown): InitResult<number> {
    starts += 1;
    this.self.signal.addEventListener('abort', () => (ends += 1));
    return Next.ok((handed as number | undefined) ?? 0);
  }
  override handleCall(_request: 'add', _from: From, count: number): CallResult<number, readonly [number, string]> {
    return Next.reply([count + 1, this.self.node], count + 1);
  }
  override handOver(count: number): number {
    return count;
  }
}

const quorate = await startQuorate(JSON.parse(process.argv[2] ?? '{}') as QuorateOptions);
const name = Paxtor.name('counter', Counter);
let tree: Pid | null = null;

async function carryOut(op: NamesOp): Promise<unknown> {
  switch (op) {
    case 'ready':
      await quorate.ready();
      tree = await quorate.node.run(async (self) => {
        // it may never have to start one again
        const init = { children: [Paxtor.childSpec('counter', Counter)], intensity: 0 };
        const started = await Supervisor.startLink(init, { self });
        self.unlink(started);
        return started;
      });
      return true;
    case 'stands':
      return tree !== null && quorate.node.isAlive(tree);
    case 'add':
      return quorate.node.run(() => Counter.call(name, 'add', { timeoutMs: 20_000 }));
    case 'runs':
      return starts > ends;
  }
}

process.on('message', ({ id, op }: NamesCommand) => {
  const answer = (rest: object): unknown => process.send?.({ id, ...rest } satisfies Answer);
  carryOut(op).then(
    (value) => answer({ value }),
    (error: unknown) => answer({ error: { code: (error as { code?: unknown }).code, message: String(error) } }),
  );
});
process.on('SIGTERM', () => void quorate.stop().then(() => process.exit(0)));
process.on('disconnect', () => process.exit(0));
process.send?.({ id: 0, value: 'started' } satisfies Answer);
