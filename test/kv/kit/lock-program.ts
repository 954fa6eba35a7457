/**
 * A node in its own OS process that holds locks on command (see cluster-program.ts). Times come from the monotonic
 * clock of the machine, which all OS processes share.
 */
import { appendFileSync } from 'node:fs';
import { kv, startQuorate, withLock, type Hold, type QuorateOptions } from '../../../kv/index.ts';
import type { Route } from '../../faults/network.ts';
import type { Answer } from './node-program.ts';

export type LockOp = 'ready' | 'port' | 'hold' | 'states' | 'fence' | 'read' | 'write' | 'sql';

export interface Held {
  readonly token: number;
  readonly state: string;
  readonly fromMs: number;
  /** When the signal of the hold aborted. */
  readonly lostMs: number | null;
}

interface Holder {
  readonly hold: Hold;
  readonly fromMs: number;
  lostMs: number | null;
}

const WORK_EVERY_MS = 5;

const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const holders = new Map<string, Holder>();
const holderOf = (key: string): Holder => holders.get(key) as Holder;

function stateOf(key: string): Held {
  const { hold, fromMs, lostMs } = holderOf(key);
  return { token: hold.token, state: hold.state, fromMs, lostMs };
}

/** Appends the token to a file that all holders share (see work-log.ts), until the signal aborts. */
function work({ token, signal }: Hold, workLog: string): void {
  const append = (): void => appendFileSync(workLog, `${token}\n`);
  const timer = setInterval(append, WORK_EVERY_MS);
  signal.addEventListener('abort', () => clearInterval(timer));
  append();
}

const { routes, ...options } = JSON.parse(process.argv[2] ?? '{}') as QuorateOptions & {
  readonly routes?: Record<string, Route>;
};
const quorate = await startQuorate(routes ? { ...options, resolve: (name) => routes[name] ?? null } : options);

const operations: Record<LockOp, (...args: never[]) => unknown> = {
  ready: () => quorate.ready(),
  port: () => quorate.node.port,
  /** Resolves when the lock is granted, and keeps it until it is lost. */
  hold: (key: string, { workLog, ...lockOptions }: { workLog?: string } = {}) =>
    new Promise<Held>((resolve, reject) => {
      const keep = (hold: Hold): Promise<void> =>
        new Promise((end) => {
          const holder: Holder = { hold, fromMs: now(), lostMs: null };
          holders.set(key, holder);
          hold.signal.addEventListener('abort', () => ((holder.lostMs = now()), end()));
          if (workLog !== undefined) work(hold, workLog);
          resolve(stateOf(key));
        });
      withLock(key, lockOptions, keep).catch(reject);
    }),
  states: () => Object.fromEntries([...holders.keys()].map((key) => [key, stateOf(key)])),
  fence: (key: string, lock: string) => holderOf(lock).hold.fence(key),
  read: (key: string) => kv.get(key),
  /** The holder never notices a loss here, as if it were paused after its last check. Only the store can refuse it. */
  write(key: string, value: unknown, lock: string) {
    const { token } = holderOf(lock).hold;
    const { signal } = new AbortController();
    const holding = { key: lock, token, isExclusive: true, state: 'held', signal } as const;
    return kv.set(key, value, { holding, noQuorum: 'retry' });
  },
  async sql(url: string, statement: string, parameters: unknown[]) {
    const client = new (await import('pg')).Client(url);
    await client.connect();
    const { rows, rowCount } = await client.query(statement, parameters).finally(() => client.end());
    return { rows, rowCount };
  },
};

process.on('message', ({ id, op, args }: { id: number; op: LockOp; args: unknown[] }) => {
  const answer = (rest: object): unknown => process.send?.({ id, ...rest } satisfies Answer);
  new Promise((resolve) => resolve(Reflect.apply(operations[op], null, args))).then(
    (value) => answer({ value }),
    (error: unknown) => answer({ error: { code: (error as { code?: unknown }).code, message: String(error) } }),
  );
});
process.on('disconnect', () => process.exit(0));
process.send?.({ id: 0, value: 'started' } satisfies Answer);
