/**
 * What a singleton leaves to the next one of its name when it ends as planned. It lies in the store until that one
 * runs, whoever that is, and is written under the lock of the name: a state that comes too late is refused.
 */
import { Exit, hasCode, type Pid, type ProcessInfo, type Self, type Tuple } from '../../../runtime/index.ts';
import { describeValue, isAnswerTo } from '../../../runtime/internal.ts';
import type { Start } from '../../../supervisors/index.ts';
import {
  argsAfter,
  askToHandOver,
  fitsBeside,
  hurryHandOver,
  readHandedOver,
  type HandedOver,
} from '../../../supervisors/server/hand-over.ts';
import { loadFunction } from '../../../supervisors/start/load.ts';
import { isRunnable } from '../../../supervisors/start/start-class.ts';
import { argumentOf, endChild } from '../../../supervisors/supervisor/start-child.ts';
import { unlessUnreadable, type StoreError } from '../../errors.ts';
import type { Hold } from '../../locks/hold.ts';
import { LOCK_BUCKET } from '../../locks/messages.ts';
import { untilKnown } from '../../server/until-known.ts';
import { kv } from '../../keys/kv.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import { keptKeyOf } from './messages.ts';
import type { Job } from './spec.ts';

/** For members that are busy. Without a quorum the lock is lost before. */
const WRITE_MS = 10_000;
/** So long it goes on with what was in its mailbox; the rest is for the next one. */
const BACKLOG_MS_MAX = 1000;

const IN_STORE = { bucket: LOCK_BUCKET, noQuorum: 'retry' } as const;

/**
 * Ends a singleton as `endChild` does, after it has handed over, and resolves to that when it is gone. Null: it has
 * nothing to say, or took longer than its shutdown time, which the log says.
 */
export async function endHandingOver(self: Self, pid: Pid, { key, shutdown }: Job): Promise<HandedOver | null> {
  if (shutdown === 'brutalKill' || (await kindOf(self, pid)) === 'process') {
    const reason = await endChild(self, pid, shutdown);
    if (shutdown !== 'brutalKill') tellIfKilled(self, key, reason);
    return null;
  }
  const ref = askToHandOver(self, pid, 0, shutdown);
  const isAnswer = (message: unknown): message is Tuple => isAnswerTo(ref, message);
  const timeoutMs = typeof shutdown === 'number' ? shutdown : Infinity;
  const backlogMs = Math.min(BACKLOG_MS_MAX, timeoutMs / 2);
  let answer = await self.receive(isAnswer, { timeoutMs: backlogMs, otherwise: null });
  if (answer === null) {
    hurryHandOver(self, pid);
    answer = await self.receive(isAnswer, { timeoutMs: timeoutMs - backlogMs, otherwise: null });
  }
  tellIfKilled(self, key, await endChild(self, pid, answer === null ? 'brutalKill' : shutdown));
  return answer === null ? null : readHandedOver(answer);
}

/** What has ended, or was started on another node, is asked nothing: it counts as a plain process. */
export async function kindOf(self: Self, pid: Pid): Promise<ProcessInfo['kind']> {
  return (pid.nodeAtom === self.nodeAtom ? await self.processInfo(pid) : undefined)?.kind ?? 'process';
}

/** Told to end in order, it is killed only when that takes too long. */
export function tellIfKilled(self: Self, key: unknown, reason: unknown): void {
  if (reason !== Exit.killed) return;
  const text = `${describeValue(key)} did not end within its shutdown time, and was killed: see its handOver and terminate, and what it did before`;
  castTo(self, CLUSTER, { kind: 'said', code: 'singleton_error', text });
}

/** Never rejects: what cannot be kept is lost, and the log says so. */
export async function keep(self: Self, hold: Hold, key: unknown, left: HandedOver | null): Promise<void> {
  if (left === null || (left.handed === undefined && left.casts.length === 0)) return;
  const say = (text: string): void => castTo(self, CLUSTER, { kind: 'said', code: 'singleton_error', text });
  try {
    const casts = left.casts.filter(fitsBeside(left.handed));
    const lost = left.casts.length - casts.length;
    if (lost > 0)
      say(`casts to ${describeValue(key)} are lost, ${lost} in all: they do not fit beside what it handed over`);
    const options = { ...IN_STORE, holding: hold, timeoutMs: WRITE_MS };
    await untilKnown(() => kv.set(keptKeyOf(key), { ...left, casts }, options));
  } catch (error) {
    const { outcome, message } = error as StoreError;
    say(`what ${describeValue(key)} handed over ${outcome === 'unknown' ? 'may be' : 'is'} lost: ${message}`);
  }
}

/** Shuts the one before out, and reads. Every node may write there: anything else counts as nothing. */
export async function findKept(hold: Hold, { key, start }: Job): Promise<HandedOver | null> {
  // else a write of the one before may arrive after this read, and be found by the one after
  if (mayHandOver(start)) await isWritten(() => hold.fence(keptKeyOf(key), IN_STORE));
  const found = await kv.get<HandedOver>(keptKeyOf(key), IN_STORE).catch(unlessUnreadable);
  return Array.isArray(found?.casts) ? found : null;
}

/** When the next one runs, and before anybody can use it: so nothing is handed over twice. False: it stays there. */
export function forgetKept(hold: Hold, key: unknown): Promise<boolean> {
  return isWritten(() => kv.delete(keptKeyOf(key), { ...IN_STORE, holding: hold }));
}

/** Only a class shows beforehand that it has no state to leave, and is spared a write at each start. */
function mayHandOver(start: Start): boolean {
  const server: unknown = 'server' in start ? start.server : null;
  return typeof server !== 'function' || 'handOver' in server.prototype;
}

async function isWritten(write: () => Promise<unknown>): Promise<boolean> {
  try {
    await untilKnown(write);
    return true;
  } catch (error) {
    // a peer has written there for good, or with a token from the future: `keep` says so when that costs something
    if (!hasCode(error, 'write_once') && !hasCode(error, 'fenced')) throw error;
    return false;
  }
}

/** The start of one that follows another: a class gets it in `init`, a function as its last argument. */
export async function startAfter(self: Self, start: Start, handed: unknown): Promise<Start> {
  if (handed === undefined) return start;
  if (typeof start === 'function') return (own, ...extra) => start(own, ...extra, handed);
  if ('server' in start) return { ...start, args: argsAfter(start.args, handed) };
  const { args = [] } = start;
  const isClass = isRunnable(await loadFunction(self, start, 'start of a child'));
  return { ...start, args: isClass ? [argsAfter(argumentOf(args), handed)] : [...args, handed] };
}
