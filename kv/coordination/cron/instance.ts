/**
 * The process that one `cron` call starts. Every instance of a schedule follows its record, and the first one that
 * changes the record at a tick runs the job. Instances monitor each other's runs.
 */
import { Exit, hasCode, isDown, type Ref, type Self } from '../../../runtime/index.ts';
import { equalTerms, innerOf, onAbort, samePid, type Scheduler } from '../../../runtime/internal.ts';
import { asListener, markInternal } from '../../servers/processes.ts';
import { STOPPING } from '../../servers/casts.ts';
import { pause } from '../../waiting.ts';
import { cronError } from './error-messages.ts';
import { log } from '../log-messages.ts';
import { ignoreStoreError } from '../retry.ts';
import { isServiceExpected } from '../lock-server/client.ts';
import { declareDead, describeExit, runJob, type Job, type RunControl } from './job.ts';
import {
  advance,
  applyPlan,
  LATE_MS,
  nextAdvanceMs,
  runOf,
  type Plan,
  type Run,
  type ScheduleRecord,
} from './record.ts';
import { POLL_MS, ScheduleRegister } from './register.ts';
import { wasRemoved } from './removals.ts';

/** Each instance claims a tick after a random delay, so that the others usually see the claim and do not compete. */
const SPREAD_MS = 50;

export interface InstanceSpec {
  readonly name: string;
  readonly plan: Plan;
  readonly job: Job;
  /** When it aborts, the instance claims no more ticks, and exits after its runs have ended. */
  readonly stop: AbortSignal;
  /** Called when the plan has been stored. */
  readonly onRegistered: () => void;
}

interface LocalRun extends RunControl {
  readonly run: Run;
  /** Whether the run has recorded its outcome. The exit reason cannot tell, because an exit signal can be `normal`. */
  hasReturned: boolean;
}

const keyOf = ({ runner, claim }: Run): string => `${runner.key} ${claim}`;

export class Instance {
  readonly #self: Self;
  readonly #at: Scheduler;
  readonly #spec: InstanceSpec;
  readonly #register: ScheduleRegister;
  /** The runs of this instance, by the monitor of their process. */
  readonly #local: Map<string, LocalRun> = new Map();
  /** The runs of other instances. Each has its own monitor, because a runner can reconnect and start more runs. */
  readonly #remote: Map<string, { readonly run: Run; readonly ref: Ref }> = new Map();
  /** The runs that this instance is declaring dead. */
  readonly #suspected: Set<string> = new Set();
  #previous: ScheduleRecord | null = null;
  /** The last record before `cron.remove`. It is remembered, because the list of removals is bounded. */
  #removed: ScheduleRecord | null = null;
  #claims = 0;

  constructor(self: Self, spec: InstanceSpec) {
    this.#self = self;
    this.#at = innerOf(self).scheduler;
    this.#spec = spec;
    this.#register = new ScheduleRegister(this.#at, spec.name, self.signal);
  }

  async run(): Promise<never> {
    const self = this.#self;
    markInternal(self);
    onAbort(self.signal, this.#register.watch());
    onAbort(this.#spec.stop, () => this.#exitIfStopped());
    this.#exitIfStopped();
    self.spawnLink((follower) => this.#keepFollowing(follower));
    for (;;) {
      const { ref, reason } = await self.receive(isDown());
      const local = this.#local.get(ref.key);
      this.#local.delete(ref.key);
      // While the node stops, a process that the job is linked to may stop too. That is not a failure of the job.
      if (local?.hasReturned === false) this.#suspect(local.run, this.#isNodeStopping() ? null : describeExit(reason));
      for (const remote of this.#remote.values()) if (remote.ref.key === ref.key) this.#suspect(remote.run, null);
      this.#exitIfStopped();
    }
  }

  #isNodeStopping(): boolean {
    return this.#at.whereis(STOPPING) !== undefined;
  }

  /** A claim may be in flight. Its run stays pending, and another instance makes the tick due again. */
  #exitIfStopped(): void {
    if (this.#spec.stop.aborted && this.#local.size === 0) this.#self.exit(this.#self.pid, Exit.kill);
  }

  async #keepFollowing(follower: Self): Promise<void> {
    markInternal(follower);
    const { signal } = this.#self;
    for (let isReported = false; !signal.aborted; await pause(this.#at.env, POLL_MS, signal)) {
      try {
        await this.#follow();
      } catch (error) {
        if (!hasCode(error, 'bad_frame')) ignoreStoreError(error);
        if (isReported || hasCode(error, 'aborted') || !isServiceExpected(this.#at)) continue;
        log(this.#at, { code: 'cron_record_unusable', schedule: this.#spec.name, detail: (error as Error).message });
        isReported = true;
      }
    }
  }

  /** Accesses the register one operation at a time, so that it never sees an older record after a newer one. */
  async #follow(): Promise<void> {
    const { env } = this.#at;
    let record = await (this.#previous === null ? this.#storePlan() : this.#register.read());
    while (!this.#self.signal.aborted) {
      // Unless the schedule was removed, the store has lost its data.
      if (record === null && !(await this.#isRemoved())) record = await this.#storePlan();
      if (record !== null) this.#observe(record);
      const leftMs = record !== null && this.#canClaim() ? nextAdvanceMs(record) - env.systemTime() : Infinity;
      const isTickNext = leftMs <= POLL_MS - (env.now() % POLL_MS);
      const waitMs = isTickNext ? Math.max(0, leftMs) + env.random() * SPREAD_MS : Infinity;
      const hasChanged = await this.#register.waitForChange(waitMs);
      record = await (isTickNext && !hasChanged && this.#canClaim() ? this.#claim() : this.#register.read());
    }
  }

  async #isRemoved(): Promise<boolean> {
    const seen = this.#previous;
    if (seen === null || (seen !== this.#removed && !(await wasRemoved(this.#at, seen, this.#self.signal))))
      return false;
    this.#removed = seen;
    return true;
  }

  /** The plan of the instance that started last applies to all instances. */
  async #storePlan(): Promise<ScheduleRecord | null> {
    const { name, plan, onRegistered } = this.#spec;
    const random = this.#at.env.random();
    const isFirst = this.#previous === null;
    const stored = await this.#register.upsert((record, nowMs) => {
      if (record !== null && (!isFirst || equalTerms(record.plan, plan))) return record;
      const next = applyPlan(record, name, plan, nowMs, random);
      // A recreated record does not show whether a date in the past has run, so that date is dropped.
      return isFirst ? next : { ...next, decidedMs: nowMs, isPaused: this.#previous?.isPaused === true };
    });
    onRegistered();
    return stored;
  }

  /** Whether this instance may claim a tick. A node that is stopping gets no lock, so it could not start the tick. */
  #canClaim(): boolean {
    return !this.#spec.stop.aborted && !this.#isNodeStopping();
  }

  async #claim(): Promise<ScheduleRecord | null> {
    const claim = { runner: this.#self.pid, claim: ++this.#claims };
    const record = await this.#register.update((before, nowMs) =>
      this.#isOutdated(before) ? before : advance(before, claim, nowMs),
    );
    const run = record === null ? undefined : runOf(record, claim);
    if (run !== undefined && !this.#spec.stop.aborted && !this.#self.signal.aborted) this.#start(run);
    return record;
  }

  /**
   * Whether the record shows a job as running that has already ended on this instance, as it can after an outage. A
   * later tick does not overlap with such a job.
   */
  #isOutdated(record: ScheduleRecord): boolean {
    return [...this.#local.values()].some(({ run, isInJob }) => !isInJob && runOf(record, run)?.isPending === false);
  }

  #start(run: Run): void {
    const { name, job } = this.#spec;
    const local = { run, abort: new AbortController(), isInJob: false, hasReturned: false };
    const body = async (self: Self): Promise<void> => {
      await runJob(self, name, run, job, local);
      local.hasReturned = !self.signal.aborted;
    };
    // The crash report of a job shows this name.
    Object.defineProperty(body, 'name', { value: `schedule ${name}` });
    const [, ref] = this.#self.spawnMonitor(body);
    this.#local.set(ref.key, local);
  }

  #observe(record: ScheduleRecord): void {
    const self = this.#self;
    if (self.signal.aborted) return;
    this.#logDiscrepancies(record);
    this.#previous = record;
    const localClaims = new Map(Array.from(this.#local.values(), ({ run, abort }) => [run.claim, abort]));
    for (const run of record.running) {
      const key = keyOf(run);
      if (samePid(run.runner, self.pid)) {
        const abort = localClaims.get(run.claim);
        if (abort === undefined) this.#suspect(run, null);
        else if (run.isReplaced) asListener(() => abort.abort(cronError('cron_run_replaced', 'unknown', {})));
      } else if (!this.#remote.has(key)) this.#remote.set(key, { run, ref: self.monitor(run.runner) });
    }
    for (const [key, { run, ref }] of this.#remote) {
      if (runOf(record, run) !== undefined) continue;
      this.#remote.delete(key);
      self.demonitor(ref);
    }
  }

  #suspect(run: Run, failure: string | null): void {
    const key = keyOf(run);
    if (this.#suspected.has(key)) return;
    this.#suspected.add(key);
    this.#self.spawn(async (self) => {
      await declareDead(self, this.#spec.name, run, failure);
      this.#suspected.delete(key);
      // If the record still contains the run, the next poll monitors it again.
      this.#remote.delete(key);
    });
  }

  #logDiscrepancies({ name, plan, decidedMs }: ScheduleRecord): void {
    const own = this.#spec.plan;
    const options = (Object.keys(own) as (keyof Plan)[]).filter((option) => plan[option] !== own[option]);
    if (options.length > 0 && !equalTerms(plan, this.#previous?.plan)) {
      const differences = options.map((option) => `${option} ${plan[option]} instead of ${own[option]}`);
      log(this.#at, { code: 'cron_plan_overridden', schedule: name, differences });
    }
    // There is no way to tell which clock is right, and going back to the local one could run ticks twice.
    if (decidedMs > this.#at.env.systemTime() + LATE_MS && decidedMs !== this.#previous?.decidedMs)
      log(this.#at, { code: 'cron_clock_behind', schedule: name, until: new Date(decidedMs).toISOString() });
  }
}
