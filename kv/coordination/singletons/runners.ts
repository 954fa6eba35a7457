/** Runners as others see them: whom the lock of a name knows, what they are asked, and how other nodes start them. */
import { hasCode, isDown, isPid, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, samePid, tuple2 } from '../../../runtime/internal.ts';
import { CallError, type ServerRef } from '../../../supervisors/index.ts';
import { callServer } from '../../../supervisors/server/call.ts';
import { queueOf } from '../../locks/queue.ts';
import type { Key } from '../../paxos/messages.ts';
import { encodedLockKeyOf, NAMES_SERVER, type SentStart, type StartRequest } from './messages.ts';
import { otherNodeFor } from './placement.ts';
import type { Job } from './spec.ts';

/** How long the next one may take to queue for the lock. */
const QUEUE_MS = 5000;
/** How soon the store is asked again, first and at most. */
export const AGAIN_MS_MIN = 2;
export const AGAIN_MS_MAX = 50;

/** The runner that has the lock. */
export async function runnerOf(key: Key, timeoutMs: number): Promise<Pid | null> {
  return (await queueOf(key, timeoutMs)).find(({ token }) => token !== null)?.pid ?? null;
}

/** Null when it has ended or cannot be reached: then somebody else will run it. */
export async function askRunner(self: Self, server: ServerRef, request: unknown, timeoutMs: number): Promise<unknown> {
  try {
    return await callServer(self, server, request, timeoutMs);
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}

/**
 * Has another node start a runner; null: it does not. `isNext`: it waits for the lock. Otherwise it takes the lock when
 * it is free and when somebody asks the runner, which is to be done at once.
 */
export async function startOn(
  self: Self,
  node: Atom,
  job: Job,
  timeoutMs: number,
  isNext = false,
): Promise<Pid | null> {
  const { key, shutdown, idleMs, sent } = job;
  const request = { kind: 'start', key, shutdown, idleMs, isNext, ...(sent as SentStart) } satisfies StartRequest;
  const runner = await askRunner(self, tuple2(NAMES_SERVER, node), request, timeoutMs);
  return isPid(runner) ? runner : null;
}

/**
 * Has a runner on another node wait for the lock, and resolves to who is next: that one, or who stood by before. Null
 * where nobody else can, or the store does not say so in time: then the next use starts one.
 */
export async function startNext(self: Self, job: Job): Promise<Pid | null> {
  const node = await otherNodeFor(self, job);
  const next = node === null ? null : await startOn(self, node, job, QUEUE_MS, true);
  if (next === null) return null;
  try {
    return await untilQueued(self, encodedLockKeyOf('Paxtor.name', job.key), next);
  } catch (error) {
    if (hasCode(error, 'timeout')) return null;
    throw error;
  }
}

/** Would it come to another node? Who stands by has it first, so then one of those must be elsewhere. */
export async function canMove(self: Self, job: Job, isStandingBy: boolean): Promise<boolean> {
  const queue = await queueOf(encodedLockKeyOf('Paxtor.move', job.key), QUEUE_MS).catch(() => []);
  if (queue.length > (isStandingBy ? 0 : 1)) return queue.some(({ pid }) => pid.nodeAtom !== self.nodeAtom);
  // also when the queue could not be read
  return isStandingBy || (await otherNodeFor(self, job)) !== null;
}

/** Resolves to the first who waits then; null: it has ended, or is late. Rejects with `timeout` without a quorum. */
async function untilQueued(self: Self, key: Key, runner: Pid): Promise<Pid | null> {
  const { env } = innerOf(self).scheduler;
  const deadline = env.now() + QUEUE_MS;
  const isGone = isDown(self.monitor(runner));
  for (let waitMs = AGAIN_MS_MIN; ; waitMs = Math.min(2 * waitMs, AGAIN_MS_MAX)) {
    const queue = await queueOf(key, Math.max(0, deadline - env.now()));
    if (queue.some(({ pid }) => samePid(pid, runner))) return queue.find(({ token }) => token === null)?.pid ?? runner;
    if (env.now() + waitMs >= deadline) return null;
    if ((await self.receive(isGone, { timeoutMs: waitMs, otherwise: null })) !== null) return null;
  }
}
