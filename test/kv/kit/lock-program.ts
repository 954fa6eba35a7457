/**
 * A node whose processes hold locks, as a program of its own for tests (see cluster-program.ts). Times are those of the
 * machine's monotonic clock, which all programs on it share.
 */
import { kv, startQuorate, withLock, type Hold, type QuorateOptions } from '../../../kv/index.ts';
import type { Answer } from './node-program.ts';

export type LockOp = 'ready' | 'hold' | 'release' | 'states' | 'write' | 'read' | 'stop';

interface LockCommand {
  readonly id: number;
  readonly op: LockOp;
  readonly args: readonly unknown[];
}

/** What became of a lock. */
export interface Held {
  readonly token: string;
  readonly state: string;
  readonly fromMs: number;
  /** When its holder stopped to believe in it. */
  readonly lostMs: number | null;
}

const now = (): number => Number(process.hrtime.bigint()) / 1e6;

const holds: Map<string, { readonly hold: Hold; readonly fromMs: number; lostMs: number | null; free: () => void }> =
  new Map();

/** Resolves when the lock is there; it is held until `release`, or until it is lost. */
function hold(key: string, options: object): Promise<Held> {
  return new Promise((resolve, reject) => {
    const work = (hold: Hold): Promise<void> =>
      new Promise((free) => {
        const known = { hold, fromMs: now(), lostMs: null as number | null, free };
        hold.signal.addEventListener('abort', () => (known.lostMs = now()));
        holds.set(key, known);
        resolve(stateOf(key));
      });
    withLock(key, options, work).catch(reject);
  });
}

function stateOf(key: string): Held {
  const { hold, fromMs, lostMs } = holds.get(key) as NonNullable<ReturnType<typeof holds.get>>;
  return { token: hold.token, state: hold.state, fromMs, lostMs };
}

const quorate = await startQuorate(JSON.parse(process.argv[2] ?? '{}') as QuorateOptions);

async function carryOut({ op, args }: LockCommand): Promise<unknown> {
  switch (op) {
    case 'ready':
      return quorate.ready();
    case 'hold':
      return hold(String(args[0]), (args[1] as object | undefined) ?? {});
    case 'release':
      return holds.get(String(args[0]))?.free();
    case 'states':
      return Object.fromEntries([...holds.keys()].map((key) => [key, stateOf(key)]));
    case 'write': {
      const [key, value, lock] = args;
      const { hold: holding } = holds.get(String(lock)) as NonNullable<ReturnType<typeof holds.get>>;
      return kv.set(key, value, { holding, noQuorum: 'retry' });
    }
    case 'read':
      return kv.get(args[0]);
    case 'stop':
      return quorate.stop();
  }
}

process.on('message', (command: LockCommand) => {
  const answer = (rest: object): unknown => process.send?.({ id: command.id, ...rest } satisfies Answer);
  carryOut(command).then(
    (value) => answer({ value }),
    (error: unknown) => answer({ error: { code: (error as { code?: unknown }).code, message: String(error) } }),
  );
});
process.on('disconnect', () => process.exit(0));
process.send?.({ id: 0, value: 'started' } satisfies Answer);
