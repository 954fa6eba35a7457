/**
 * One who runs a schedule: every instance of the program has one. All know the record, and when it is time the first to
 * change it has the tick. Who runs one is watched by the others.
 */
import { Exit, hasCode, isDown, type Ref, type Self, type TimerHandle } from '../../../runtime/index.ts';
import { describeValue, equalTerms, onAbort, samePid, type Scheduler } from '../../../runtime/internal.ts';
import { StoreError } from '../../errors.ts';
import { LOCK_BUCKET } from '../../locks/messages.ts';
import { PaxosKV } from '../../keys/paxos-kv.ts';
import { pause } from '../../server/waiting.ts';
import { castTo, CLUSTER, tellTrouble, STOPPING } from '../../server/cast.ts';
import { asListener } from '../../server/as-listener.ts';
import { describeEnd, runJob, takeForDead, type Job } from './job.ts';
import {
  agreeOn,
  decide,
  isOpen,
  LATE_MS,
  newerOf,
  nextLookMs,
  runOf,
  take,
  type Plan,
  type Run,
  type ScheduleRecord,
} from './record.ts';
import { changeRecord, dropCopy, findCopy, keepCopy, recordKeyOf, unlessOfStore } from './register.ts';
import { readRecord } from './read-record.ts';
import { markInternal } from '../../server/processes.ts';

/**
 * An instance waits for a moment of its own before it asks for a tick: the first has it then, and the others need not
 * ask.
 */
const SPREAD_MS = 50;
/**
 * Timers stand still while the machine sleeps, and the clock of the system may be set: it is looked at so often. All
 * schedules of a thread do it in the same turn, so that many wake it no oftener than one.
 */
const LOOK_MS = 1000;
/** Until a store that ended here is looked for again. */
const AGAIN_MS = 1000;

/** By the code of an error: what no further attempt mends. */
const BARRED = [
  ['write_once', 'somebody has put a value for good in its place: give it another name'],
  [
    'bad_frame',
    'somebody has written what cannot be read in its place or that of its copy: cron.remove lets it begin anew',
  ],
] as const;

export interface Wanted {
  readonly name: string;
  readonly plan: Plan;
  readonly job: Job;
  /** Ask for no more ticks, and end when what runs here has ended. */
  readonly stop: AbortSignal;
  /** The others know of it. */
  readonly onAgreed: () => void;
}

/** A run of this instance. */
interface Begun {
  readonly run: Run;
  readonly replace: AbortController;
  /** It has said itself what became of it. The reason of its end does not tell: a signal may say `normal` too. */
  hasReturned: boolean;
}

const keyOf = ({ runner, claim }: Run): string => `${runner.key} ${claim}`;

export class Instance {
  readonly #self: Self;
  readonly #at: Scheduler;
  readonly #wanted: Wanted;
  #record: ScheduleRecord | null = null;
  /** What runs elsewhere, each with a monitor of its own: a runner that was lost may come back, and begin more. */
  readonly #watched: Map<string, { readonly run: Run; readonly ref: Ref }> = new Map();
  /** By the monitor of its process. */
  readonly #begun: Map<string, Begun> = new Map();
  #claims = 0;
  #timer: TimerHandle | null = null;
  #isAsking = false;
  #gaps = 0;

  constructor(self: Self, at: Scheduler, wanted: Wanted) {
    this.#self = self;
    this.#at = at;
    this.#wanted = wanted;
  }

  /** Until the process ends. */
  async live(): Promise<never> {
    const self = this.#self;
    const { stop } = this.#wanted;
    markInternal(self);
    self.signal.addEventListener('abort', () => this.#timer?.cancel());
    onAbort(stop, () => this.#lookWhetherOver());
    this.#lookWhetherOver();
    self.spawnLink((own) => this.#follow(own));
    for (;;) {
      const { ref, reason } = await self.receive(isDown());
      const begun = this.#begun.get(ref.key);
      this.#begun.delete(ref.key);
      const lost = begun === undefined ? this.#runOfLost(ref) : begun.hasReturned ? undefined : begun.run;
      // while the node stops, so may what the job is linked to
      const hasFailed = begun !== undefined && this.#at.whereis(STOPPING) === undefined;
      if (lost !== undefined) self.spawn((own) => this.#bury(own, lost, hasFailed ? describeEnd(reason) : null));
      this.#lookWhetherOver();
    }
  }

  #lookWhetherOver(): void {
    if (!this.#wanted.stop.aborted || this.#isAsking || this.#begun.size > 0) return;
    this.#self.exit(this.#self.pid, Exit.kill);
  }

  async #follow(own: Self): Promise<void> {
    const { name } = this.#wanted;
    markInternal(own);
    for (let isTold = false; !own.signal.aborted;) {
      try {
        await this.#agree(own);
        this.#wanted.onAgreed();
        for await (const event of PaxosKV.watch({ key: recordKeyOf(name) }, { bucket: LOCK_BUCKET })) {
          const record = event.kind === 'value' ? readRecord(event.value) : null;
          if (record !== null) this.#onRecord(record);
          // all members had lost it, or somebody removed or overwrote it
          else if (event.kind === 'erased' || event.kind === 'value') await this.#agree(own);
          else this.#beside(this.#restore(own, ++this.#gaps));
        }
      } catch (error) {
        unlessOfStore(error);
        const why = BARRED.find(([code]) => hasCode(error, code))?.[1];
        if (why !== undefined && !isTold) {
          castTo(own, CLUSTER, {
            kind: 'said',
            code: 'schedule_error',
            text: `schedule ${name} cannot run, since ${why}`,
          });
          isTold = true;
        }
      }
      // the store of this node ended, and is being started again
      await pause(this.#at.env, AGAIN_MS, own.signal);
    }
  }

  /** The plan of whoever came last holds for all. */
  async #agree(own: Self): Promise<void> {
    const { name, plan } = this.#wanted;
    const copy = await findCopy(own, name, plan);
    const draw = this.#at.env.random();
    await changeRecord(own, name, (present, nowMs) => {
      const record = newerOf(present, copy);
      return record !== null && equalTerms(record.plan, plan) ? record : agreeOn(record, name, plan, nowMs, draw);
    });
  }

  /** In a gap the record may have fallen back behind its copy, whose bucket may be away. Tries until the next gap. */
  async #restore(own: Self, gap: number): Promise<void> {
    const { name } = this.#wanted;
    while (gap === this.#gaps && !own.signal.aborted) {
      try {
        const copy = await findCopy(own, name, (this.#record ?? this.#wanted).plan);
        if (copy !== null) await changeRecord(own, name, (present) => present && newerOf(present, copy));
        return;
      } catch (error) {
        unlessOfStore(error);
        await pause(this.#at.env, AGAIN_MS, own.signal);
      }
    }
  }

  /** What goes wrong in work that nobody awaits is a crash of a process of this instance, not of the program. */
  #beside(work: Promise<unknown>): void {
    work.catch(
      (error: unknown) => this.#self.signal.aborted || this.#self.spawnLink(() => Promise.reject(error as Error)),
    );
  }

  /** Runs write the copy themselves. The command, which pauses and resumes, cannot; nor can a version without it. */
  #tendCopy(before: ScheduleRecord | null, record: ScheduleRecord): void {
    const former = before?.plan.keptIn;
    const isMoved = former !== record.plan.keptIn;
    if (isMoved && former !== undefined) this.#beside(dropCopy(this.#self, record.name, former));
    const isNew = record.sinceMs !== before?.sinceMs;
    if (isMoved || isNew || record.isPaused !== before.isPaused) this.#beside(keepCopy(this.#self, record, Infinity));
  }

  #onRecord(record: ScheduleRecord): void {
    if (record.version >= (this.#record?.version ?? 0)) this.#tendCopy(this.#record, record);
    if (!equalTerms(record.plan, this.#record?.plan)) this.#tellIfOverruled(record);
    this.#record = record;
    this.#tellIfAhead(record);
    const others = record.running.filter(({ runner }) => !samePid(runner, this.#self.pid));
    const gone = new Map(this.#watched);
    for (const run of others) {
      const key = keyOf(run);
      if (!gone.delete(key)) this.#watched.set(key, { run, ref: this.#self.monitor(run.runner) });
    }
    for (const [key, { ref }] of gone) {
      this.#watched.delete(key);
      this.#self.demonitor(ref);
    }
    for (const { run, replace } of this.#begun.values())
      if (runOf(record, run)?.isReplaced === true)
        asListener(() => replace.abort(new StoreError('aborted', 'unknown', 'the next tick has come')));
    this.#arm(record);
  }

  /** A plan outlives who brought it, as a version that was tried and withdrawn. */
  #tellIfOverruled({ plan }: ScheduleRecord): void {
    const { name, plan: own } = this.#wanted;
    const differences = (Object.keys({ ...own, keptIn: true }) as (keyof Plan)[])
      .filter((field) => plan[field] !== own[field])
      .map((field) => `${field} ${describeValue(plan[field])} instead of ${describeValue(own[field])}`);
    if (differences.length === 0) return;
    const text =
      `schedule ${name} was started elsewhere with ${differences.join(', ')}: ` +
      'that holds for all, also when that instance is gone, until one with other settings is started';
    castTo(this.#self, CLUSTER, { kind: 'said', code: 'schedule_info', text });
  }

  /** Nobody knows which clock is right: to go back by this one could run ticks twice. */
  #tellIfAhead({ name, decidedMs }: ScheduleRecord): void {
    const aheadMs = decidedMs - this.#at.env.systemTime();
    if (aheadMs <= LATE_MS) return;
    const why = `its ticks of the next ${Math.round(aheadMs / 60_000)} minutes were given out: a clock is or was wrong`;
    tellTrouble(
      this.#at,
      'schedule_error',
      `schedule ${name} waits, since ${why}; to go on now, remove it and start it again`,
    );
  }

  #runOfLost(ref: Ref): Run | undefined {
    return [...this.#watched.values()].find((one) => one.ref.key === ref.key)?.run;
  }

  /** A record that has it afterwards has come back from its copy: then it is watched again. */
  async #bury(own: Self, run: Run, failure: string | null): Promise<void> {
    await takeForDead(own, this.#wanted.name, run, failure);
    this.#watched.delete(keyOf(run));
  }

  /** A record that has fallen back may have runs that ended here long ago, and the others see this instance live. */
  #buryOwn({ running }: ScheduleRecord): void {
    const begun = new Set([...this.#begun.values()].map(({ run }) => run.claim));
    for (const run of running)
      if (samePid(run.runner, this.#self.pid) && !begun.has(run.claim))
        this.#self.spawn((own) => this.#bury(own, run, null));
  }

  #arm(record: ScheduleRecord): void {
    const nextMs = isOpen(record) ? -Infinity : nextLookMs(record);
    if (nextMs === null) this.#timer?.cancel();
    else this.#armFor(nextMs);
  }

  #armFor(nextMs: number): void {
    this.#timer?.cancel();
    const { env } = this.#at;
    const leftMs = nextMs - env.systemTime();
    const isSoon = leftMs <= LOOK_MS;
    const delayMs = isSoon ? Math.max(0, leftMs) + env.random() * SPREAD_MS : LOOK_MS - (env.now() % LOOK_MS);
    this.#timer = env.setTimer(delayMs, () => (isSoon ? this.#beside(this.#ask()) : this.#armFor(nextMs)), true);
  }

  #begin(run: Run): void {
    const { name, job } = this.#wanted;
    const begun = { run, replace: new AbortController(), hasReturned: false };
    const work = async (own: Self): Promise<void> => {
      await runJob(own, name, run, job, begun.replace);
      begun.hasReturned = !own.signal.aborted;
    };
    // a crash is logged under it
    Object.defineProperty(work, 'name', { value: `schedule ${name}` });
    const [, ref] = this.#self.spawnMonitor(work);
    this.#begun.set(ref.key, begun);
  }

  /** For the next tick, if no other instance has it. */
  async #ask(): Promise<void> {
    if (this.#isAsking || this.#self.signal.aborted || this.#wanted.stop.aborted) return;
    // it would take what it cannot begin, and the next tick be skipped for that
    if (this.#at.whereis(STOPPING) !== undefined) return;
    this.#isAsking = true;
    const { name } = this.#wanted;
    const claim = { runner: this.#self.pid, claim: ++this.#claims };
    try {
      const record = await changeRecord(
        this.#self,
        name,
        (before, nowMs) => before && take(decide(before, nowMs), claim, nowMs),
      );
      const run = record === null ? undefined : runOf(record, claim);
      if (run !== undefined) this.#begin(run);
      if (record !== null) this.#buryOwn(record);
      // the watch may have been faster
      if (record !== null) this.#onRecord(newerOf(record, this.#record) ?? record);
      // all members had lost it: what is agreed on now comes by the watch
      else await this.#agree(this.#self);
    } catch (error) {
      // the store ended, and with it the watch, which begins again with what is there then
      unlessOfStore(error);
      if (hasCode(error, 'invalid_value'))
        tellTrouble(
          this.#at,
          'schedule_error',
          `schedule ${name} has stopped, as its record is too large: remove it, and start it again`,
        );
    } finally {
      this.#isAsking = false;
      this.#lookWhetherOver();
    }
  }
}
