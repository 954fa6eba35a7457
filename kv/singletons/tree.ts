/** What runs below a singleton, as far as its supervisors are on its thread: none of it may outlast the lock. */
import { SOMEBODY } from '../../runtime/codec/byte-reader.ts';
import type { ServerFace } from '../../runtime/process/crash.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import { isDown } from '../../runtime/process/message.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { givenBy, pidThread, type Pid } from '../../runtime/term/pid.ts';
import { endChildren, isStartingChild } from '../../supervisors/supervisor/start-child.ts';
import { LOCK_SERVER } from '../locks/messages.ts';
import { within } from '../operations/within.ts';
import { castTo } from '../server/cast.ts';
import { guard } from '../server/gate.ts';

const NOTE: Atom = nameAtom('$note');
const DEPUTY_MS = 1000;

/** A supervisor that is killed does not wait for its children, and those that trap exits go on for a while. */
export class Tree {
  readonly #self: Self;
  readonly #runner: Pid;
  readonly #parent: Pid | null;
  #pid: Pid | null = null;
  /** It knows its children also when it was killed. */
  #top: ServerFace | null = null;
  #noted: readonly Pid[] = [];
  /** Who does the same on the thread of a top that is not on this one; null where it has no children to see to. */
  #deputy: Promise<Pid | null> | null = null;

  constructor(self: Self, runner: Pid, parent: Pid | null) {
    this.#self = self;
    this.#runner = runner;
    this.#parent = parent;
  }

  onStarted(top: Pid): void {
    const { scheduler } = innerOf(this.#self);
    if (scheduler.find(top) === undefined) this.#watchFromAfar(top);
    const process = findOpen(scheduler, top);
    this.#top = process?.server ?? null;
    this.#pid = top;
    if (this.#top?.kind === 'supervisor') process?.signal.addEventListener('abort', () => this.note());
  }

  /** Resolves when a top on another thread is watched there, or that thread is too busy to say so. */
  async watched(): Promise<void> {
    if (this.#deputy !== null) await within(this.#deputy, innerOf(this.#self).scheduler.env, DEPUTY_MS);
  }

  /** Also before it is told to end: it may kill supervisors below it then. */
  note(): void {
    const { scheduler, pid } = innerOf(this.#self);
    void this.#deputy?.then((deputy) => deputy && scheduler.send(pid, deputy, NOTE));
    const found =
      this.#pid === null
        ? below(scheduler, pid, [], this.#parent)
        : below(scheduler, this.#pid, this.#top?.children, this.#runner);
    this.#noted = this.#noted.concat(found);
  }

  /** All of it, at once, also while it starts. */
  kill(): void {
    this.note();
    const { scheduler, pid: own } = innerOf(this.#self); // which may have ended with its node
    for (const pid of [this.#pid, ...this.#noted]) if (pid !== null) scheduler.exit(own, pid, Exit.kill);
  }

  /** When its top has ended: kills what is left, and resolves when that is gone. */
  async end(): Promise<void> {
    const { scheduler } = innerOf(this.#self);
    const children = this.#noted.map((pid) => ({ pid, shutdown: 'brutalKill' as const }));
    await endChildren(this.#self, children, () => scheduler.env.now());
    const deputy = this.#deputy && (await this.#deputy);
    // a monitor of one that has ended would wait for its thread
    if (deputy !== null && scheduler.isAlive(deputy)) await this.#self.receive(isDown(this.#self.monitor(deputy)));
    [this.#pid, this.#top, this.#noted, this.#deputy] = [null, null, [], null];
  }

  #watchFromAfar(top: Pid): void {
    const self = this.#self;
    const thread = top.nodeAtom === self.nodeAtom ? pidThread(top) : null;
    if (thread === pidThread(self.pid)) return; // it has ended
    castTo(self, LOCK_SERVER, { kind: 'worksFor', holder: self.pid, worker: top });
    if (thread === null) return;
    const spawned = self.spawn(import.meta.url, 'runDeputy', [top, self.pid], { thread });
    this.#deputy = Promise.all([spawned, self.processInfo(top)]).then(
      ([deputy, info]) => (info?.kind === 'supervisor' ? deputy : null),
      () => null, // no process can be put on a thread that is gone, or isolated
    );
  }
}

/**
 * On the thread of a singleton, where its children are known. The runner's thread may be busy, or gone.
 *
 * @public
 */
export async function runDeputy(self: Self, top: Pid, runner: Pid): Promise<void> {
  guard(self, 'the deputy of the runner of a singleton');
  const tree = new Tree(self, runner, null);
  // a peer may have had a say in who that is: so not a process of the store
  tree.onStarted(givenBy(SOMEBODY, top));
  for (const needed of [top, runner, LOCK_SERVER]) self.monitor(needed);
  while ((await self.receive((message) => message === NOTE || isDown()(message))) === NOTE) tree.note();
  tree.kill();
  await tree.end();
}

/**
 * Its children and theirs, from above. Who is only linked is no child; but one that is being started is known by
 * nothing else, so then links count too, other than those to servers that somebody else has started.
 */
function below(at: Scheduler, top: Pid, known: readonly Pid[] | undefined, parent: Pid | null): Pid[] {
  const process = findOpen(at, top);
  const links = process !== undefined && isStartingChild(process) ? process.info().links : [];
  const begun = links.filter((pid) => !pid.equals(parent) && at.find(pid)?.server?.parent.equals(top) !== false);
  const children = new Map([...(known ?? []), ...begun].map((pid) => [pid.key, pid]));
  return [...children.values()].flatMap((pid) => [pid, ...below(at, pid, findOpen(at, pid)?.server?.children, top)]);
}

/** Whoever may not end a process does not get at its children either: their pids would not tell who named them. */
function findOpen(at: Scheduler, pid: Pid): ReturnType<Scheduler['find']> {
  const process = at.find(pid);
  return process?.isOpenTo(pid) === true ? process : undefined;
}
