/**
 * Starting and ending one child, from within its supervisor's process. A start function that throws is an error of
 * OTP's reason `{'EXIT', {Error, Stack}}`, in a dynamic supervisor of Elixir's `{Error, Stack}`; one that lets a
 * StartError pass gives that error's own reason.
 */
import {
  Exit,
  isDown,
  isExit,
  ProcessExit,
  type Down,
  type ExitMessage,
  type Pid,
  type Ref,
  type Self,
} from '../../runtime/index.ts';
import { assertAlive, innerOf, reasonOf, tuple2 } from '../../runtime/internal.ts';
import { EXIT } from '../atoms.ts';
import { placeOf, type ClassStart, type Shutdown, type Start } from '../start/child-spec.ts';
import { StartError } from '../errors.ts';
import { killUnlessDown } from '../start/await-exit.ts';
import { loadFunction } from '../start/load.ts';
import { unpackName } from '../start/names.ts';
import { isRunnable, startClass } from '../start/start-class.ts';
import { failedStart, readStartTerm, type StartResult } from '../start/start.ts';
import type { WaitingExits } from './child-keeper.ts';

/** One that is being started is known only by its new link. Servers that somebody else has started do not count. */
export function begunChildren(self: Self): Pid[] {
  const { scheduler, notedLinks } = innerOf(self);
  return notedLinks.filter((pid) => scheduler.find(pid)?.server?.parent.equals(self.pid) !== false);
}

/** Runs a start; `extra` are the arguments that a dynamic child was asked for with. Never rejects. */
export async function startChildProcess(
  self: Self,
  start: Start,
  extra: readonly unknown[] = [],
  caught: Caught = caughtAsInErlang,
): Promise<StartResult> {
  innerOf(self).noteLinks(true);
  try {
    assertAlive(self);
    if (typeof start === 'function') return readStartTerm(await start(self, ...extra));
    if ('server' in start) return await startClassChild(self, start, extra);
    const exported = await loadFunction(self, start, 'start of a child');
    assertAlive(self);
    if (isRunnable(exported)) {
      const { name: packed, ...place } = placeOf(start);
      const name = await unpackName(self, packed);
      const named = name === undefined ? place : { ...place, name };
      return await startClassChild(self, { server: exported, args: argumentOf(start.args), ...named }, extra);
    }
    return readStartTerm(await exported(self, ...(start.args ?? []), ...extra));
  } catch (thrown) {
    if (!(thrown instanceof StartError)) return caught(thrown);
    return thrown.code === 'ignore' ? { kind: 'ignore' } : failedStart(thrown.reason);
  } finally {
    innerOf(self).noteLinks(false);
  }
}

/** A class has one argument: of several its init gets the list. */
export function argumentOf(args: readonly unknown[] = []): unknown {
  return args.length > 1 ? args : args[0];
}

function startClassChild(self: Self, start: ClassStart, extra: readonly unknown[]): Promise<StartResult> {
  const args = extra.length > 0 ? argumentOf(extra) : start.args;
  return startClass(self, start.server, args, placeOf(start));
}

/** What a supervisor makes of what a start function threw. */
export type Caught = (thrown: unknown) => StartResult;

/** `catch F()` gives a thrown value as it is, and `{'EXIT', Reason}` for exits and errors. */
export function caughtAsInErlang(thrown: unknown): StartResult {
  if (!(thrown instanceof Error)) return readStartTerm(thrown);
  return failedStart(tuple2(EXIT, thrown instanceof ProcessExit ? thrown.reason : reasonOf(thrown)));
}

/** The reason that a process would have ended with. */
export function caughtAsInElixir(thrown: unknown): StartResult {
  return failedStart(thrown instanceof ProcessExit ? thrown.reason : reasonOf(thrown));
}

/**
 * Ends a child as its `shutdown` says and resolves to its exit reason when it is gone. Its EXIT message, sent or to
 * come, is taken away; or claimed among `exits`, where it may be anywhere in the mailbox.
 */
export async function endChild(self: Self, pid: Pid, shutdown: Shutdown, exits?: WaitingExits): Promise<unknown> {
  const inner = innerOf(self);
  const mark = inner.expectReply();
  const monitor = self.monitor(pid);
  self.exit(pid, shutdown === 'brutalKill' ? Exit.kill : Exit.shutdown);
  const down = await killUnlessDown(self, pid, monitor, mark, typeof shutdown === 'number' ? shutdown : Infinity);
  self.unlink(pid);
  // A child that had ended before is seen in its EXIT only, which may be older than the mark.
  const wasGone = down.reason === Exit.noproc || down.reason === Exit.noconnection;
  const exit = wasGone && exits ? exits.claim(pid) : inner.takeFirst(isExit(pid), wasGone ? null : mark);
  return exit !== null && down.reason === Exit.noproc ? exit.reason : down.reason;
}

/**
 * Ends many at once: all are told, and each has its own shutdown time from now on. Resolves to their exit reasons, by
 * the key of the pid.
 */
export async function endChildren(
  self: Self,
  children: readonly { readonly pid: Pid; readonly shutdown: Shutdown }[],
  now: () => number,
): Promise<ReadonlyMap<string, unknown>> {
  const inner = innerOf(self);
  let mark = inner.expectReply();
  const startedAt = now();
  const waiting = children.map(({ pid, shutdown }) => {
    const monitor = self.monitor(pid);
    self.exit(pid, shutdown === 'brutalKill' ? Exit.kill : Exit.shutdown);
    const endsAt = typeof shutdown === 'number' ? startedAt + shutdown : Infinity;
    return { pid, monitor, endsAt };
  });
  const watched = new Map(waiting.map(({ monitor, pid }) => [monitor.key, pid.key]));
  const reasons = new Map<string, unknown>();
  const [isAnyDown, isAnyExit] = [isDown(), isExit()];
  const isWatched = (message: unknown): message is Down => isAnyDown(message) && watched.has(message.ref.key);
  const isGoneBy = async (pid: Pid, monitor: Ref, atMs: number): Promise<boolean> => {
    if (reasons.has(pid.key)) return true;
    const down =
      atMs > now() ? await inner.receiveReply(mark, [monitor], isDown(monitor), Math.max(0, atMs - now())) : null;
    // with all that came meanwhile: else each would be searched among all
    for (const one of [down, ...inner.takeAll(isWatched, mark)])
      if (one !== null) reasons.set(watched.get(one.ref.key) as string, one.reason);
    mark = inner.expectReply();
    return reasons.has(pid.key);
  };
  // Who has the least time is waited for first, and who was killed last of all: nobody's time passes unseen.
  waiting.sort((a, b) => (a.endsAt === b.endsAt ? 0 : a.endsAt - b.endsAt));
  for (const { pid, monitor, endsAt } of waiting)
    if (!(await isGoneBy(pid, monitor, endsAt))) self.exit(pid, Exit.kill);
  for (const { pid, monitor } of waiting) {
    await isGoneBy(pid, monitor, Infinity);
    self.unlink(pid);
  }
  const isOfThem = (message: unknown): message is ExitMessage => isAnyExit(message) && reasons.has(message.pid.key);
  for (const { pid, reason } of inner.takeAll(isOfThem, null))
    if (reasons.get(pid.key) === Exit.noproc) reasons.set(pid.key, reason);
  return reasons;
}

/** Of a process of another node only a monitor tells. */
export function mayLive(self: Self, pid: Pid): boolean {
  return pid.nodeAtom !== self.nodeAtom || innerOf(self).scheduler.isAlive(pid);
}
