/**
 * Processes and functions on the nodes that ask for locks, work while they have them, and give them back; or give up,
 * end, or are killed. Each must come to its end.
 */
import { Violation } from '../invariants.ts';
import { GuardedWrites } from './guarded-writes.ts';
import type { Life } from '../../../kv/testing/life.ts';
import { LockChecks, type Steal } from './lock-checks.ts';
import type { GivingUp, LockParameters, PlannedAsk } from './lock-plan.ts';
import type { Hold, Pid, Quorate, Self } from './system.ts';
import type { World } from './world.ts';

/**
 * Where nothing fails a lock that is free goes on at once, sooner than anybody looks for what was lost: after the
 * changes of all who ask or give up at the same moment.
 */
const idleMsMax = (latencyMsMax: number): number => 500 + 150 * latencyMsMax;
/** What an ask may end with; any other error is a fault. The rest only where something fails, or is stolen. */
const ENDS: readonly string[] = ['aborted', 'timeout'];
const BAD_ENDS: readonly string[] = ['lock_lost', 'stopped', 'no_bucket'];
/** And of one that does not wait. */
const REFUSALS: readonly string[] = ['no_quorum', 'unknown'];

interface Asked {
  readonly ask: PlannedAsk;
  readonly life: Life;
  readonly quorate: Quorate;
  readonly sinceMs: number;
  readonly abort: AbortController;
  readonly steal: Steal | null;
  pid: Pid | null;
}

export class LockWork {
  readonly counts = { asked: 0, held: 0, lostLocks: 0, gaveUp: 0 };
  readonly #world: World;
  readonly writes: GuardedWrites;
  readonly #checks: LockChecks;
  readonly #open: Set<Asked> = new Set();
  /** When somebody left the queue of a lock last. */
  readonly #leftMs: Map<number, number> = new Map();
  readonly #isPeaceful: boolean;
  readonly #mayLose: boolean;
  #planned = 0;

  /** `isPeaceful`: nothing fails in this run. */
  constructor(world: World, { times, steals }: LockParameters, isPeaceful: boolean) {
    this.#world = world;
    this.#checks = new LockChecks(world, times, () => this.#onGranted());
    this.writes = new GuardedWrites(world);
    this.#isPeaceful = isPeaceful;
    this.#mayLose = !isPeaceful || steals > 0;
  }

  get openCount(): number {
    return this.#planned + this.#open.size + this.writes.openCount;
  }

  describeOpen(): string {
    return [...this.#open]
      .map(({ ask, life }) => `ask ${ask.id} for lock ${ask.key} on ${life.machine.name}`)
      .join(', ');
  }

  plan(ask: PlannedAsk): void {
    this.#planned += 1;
    this.#world.clockwork.after(ask.atMs, () => {
      this.#planned -= 1;
      this.#ask(ask);
    });
  }

  /** After every event. */
  look(): void {
    this.#checks.look();
  }

  finish(): void {
    this.#checks.finish();
  }

  onLifeOver(life: Life): void {
    for (const asked of this.#open) if (asked.life === life) this.#close(asked, 'ended with its node');
  }

  /** What is still there of locks that everybody gave back. */
  leftBehind(): readonly string[] {
    return this.#world.sites.flatMap((site) => {
      const size = this.#world.bucketOf(site, this.#world.bucket)?.locks?.size ?? 0;
      const acceptor = this.#world.tableOf(site, this.#world.bucket);
      const keys = acceptor?.active === true ? [...acceptor.keys.keys()] : [];
      return [
        ...keys.map((key) => `the lock ${key.slice(-2)} on ${site.name}`),
        ...(size > 0 ? [`${size} tickets of ${site.name}`] : []),
      ];
    });
  }

  #ask(ask: PlannedAsk): void {
    const site = this.#world.sites[ask.place];
    const life = site?.life ?? null;
    const quorate = site?.quorate ?? null;
    if (life === null || quorate === null || life.isFrozen || site?.isStopping === true) return;
    this.counts.asked += 1;
    this.#world.note(ask.place, `ask ${ask.id}`, `lock ${ask.key}, ${ask.kind}, ${ask.manner}, ${ask.permits}`);
    const steal = ask.manner === 'steal' ? { key: ask.key, token: null } : null;
    if (steal !== null) this.#checks.steals.add(steal);
    const asked: Asked = {
      ask,
      life,
      quorate,
      sinceMs: this.#world.nowMs,
      abort: new AbortController(),
      steal,
      pid: null,
    };
    this.#open.add(asked);
    asked.pid = quorate.node.spawn((self) => this.#live(self, asked));
    const { givesUp } = ask;
    if (givesUp !== null && givesUp.afterMs !== null) this.#giveUpLater(asked, givesUp, givesUp.afterMs);
  }

  /** Some give up at the very moment in which they get the lock, or somebody else does. */
  #onGranted(): void {
    for (const asked of this.#open) {
      const { givesUp } = asked.ask;
      if (givesUp !== null && givesUp.afterMs === null) this.#giveUpLater(asked, givesUp, givesUp.laterMs);
    }
  }

  #giveUpLater(asked: Asked, { how }: GivingUp, delayMs: number): void {
    const { life, quorate, pid, abort } = asked;
    life.after(delayMs, '', () => {
      if (!this.#open.has(asked) || abort.signal.aborted || pid === null) return;
      this.#world.note(life.machine.place, `ask ${asked.ask.id} gives up`, how);
      const { Exit } = this.#world.system;
      if (how === 'abort') abort.abort();
      else quorate.node.spawn((self) => self.exit(pid, how === 'kill' ? Exit.kill : 'gives_up'));
    });
  }

  async #live(self: Self, asked: Asked): Promise<void> {
    const isProcess = asked.ask.kind === 'process';
    if (isProcess) self.signal.addEventListener('abort', () => this.#close(asked, 'its process ended'));
    try {
      await (isProcess ? this.#lock(self, asked) : this.#withLock(asked));
      this.#close(asked, 'gave it back');
    } catch (error) {
      if (self.signal.aborted) return;
      this.#onError(asked, error as { readonly code?: string });
      // it lives on: its end would take a ticket out that was left behind
      if (isProcess) await self.receive();
    }
  }

  async #lock(self: Self, asked: Asked): Promise<void> {
    const { Paxtor } = this.#world.system;
    const { ask, abort } = asked;
    const { timeoutMs, isFenced } = ask;
    const options = { self, signal: abort.signal, timeoutMs, takeover: isFenced ? 'fenced' : 'exclusive' } as const;
    let hold = await Paxtor.lock(ask.key, options);
    if (ask.id % 4 === 0) {
      // it has the lock as long as one of its holds is not released
      const first = hold;
      hold = await Paxtor.lock(ask.key, options);
      await first.release();
    }
    this.#onHeld(asked, hold, () => self.signal.aborted);
    await this.#work(asked, hold);
    await hold.release();
  }

  async #withLock(asked: Asked): Promise<void> {
    const { ask, abort, steal } = asked;
    const { permits, manner, timeoutMs, isFenced } = ask;
    const options = {
      ...(permits === Infinity ? { mode: 'shared' as const } : { permits }),
      ifAvailable: manner === 'ifAvailable',
      steal: manner === 'steal',
      signal: abort.signal,
      timeoutMs,
      takeover: isFenced ? 'fenced' : 'exclusive',
    } as const;
    await this.#world.system.withLock(ask.key, options, async (hold: Hold | null) => {
      if (hold === null) return;
      if (steal !== null) steal.token = hold.token;
      this.#onHeld(asked, hold, () => false);
      await this.#work(asked, hold);
    });
  }

  async #work(asked: Asked, hold: Hold): Promise<void> {
    const { ask, life, quorate } = asked;
    if (hold.isExclusive) {
      const isLast = (): boolean => !this.#mayLose && this.#open.has(asked) && hold.state === 'held';
      this.writes.write({ ask, life, quorate, hold, isLast });
      // when it has given the lock back, and others may have it
      this.writes.writeAfter(2 * ask.holdMs, { ask, life, quorate, hold, isLast: () => false });
    }
    await new Promise<void>((resolve) => life.after(ask.holdMs, '', resolve));
    this.#leftMs.set(ask.key, this.#world.nowMs);
  }

  #onHeld({ ask, life, sinceMs }: Asked, hold: Hold, isOver: () => boolean): void {
    if (life.isOver || isOver()) return;
    this.counts.held += 1;
    const { nowMs } = this.#world;
    this.#world.note(life.machine.place, `ask ${ask.id} has it`, hold.token);
    const idleMs = nowMs - Math.max(sinceMs, this.#leftMs.get(ask.key) ?? 0);
    const isLate = this.#isPeaceful && idleMs > idleMsMax(this.#world.parameters.latencyMs[1]);
    if (isLate) this.#world.fail(new Violation(`lock ${ask.key} was free for ${idleMs} ms while ask ${ask.id} waited`));
    try {
      this.#checks.onHeld({ ask, life, hold, isOver, promisedMs: 0 });
    } catch (error) {
      this.#world.fail(error as Error);
    }
  }

  #onError(asked: Asked, error: { readonly code?: string }): void {
    const { code = '' } = error;
    if (code === 'lock_lost') this.counts.lostLocks += 1;
    else this.counts.gaveUp += 1;
    const { life, ask } = asked;
    const badEnds = ask.manner === 'wait' ? BAD_ENDS : [...BAD_ENDS, ...REFUSALS];
    const isExpected = ENDS.includes(code) || (this.#mayLose && badEnds.includes(code));
    if (!life.isOver && !isExpected)
      this.#world.fail(new Violation(`ask ${ask.id} for a lock ended with ${String(error)}`));
    this.#close(asked, code);
  }

  #close(asked: Asked, how: string): void {
    if (!this.#open.delete(asked)) return;
    const { ask, life } = asked;
    this.#leftMs.set(ask.key, this.#world.nowMs);
    this.#world.note(life.machine.place, `ask ${ask.id} is over`, how);
  }
}
