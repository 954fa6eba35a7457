/**
 * Where a singleton is, as this thread knows it. The first use looks it up in the store, and starts it when nobody runs
 * it; until that is known all uses of the thread wait for the same answer, in their order. Then it is remembered until
 * the process ends.
 */
import { Exit, isDown, isPid, isTagged, type Atom, type Down, type Pid, type Self } from '../../../runtime/index.ts';
import { copyInner, describeValue, innerOf, nameAtom, type Scheduler } from '../../../runtime/internal.ts';
import { StartError } from '../../../supervisors/index.ts';
import { KeyMap } from '../../key-map.ts';
import { StoreError } from '../../errors.ts';
import type { Key } from '../../paxos/messages.ts';
import { pause, within } from '../../server/waiting.ts';
import { isTakenFrom, MOVE, NAMES_SERVER, WHERE } from './messages.ts';
import { castTo, tellTrouble, STOPPING } from '../../server/cast.ts';
import { otherNodeFor, placeFor, type SingletonPlacement } from './placement.ts';
import { runWhenAsked } from './runner.ts';
import { AGAIN_MS_MAX, AGAIN_MS_MIN, askRunner, runnerOf, startOn } from './runners.ts';
import type { Job } from './spec.ts';
import { Unheard, type Send, type Way } from './unheard.ts';

export interface Named extends Job {
  /** Of its lock. */
  readonly lockKey: Key;
  readonly placement: SingletonPlacement | undefined;
  readonly timeoutMs: number;
  readonly waitingMax: number;
}

interface Known {
  readonly found: Promise<Pid>;
  way: Way | null;
  /** Uses that wait for it. */
  waiting: number;
  /** For all that are too many. */
  refusal?: StoreError;
  /** Taken over from the one before. */
  readonly unheard: Unheard;
  /** Settles when it is known which of these have to be sent again. */
  readonly ended: Promise<void>;
}

const OK: Atom = nameAtom('ok');
const ERROR: Atom = nameAtom('error');
const IGNORE: Atom = nameAtom('ignore');

const TAKEN: Atom = nameAtom('$taken_over');
const GIVE_UP: Atom = nameAtom('$giveUp');
/** An end in order is heard of much sooner; a node that stands still says nothing. */
const END_MS = 1000;
/** So often it is looked whether a runner that does not answer still has the lock. */
const SILENT_MS = 1000;

const knownOf: WeakMap<Scheduler, Map<Key, Known>> = new WeakMap();
const told: WeakSet<Error> = new WeakSet();

/**
 * The process of that name, which is started when there is none; the next one for who has seen that `gone` has ended.
 * Rejects as the first use of a name does.
 */
export function whereIs(at: Scheduler, named: Named, gone?: Pid): Pid | Promise<Pid> {
  const known = knownFor(at, named, gone);
  if (known.way !== null) return known.way.to;
  if (known.waiting >= named.waitingMax) return Promise.reject((known.refusal ??= overloaded(named)));
  known.waiting += 1;
  return known.found;
}

/** To the process that has the name now, which may be another than when the cast began to wait; or to the next. */
export function castSurely(at: Scheduler, named: Named, message: unknown, send: Send): void {
  const copy = copyInner(message);
  const { unheard, way } = knownFor(at, named);
  unheard.add(copy, send, way);
}

/** One line for each error, however many casts have waited for the same answer. */
export function tellLost(at: Scheduler, { key }: Named, error: Error): void {
  if (told.has(error)) return;
  told.add(error);
  tellTrouble(at, 'singleton_error', `casts to ${describeValue(key)} are lost: ${error.message}`);
}

function knownFor(at: Scheduler, named: Named, gone?: Pid): Known {
  let all = knownOf.get(at);
  if (all === undefined) knownOf.set(at, (all = new KeyMap()));
  const known = all.get(named.lockKey);
  if (known !== undefined && (known.way === null || (!known.way.to.equals(gone) && isThere(at, known.way.to))))
    return known;
  return look(at, named, all, known);
}

/** As far as this thread knows: of another node only whether that is connected. */
function isThere(at: Scheduler, pid: Pid): boolean {
  return pid.nodeAtom === at.nodeName ? at.isAlive(pid) : at.outside.nodes().includes(pid.nodeAtom);
}

/** One process looks, and stays as long as what it found. */
function look(at: Scheduler, named: Named, all: Map<Key, Known>, former: Known | undefined): Known {
  let settle: (pid: Pid) => void = () => undefined;
  let fail: (error: Error) => void = () => undefined;
  let onEnded: () => void = () => undefined;
  const found = new Promise<Pid>((resolve, reject) => {
    settle = resolve;
    fail = reject;
  });
  found.catch(() => undefined); // perhaps only casts wait
  const { unheard = new Unheard(), ended: formerEnded } = former ?? {};
  const known: Known = { found, way: null, waiting: 0, unheard, ended: new Promise((resolve) => (onEnded = resolve)) };
  const isPresent = (): boolean => all.get(named.lockKey) === known;
  const run = async (self: Self): Promise<void> => {
    innerOf(self).duty = 'servant';
    self.signal.addEventListener('abort', () => {
      if (isPresent()) all.delete(named.lockKey);
      fail(new StoreError('stopped', 'not-applied', `this node stops: ${describeValue(named.key)} is not looked for`));
      onEnded();
    });
    try {
      castTo(self, NAMES_SERVER, { kind: 'looks', key: named.lockKey, looker: self.pid });
      const { pid, runner } = await findOrStart(self, named);
      await formerEnded;
      const isGone = isDown(self.monitor(pid));
      known.way = { to: pid, looker: self.pid };
      if (unheard.giveUp()) tellLost(at, named, new Error('it keeps ending before it has taken one'));
      // before all that waits for it
      unheard.sendAll(known.way);
      settle(pid);
      const reason = await watch(self, isGone, runner, unheard);
      if (reason !== Exit.shutdown && reason !== Exit.noproc) unheard.dropSent();
      if (isPresent() && !unheard.isEmpty) look(at, named, all, known);
    } catch (error) {
      if (!unheard.isEmpty) tellLost(at, named, error as Error);
      fail(error as Error);
    }
    if (isPresent()) all.delete(named.lockKey);
  };
  at.spawn(run);
  all.set(named.lockKey, known);
  return known;
}

/**
 * Resolves to why the singleton has ended, or to null when another runner has its name. That news may outrun the end,
 * which tells what became of the casts: while there are any it is waited for a moment.
 */
async function watch(
  self: Self,
  isGone: (message: unknown) => message is Down,
  runner: Pid,
  unheard: Unheard,
): Promise<unknown> {
  for (let isTaken = false; !isTaken || !unheard.isEmpty;) {
    const message = await self.receive();
    if (isGone(message)) return message.reason;
    if (message === GIVE_UP) break;
    if (message === TAKEN) isTaken = true;
    else if (!isTakenFrom(runner, message)) unheard.onMessage(message);
    else {
      // it may be older than the answer: what has waited for that goes out first
      self.sendAfter(0, self.pid, TAKEN);
      self.sendAfter(END_MS, self.pid, GIVE_UP);
    }
  }
  return null;
}

/** The process that has the name now, as the store knows it; nothing is started. */
export async function lookUp(self: Self, { lockKey, timeoutMs }: Named): Promise<Pid | undefined> {
  const runner = await runnerOf(lockKey, timeoutMs);
  const answer = runner === null ? null : await askRunner(self, runner, WHERE, timeoutMs);
  return pidIn(answer);
}

function pidIn(answer: unknown): Pid | undefined {
  return isTagged(answer, OK, 2) && isPid(answer[1]) ? answer[1] : undefined;
}

/** Has it leave its node if another one can run it, and resolves to the process that runs then. */
export async function moveAway(self: Self, named: Named, isFirst = true): Promise<Pid> {
  const runner = await runnerOf(named.lockKey, named.timeoutMs);
  if (runner !== null) await askRunner(self, runner, MOVE, named.timeoutMs);
  const next = await findOrStart(self, named);
  // who stood by on the same node was the first in the queue, and will be the last
  const isBeside = next.runner.nodeAtom === runner?.nodeAtom && !next.runner.equals(runner);
  return isBeside && isFirst ? moveAway(self, named, false) : next.pid;
}

async function findOrStart(self: Self, named: Named): Promise<{ readonly pid: Pid; readonly runner: Pid }> {
  const { env } = innerOf(self).scheduler;
  const deadline = env.now() + named.timeoutMs;
  for (let waitMs = AGAIN_MS_MIN; ; waitMs = Math.min(2 * waitMs, AGAIN_MS_MAX)) {
    const leftMs = Math.max(0, deadline - env.now());
    const runner = (await runnerOf(named.lockKey, leftMs)) ?? (await startRunner(self, named, leftMs));
    const answer = runner === null ? null : await askWhere(self, named, runner, leftMs);
    const pid = pidIn(answer);
    if (runner !== null && pid !== undefined) return { pid, runner };
    if (isTagged(answer, ERROR, 2)) throw new StartError(describeValue(named.key), answer[1], answer[1] === IGNORE);
    if (env.now() + waitMs >= deadline) throw late(named);
    await pause(env, waitMs);
  }
}

/** As `askRunner`; null also when another has the lock by now, as one that is cut off says nothing for long. */
async function askWhere(self: Self, { lockKey }: Named, runner: Pid, timeoutMs: number): Promise<unknown> {
  const { env } = innerOf(self).scheduler;
  const asked = askRunner(self, runner, WHERE, timeoutMs).then((answer) => ({ answer }));
  for (let holder: Pid | null = null; holder === null || holder.equals(runner);) {
    const said = await within(asked, env, SILENT_MS);
    // the call of one that has ended never settles
    if (said !== null || !innerOf(self).alive) return (await asked).answer;
    holder = await Promise.race([asked.then(() => null), runnerOf(lockKey, SILENT_MS).catch(() => null)]);
  }
  return null;
}

async function startRunner(self: Self, named: Named, timeoutMs: number): Promise<Pid | null> {
  const { key, sent, placement } = named;
  const { env } = innerOf(self).scheduler;
  let node = sent === null ? self.nodeAtom : await within(placeFor(self, key, sent, placement), env, timeoutMs);
  if (node === null)
    throw new StoreError(
      'timeout',
      'not-applied',
      `the placement of ${describeValue(key)} did not choose a node in time`,
    );
  if (node === self.nodeAtom && self.whereis(STOPPING) !== undefined) node = await otherNodeFor(self, named);
  if (node === null)
    throw new StoreError('stopped', 'not-applied', `this node stops, and no other can start ${describeValue(key)}`);
  if (node === self.nodeAtom) return self.spawn((own) => runWhenAsked(own, named, false));
  return startOn(self, node, named, timeoutMs);
}

function late({ key, timeoutMs }: Named): StoreError {
  const text = `${describeValue(key)} did not run within ${timeoutMs} ms: it is being started, or taken over from a node that was lost`;
  return new StoreError('timeout', 'not-applied', text);
}

function overloaded({ key, waitingMax }: Named): StoreError {
  const text = `${describeValue(key)} is being started, and ${waitingMax} uses wait for it already; this one was refused`;
  return new StoreError('overloaded', 'not-applied', text);
}
