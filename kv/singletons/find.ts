/**
 * Where a singleton is, as this thread knows it. The first use looks it up in the store, and starts it when nobody runs
 * it; until that is known all uses of the thread wait for the same answer, in their order. Then it is remembered until
 * the process ends.
 */
import { isDown } from '../../runtime/process/message.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { copyTerm } from '../../runtime/term/copy.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { describeValue } from '../../runtime/term/describe-value.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { isTagged, type Tuple } from '../../runtime/term/tuple.ts';
import { StartError } from '../../supervisors/index.ts';
import { KeyMap } from '../key-map.ts';
import { StoreError } from '../errors.ts';
import type { Key } from '../paxos/messages.ts';
import { pause } from '../operations/run-request.ts';
import { isTakenFrom, MOVE, NAMES_SERVER, WHERE } from './messages.ts';
import { castTo } from '../server/cast.ts';
import { placeFor, type SingletonPlacement } from './placement.ts';
import { runWhenAsked } from './runner.ts';
import { AGAIN_MS_MAX, AGAIN_MS_MIN, askRunner, runnerOf, startOn } from './runners.ts';
import type { Job } from './spec.ts';
import { Unheard } from './unheard.ts';
import { shielded } from '../server/gate.ts';

export interface Named extends Job {
  /** Of its lock. */
  readonly lockKey: Key;
  readonly placement: SingletonPlacement | undefined;
  readonly timeoutMs: number;
  readonly waitingMax: number;
}

interface Known {
  readonly found: Promise<Pid>;
  pid: Pid | null;
  /** Uses that wait for it. */
  waiting: number;
  readonly unheard: Unheard;
}

const OK: Atom = nameAtom('ok');
const ERROR: Atom = nameAtom('error');
const IGNORE: Atom = nameAtom('ignore');

const knownOf: WeakMap<Scheduler, Map<Key, Known>> = new WeakMap();

/** The process of that name, which is started when there is none. Rejects as the first use of a name does. */
export function whereIs(at: Scheduler, named: Named): Pid | Promise<Pid> {
  let all = knownOf.get(at);
  if (all === undefined) knownOf.set(at, (all = new KeyMap()));
  let known = all.get(named.lockKey);
  const pid = known?.pid ?? null;
  if (pid !== null && isThere(at, pid)) return pid;
  if (known === undefined || pid !== null) all.set(named.lockKey, (known = look(at, named, all)));
  if (known.waiting >= named.waitingMax) return Promise.reject(overloaded(named));
  known.waiting += 1;
  return known.found;
}

/** What to send for a cast. Only of a class is it known that it runs as a server, which says what it has taken. */
export function trackCast(at: Scheduler, { lockKey, start }: Named, to: Pid, sender: Pid, cast: unknown): unknown {
  const known = knownOf.get(at)?.get(lockKey);
  if (typeof start === 'function' || !('server' in start) || known?.pid?.equals(to) !== true) return cast;
  return known.unheard.add(sender, copyTerm((cast as Tuple)[1]));
}

/** After an end in order. Of any other it is not known what was taken. */
function sendAgain(at: Scheduler, named: Named, gone: Pid, unheard: Unheard): void {
  Promise.resolve(whereIsNext(at, named, gone)).catch(() => undefined);
  const next = knownOf.get(at)?.get(named.lockKey);
  next?.unheard.inherit(unheard, at, next.pid);
}

/** As far as this thread knows: of another node only whether that is connected. */
function isThere(at: Scheduler, pid: Pid): boolean {
  return pid.nodeAtom === at.nodeName ? at.isAlive(pid) : at.outside.nodes().includes(pid.nodeAtom);
}

/** The next one, for who has seen that this one has ended. */
export function whereIsNext(at: Scheduler, named: Named, gone: Pid): Pid | Promise<Pid> {
  const all = knownOf.get(at);
  if (all?.get(named.lockKey)?.pid?.equals(gone) === true) all.delete(named.lockKey);
  return whereIs(at, named);
}

/** One process looks, and stays as long as what it found. */
function look(at: Scheduler, named: Named, all: Map<Key, Known>): Known {
  let settle: (pid: Pid) => void = () => undefined;
  let fail: (error: Error) => void = () => undefined;
  const found = new Promise<Pid>((resolve, reject) => {
    settle = resolve;
    fail = reject;
  });
  const forget = (): void => void (all.get(named.lockKey) === known && all.delete(named.lockKey));
  const look = async (self: Self): Promise<void> => {
    innerOf(self).duty = 'servant';
    self.signal.addEventListener('abort', () => {
      forget();
      fail(new StoreError('stopped', 'not-applied', `this node stops: ${describeValue(named.key)} is not looked for`));
    });
    try {
      castTo(self, NAMES_SERVER, { kind: 'looks', key: named.lockKey, looker: self.pid });
      const { pid, runner } = await findOrStart(self, named);
      const isGone = isDown(self.monitor(pid));
      known.pid = pid;
      // before all that waits for it
      known.unheard.sendAll(at, pid);
      settle(pid);
      let message = await self.receive();
      for (; !isGone(message); message = await self.receive()) {
        if (isTakenFrom(runner, message)) return;
        known.unheard.onMessage(message);
      }
      const isInOrder = message.reason === Exit.shutdown || message.reason === Exit.noproc;
      if (isInOrder && !known.unheard.isEmpty) sendAgain(at, named, pid, known.unheard);
    } catch (error) {
      forget();
      fail(error as Error);
    }
  };
  const known: Known = { found, pid: null, waiting: 0, unheard: new Unheard(at.spawn(shielded(look))) };
  return known;
}

/** The process that has the name now, as the store knows it; nothing is started. */
export async function lookUp(self: Self, { lockKey, timeoutMs }: Named): Promise<Pid | undefined> {
  const runner = await runnerOf(lockKey, timeoutMs);
  const answer = runner === null ? null : await askRunner(self, runner, WHERE, timeoutMs);
  return isTagged(answer, OK, 2) ? (answer[1] as Pid) : undefined;
}

/** Has it leave its node if another one can run it, and resolves to the process that runs then. */
export async function moveAway(self: Self, named: Named): Promise<Pid> {
  const runner = await runnerOf(named.lockKey, named.timeoutMs);
  if (runner !== null) await askRunner(self, runner, MOVE, named.timeoutMs);
  return (await findOrStart(self, named)).pid;
}

async function findOrStart(self: Self, named: Named): Promise<{ readonly pid: Pid; readonly runner: Pid }> {
  const { env } = innerOf(self).scheduler;
  const deadline = env.now() + named.timeoutMs;
  for (let waitMs = AGAIN_MS_MIN; ; waitMs = Math.min(2 * waitMs, AGAIN_MS_MAX)) {
    const leftMs = Math.max(0, deadline - env.now());
    const runner = (await runnerOf(named.lockKey, leftMs)) ?? (await startRunner(self, named, leftMs));
    const answer = runner === null ? null : await askRunner(self, runner, WHERE, leftMs);
    if (runner !== null && isTagged(answer, OK, 2)) return { pid: answer[1] as Pid, runner };
    if (isTagged(answer, ERROR, 2)) throw new StartError(describeValue(named.key), answer[1], answer[1] === IGNORE);
    if (env.now() + waitMs >= deadline) throw late(named);
    await pause(env, waitMs);
  }
}

async function startRunner(self: Self, named: Named, timeoutMs: number): Promise<Pid | null> {
  const { key, sent, placement } = named;
  const node = sent === null ? self.nodeAtom : await placeFor(self, key, sent, placement);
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
