/** Lock requests that a test starts, inspects and ends from outside. */
import { Paxtor, withLock, type Hold, type StoreError, type WithLockOptions } from '../../../kv/index.ts';
import { LEASE_MS_DEFAULT, leaseTimes, type LeaseTimes } from '../../../kv/coordination/leases/lease.ts';
import type { TestNode } from '../../../kv/tools/testing/index.ts';
import { spawn, type Pid } from '../../../runtime/index.ts';
import { equalTerms } from '../../../runtime/internal.ts';
import { until } from '../../kit/wait.ts';
import type { ThreeNodes } from './three-nodes.ts';

export const TIMES: LeaseTimes = leaseTimes(LEASE_MS_DEFAULT);

export const never = (): Promise<never> => new Promise(() => undefined);

/** Uses the global timer, which is virtual on a simulated node. */
export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Blocks the event loop. */
export function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** A call of `withLock` on a simulated node. Its function runs until `finish` is called or the lock is lost. */
export interface Request {
  hold: Hold | null;
  grantedMs: number;
  lostMs: number;
  /** Null while the call is pending. */
  result: 'done' | StoreError['code'] | null;
  finish: () => void;
}

export async function request(node: TestNode, key: unknown, options: WithLockOptions = {}): Promise<Request> {
  const state: Request = { hold: null, grantedMs: NaN, lostMs: NaN, result: null, finish: () => undefined };
  const work = (hold: Hold): Promise<void> =>
    new Promise((resolve) => {
      Object.assign(state, { hold, grantedMs: Date.now(), finish: resolve });
      hold.signal.addEventListener('abort', () => {
        if (hold.state !== 'lost') return;
        state.lostMs = Date.now();
        resolve();
      });
    });
  await node.run(() => {
    withLock(key, options, work).then(
      () => (state.result = 'done'),
      ({ code }: StoreError) => (state.result = code),
    );
  });
  return state;
}

/** Like `request`, but resolves when the lock is granted. */
export async function holding(node: TestNode, key: unknown, options: WithLockOptions = {}): Promise<Request> {
  const state = await request(node, key, options);
  await node.run(async () => {
    while (state.hold === null && state.result === null) await sleep(1);
  });
  if (state.hold === null) throw new Error(`The request failed with ${state.result}.`);
  return state;
}

/** Starts a process that holds the lock until it receives a message. */
export function startHolder(cluster: ThreeNodes, number: number, key: unknown): Promise<{ pid: Pid; hold: Hold }> {
  return cluster.on(
    number,
    () =>
      new Promise((resolve) => {
        spawn(async (self) => {
          resolve({ pid: self.pid, hold: await Paxtor.lock(key) });
          await self.receive();
        });
      }),
  );
}

/** Waits until node 3 sees this many holders and waiters of the lock. */
export function untilQueued(cluster: ThreeNodes, key: unknown, count: number): Promise<void> {
  return until(async () => {
    const lock = (await cluster.on(3, () => Paxtor.query())).find((one) => equalTerms(one.key, key));
    return (lock === undefined ? 0 : lock.holders.length + lock.waiters.length) === count;
  }, `${count} requests`);
}

export function isFree(cluster: ThreeNodes, number: number, key: unknown): Promise<boolean> {
  return cluster.on(number, () => withLock(key, { ifAvailable: true }, (hold) => hold !== null));
}
