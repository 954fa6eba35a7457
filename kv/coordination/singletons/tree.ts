/** What runs below a singleton, as far as its supervisors are on its thread: none of it may outlast the lock. */
import { innerOf, pidThread, revived, runProcess, type Scheduler } from '../../../runtime/internal.ts';
import { Exit, isDown, type Pid, type Self } from '../../../runtime/index.ts';
import { inherit } from '../../../supervisors/supervisor/orphans.ts';
import { begunChildren, endChildren, mayLive } from '../../../supervisors/supervisor/start-child.ts';
import { LOCK_SERVER } from '../../locks/messages.ts';
import { within } from '../../server/waiting.ts';
import { castTo } from '../../server/cast.ts';
import { markInternal } from '../../server/processes.ts';

const DEPUTY_MS = 1000;

export class Tree {
  readonly #self: Self;
  #top: Pid | null = null;
  /** What killed supervisors have left. */
  readonly #orphans: Map<string, Pid> = new Map();
  /** Who does the same on the thread of a top that is not on this one; null where it has no children to see to. */
  #deputy: Promise<Pid | null> | null = null;

  constructor(self: Self) {
    this.#self = self;
    inherit(self, this.#adopt);
  }

  onStarted(top: Pid): void {
    const { scheduler } = innerOf(this.#self);
    if (scheduler.find(top) === undefined) this.#watchFromAfar(top);
    const process = scheduler.find(top);
    this.#top = top;
    if (process !== undefined) revived.add(process.pid);
    if (process?.server?.kind === 'supervisor') inherit(process, this.#adopt);
  }

  /** Resolves when a top on another thread is watched there, or that thread is too busy to say so. */
  async watched(): Promise<void> {
    if (this.#deputy !== null) await within(this.#deputy, innerOf(this.#self).scheduler.env, DEPUTY_MS);
  }

  readonly #adopt = (pids: readonly Pid[]): void => {
    const { scheduler, alive } = innerOf(this.#self);
    const orphans = pids.filter(({ key }) => !this.#orphans.has(key));
    for (const pid of orphans) this.#orphans.set(pid.key, pid);
    if (!alive || orphans.length === 0) return;
    // where no process is to be had they are only kept for longer
    runProcess(scheduler, (own) => this.#forgetWhenGone(own, orphans)).catch(() => undefined);
  };

  /** To find out later would mean to wait for their nodes then. */
  async #forgetWhenGone(self: Self, orphans: readonly Pid[]): Promise<void> {
    const watched = new Map(orphans.map((pid) => [self.monitor(pid).key, pid.key]));
    while (watched.size > 0) {
      const { ref } = await self.receive(isDown());
      this.#orphans.delete(watched.get(ref.key) ?? '');
      watched.delete(ref.key);
    }
  }

  /** These and the orphans, their children and theirs, from above. */
  #left(tops: readonly Pid[]): Pid[] {
    const { scheduler } = innerOf(this.#self);
    const found = new Map([...tops, ...this.#orphans.values()].map((pid) => [pid.key, pid]));
    for (const pid of found.values())
      for (const child of scheduler.find(pid)?.server?.children ?? []) found.set(child.key, child);
    return [...found.values()].filter((pid) => mayLive(this.#self, pid));
  }

  /** All of it, at once, also while it starts. */
  kill(): void {
    const { scheduler, pid: own } = innerOf(this.#self); // which may have ended with its node
    const tops = this.#top === null ? begunChildren(this.#self) : [this.#top];
    for (const pid of this.#left(tops)) scheduler.exit(own, pid, Exit.kill);
  }

  /** When its top has ended, or did not start: kills what is left, and resolves when that is gone. */
  async end(): Promise<void> {
    const { scheduler } = innerOf(this.#self);
    const children = this.#left([]).map((pid) => ({ pid, shutdown: 'brutalKill' as const }));
    await endChildren(this.#self, children, () => scheduler.env.now());
    const deputy = this.#deputy && (await this.#deputy);
    // a monitor of one that has ended would wait for its thread
    if (deputy !== null && scheduler.isAlive(deputy)) await this.#self.receive(isDown(this.#self.monitor(deputy)));
    this.#orphans.clear();
    [this.#top, this.#deputy] = [null, null];
  }

  #watchFromAfar(top: Pid): void {
    const self = this.#self;
    const thread = top.nodeAtom === self.nodeAtom ? pidThread(top) : null;
    if (thread === pidThread(self.pid)) return; // it has ended
    castTo(self, LOCK_SERVER, { kind: 'worksFor', holder: self.pid, worker: top });
    if (thread === null) return;
    const spawned = self
      .spawn(import.meta.url, 'runDeputy', [top, self.pid], { thread })
      .then((deputy) => whenWatching(innerOf(self).scheduler, deputy));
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
  markInternal(self);
  const tree = new Tree(self);
  tree.onStarted(top);
  for (const needed of [top, runner, LOCK_SERVER]) self.monitor(needed);
  await self.receive(isDown());
  tree.kill();
  await tree.end();
}

/** A spawn is answered before the first instruction: a top that was killed in between would leave its children. */
async function whenWatching(at: Scheduler, deputy: Pid): Promise<Pid> {
  while ((await at.processInfo(deputy))?.monitors.length === 0);
  return deputy;
}
