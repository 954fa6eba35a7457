/**
 * Starts and stops children from within their supervisor's process.
 *
 * If a start function throws, the reason is OTP's `{'EXIT', {Error, Stack}}`, or Elixir's `{Error, Stack}` in a dynamic
 * supervisor. If it throws a `StartError`, the reason is that of the error.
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

/**
 * Returns the children that are still starting, which are known only by their new links. Linked servers with a
 * different parent are excluded.
 */
export function startingChildren(self: Self): Pid[] {
  const { scheduler, notedLinks } = innerOf(self);
  return notedLinks.filter((pid) => scheduler.find(pid)?.server?.parent.equals(self.pid) !== false);
}

/** Starts a child. `extra` holds the arguments of a dynamic child. The promise never rejects. */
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

/** Returns the single argument of `init`. Several arguments are passed as a list. */
export function argumentOf(args: readonly unknown[] = []): unknown {
  return args.length > 1 ? args : args[0];
}

function startClassChild(self: Self, start: ClassStart, extra: readonly unknown[]): Promise<StartResult> {
  const args = extra.length > 0 ? argumentOf(extra) : start.args;
  return startClass(self, start.server, args, placeOf(start));
}

/** Converts a value that a start function threw into a result. */
export type Caught = (thrown: unknown) => StartResult;

/** Mimics `catch F()`, which returns a thrown value unchanged, and `{'EXIT', Reason}` for exits and errors. */
export function caughtAsInErlang(thrown: unknown): StartResult {
  if (!(thrown instanceof Error)) return readStartTerm(thrown);
  return failedStart(tuple2(EXIT, thrown instanceof ProcessExit ? thrown.reason : reasonOf(thrown)));
}

/** Fails with the reason that a process would have exited with. */
export function caughtAsInElixir(thrown: unknown): StartResult {
  return failedStart(thrown instanceof ProcessExit ? thrown.reason : reasonOf(thrown));
}

/**
 * Stops a child according to `shutdown`, and resolves to its exit reason. Its EXIT message is removed from the mailbox.
 * If the child was already dead and `exits` is given, the message is claimed there instead.
 */
export async function endChild(self: Self, pid: Pid, shutdown: Shutdown, exits?: WaitingExits): Promise<unknown> {
  const inner = innerOf(self);
  const mark = inner.expectReply();
  const monitor = self.monitor(pid);
  self.exit(pid, shutdown === 'brutalKill' ? Exit.kill : Exit.shutdown);
  const down = await killUnlessDown(self, pid, monitor, mark, typeof shutdown === 'number' ? shutdown : Infinity);
  self.unlink(pid);
  // If the child was already dead, only its EXIT has the real reason, and that message may precede the mark.
  const wasGone = down.reason === Exit.noproc || down.reason === Exit.noconnection;
  const exit = wasGone && exits ? exits.claim(pid) : inner.takeFirst(isExit(pid), wasGone ? null : mark);
  return exit !== null && down.reason === Exit.noproc ? exit.reason : down.reason;
}

/** Stops children concurrently, each within its own shutdown time. Resolves to their exit reasons, by pid key. */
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
    // Collect every DOWN that has arrived. Searching for each separately would take quadratic time.
    for (const one of [down, ...inner.takeAll(isWatched, mark)])
      if (one !== null) reasons.set(watched.get(one.ref.key) as string, one.reason);
    mark = inner.expectReply();
    return reasons.has(pid.key);
  };
  // Wait in deadline order, and for killed children only afterward, so that no deadline is missed.
  waiting.sort((a, b) => (a.endsAt === b.endsAt ? 0 : a.endsAt - b.endsAt));
  for (const { pid, monitor, endsAt } of waiting)
    if (!(await isGoneBy(pid, monitor, endsAt))) self.exit(pid, Exit.kill);
  for (const { pid, monitor } of waiting) {
    await isGoneBy(pid, monitor, Infinity);
    self.unlink(pid);
  }
  const isChildExit = (message: unknown): message is ExitMessage => isAnyExit(message) && reasons.has(message.pid.key);
  for (const { pid, reason } of inner.takeAll(isChildExit, null))
    if (reasons.get(pid.key) === Exit.noproc) reasons.set(pid.key, reason);
  return reasons;
}

/**
 * Whether a process may be alive. A process on another node is assumed to be alive, because only a monitor could tell.
 */
export function mayBeAlive(self: Self, pid: Pid): boolean {
  return pid.nodeAtom !== self.nodeAtom || innerOf(self).scheduler.isAlive(pid);
}
