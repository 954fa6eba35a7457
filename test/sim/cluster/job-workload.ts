/**
 * Hosts workers with limits on every node, and sends, follows, cancels and erases their jobs. job-limits.ts and
 * job-history.ts have the checks.
 */
import { listRegisters } from '../../../kv/backends/registers.ts';
import type { Actors, Hold, Quorate, SentMessage, StoreError } from '../../../kv/index.ts';
import { ALL_KEYS } from '../../../kv/order.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { findLeftovers } from '../../transfers/leftovers.ts';
import { Violation } from '../invariants.ts';
import { hostJobs, RELAY_TYPE, sendOptionsOf, WORKER_TYPE } from './job-actors.ts';
import type { JobEvent, ObservedRun, Worker } from './job-actors.ts';
import { JobHistory, type JobRecord, type Stored } from './job-history.ts';
import { LimitChecker } from './job-limits.ts';
import { groupOf, type Job, type JobParameters, type PlannedJob } from './job-plan.ts';
import { sleepOn } from './lock-callers.ts';
import type { Await } from './lock-workload.ts';
import { injectJobFaults, injectMailFaults } from './mail-faults.ts';
import type { Plan } from './plan.ts';
import type { Site, World } from './world.ts';

interface Instance extends Record<'workers' | 'relays', Actors<Worker>> {
  readonly life: Incarnation;
  readonly quorate: Quorate;
}

interface Host {
  readonly type: string;
  readonly hold: Hold;
  readonly signal: AbortSignal;
}

type Operation = (instance: Instance) => Promise<unknown>;

const EXPECTED_CODES = new Set(['timeout', 'unknown', 'no_quorum', 'stopped', 'no_bucket']);
const AUDIT_MS = 500;
/** Sent at the end. A limiter that has moved reads its rows only when it is asked for a permit. */
// prettier-ignore
const PROBE: Job = {
  id: 0, key: 'probe/0', method: 'mark', secret: '<probe>', ms: 0, steps: 0, failures: 0, delayMs: 0,
  isFollowed: false, hasKey: false,
};

export class JobWorkload {
  readonly counts = { jobRuns: 0, exemptRuns: 0, jobResults: 0, canceledJobs: 0, erasures: 0, erasedJobs: 0 };
  readonly #world: World;
  readonly #parameters: JobParameters;
  readonly #limits: LimitChecker;
  readonly #history = new JobHistory((violation) => this.#fail(violation));
  /** The value is null until the node has registered the types. */
  readonly #instances = new Map<Incarnation, Instance | null>();
  readonly #open = new Map<{ readonly label: string }, Incarnation>();
  /** By job, what its next start triggers. */
  readonly #atStart = new Map<number, () => void>();
  #planned = 0;

  constructor(world: World, parameters: JobParameters) {
    this.#world = world;
    this.#parameters = parameters;
    this.#limits = new LimitChecker(parameters.limits);
  }

  get openCount(): number {
    return this.#planned + this.#open.size;
  }

  describeOpen(): string {
    return Array.from(this.#open, ([{ label }, life]) => `${label} on ${life.machine.name}`).join(', ');
  }

  begin({ work }: Plan): void {
    for (const planned of work) {
      const { id, atMs, place } = planned;
      if ('job' in planned) this.#plan(atMs, place, `send ${id}`, (instance) => this.#send(instance, planned));
      else this.#plan(atMs, place, `erase ${planned.key}`, (instance) => this.#erase(instance, planned.key));
    }
  }

  /** Runs after every event. */
  check(): void {
    for (const { life, quorate, isStopping } of this.#world.sites) {
      if (life === null || quorate === null || life.isFrozen || isStopping || this.#instances.has(life)) continue;
      this.#instances.set(life, null);
      quorate.node.spawn(async () => this.#host(life, quorate));
    }
  }

  onLifeOver(life: Incarnation): void {
    for (const [operation, owner] of this.#open) if (owner === life) this.#open.delete(operation);
  }

  /** All work must end and leave no garbage and no permit. Then the stored effects must agree with the history. */
  async finish(until: Await): Promise<void> {
    const world = this.#world;
    const instanceOf = (): Instance | null => this.#instanceAt(world.sites[0] as Site);
    await until(() => (instanceOf() === null ? ['the first node hosts no workers'] : []));
    const instance = instanceOf() as Instance;
    let found = ['the audit has no answer'];
    const audit = async (): Promise<void> => {
      this.#history.onSend(PROBE);
      await instance.workers.send(PROBE.key).mark(PROBE);
      for (let garbage; (garbage = await this.#findGarbage(instance)).length > 0;) {
        found = garbage;
        await sleepOn(instance.life, AUDIT_MS);
      }
      found = ['the stored effects could not be read'];
      await Promise.all(this.#parameters.keys.map((key) => this.#checkActor(instance, key)));
      const erased = [...this.#history.records.values()].filter(({ erasure }) => erasure === 'erased');
      await this.#checkRegisters(
        instance,
        erased.map(({ job }) => job),
      );
      found = [];
    };
    instance.life.do('', () => instance.quorate.node.spawn(() => audit().catch((error: Error) => world.fail(error))));
    await until(() => found);
  }

  async #findGarbage({ quorate, workers }: Instance): Promise<string[]> {
    const [{ system }, at] = [this.#world, quorate.node.scheduler];
    for (const message of await workers.parked())
      if ((message.args[0] as Job).failures === Infinity) await workers.discard(message);
    const leftovers = [WORKER_TYPE, RELAY_TYPE].map((type) =>
      findLeftovers(system.registersAt(at), system.channelAt(at, type).committed, type),
    );
    const garbage = (await Promise.all(leftovers)).flatMap((found) => found.garbage);
    return this.openCount > 0 ? [...garbage, `operations did not finish: ${this.describeOpen()}`] : garbage;
  }

  async #checkActor({ workers }: Instance, key: string): Promise<void> {
    const { state, cursor: last } = await workers.snapshot(key);
    const events: JobEvent[] = [];
    for await (const { cursor, event } of last === null ? [] : workers.events(key)) {
      events.push(event);
      if (cursor === last) break;
    }
    const stored: Stored = { applied: state?.applied ?? [], events };
    const check = async (record: JobRecord): Promise<void> =>
      this.#history.checkStored(record, stored, record.message && (await workers.status(record.message)));
    await Promise.all([...this.#history.records.values()].filter(({ job }) => job.key === key).map(check));
  }

  async #checkRegisters({ quorate }: Instance, erased: readonly Job[]): Promise<void> {
    if (erased.length === 0) return;
    const registers = this.#world.system.registersAt(quorate.node.scheduler);
    for await (const { key, bytes } of listRegisters(registers, ALL_KEYS)) {
      const job = erased.find(({ secret }) => bytes.includes(secret));
      if (job !== undefined) this.#fail(`a register holds a value of the erased job ${job.id}: ${JSON.stringify(key)}`);
    }
  }

  #instanceAt({ life }: Site): Instance | null {
    return (life && this.#instances.get(life)) ?? null;
  }

  #host(life: Incarnation, quorate: Quorate): void {
    const [world, { mailFaults }] = [this.#world, this.#parameters];
    if (mailFaults !== null)
      for (const type of [WORKER_TYPE, RELAY_TYPE]) injectMailFaults(world, life, quorate, type, mailFaults);
    injectJobFaults(world, life, quorate, WORKER_TYPE, this.#parameters);
    let host: Host;
    // small-limits.ts makes the library call this function.
    Object.assign(life.env, { onHostJoined: (own: Host) => own.type === WORKER_TYPE && (host = own) });
    const types = hostJobs(world.system, life, this.#parameters, {
      onStart: (job, attempt, signal) => this.#onStart(life, host, job, attempt, signal),
      onOtherFailure: (key, error) => this.#history.onOtherFailure(key, error),
    });
    this.#instances.set(life, { life, quorate, ...types });
  }

  #onStart(life: Incarnation, host: Host, job: Job, attempt: number, signal: AbortSignal): ObservedRun {
    const world = this.#world;
    const { place, name } = life.machine;
    const leaseMs = world.parameters.locks?.leasesMs[place] as number;
    // The timers of a machine that has slept are late, so it notices the end of its lease only after a while.
    const wasPaused = (): boolean => life.isFrozen || world.nowMs < life.woke.atMs + leaseMs;
    const isExempt = (): boolean => life.isOver || (wasPaused() && host.hold.remainingMs() === 0);
    const limited = { label: `job ${job.id} on ${name}`, group: groupOf(job.key), isExempt };
    world.note(place, 'job starts', `${job.id}: ${job.key}.${job.method}, attempt ${attempt}`);
    this.counts[isExempt() ? 'exemptRuns' : 'jobRuns'] += 1;
    if (host.signal.aborted && !life.isOver) this.#fail(`job ${job.id} started after its host had ended`);
    const run = this.#history.onStart(job, attempt, isExempt);
    const violation = job.method === 'note' ? null : this.#limits.onStart(limited, world.nowMs);
    if (violation !== null) this.#fail(violation);
    this.#atStart.get(job.id)?.();
    this.#atStart.delete(job.id);
    const end = (): void => {
      if (!life.isOver) world.note(place, signal.aborted ? 'job is aborted' : 'job ends', String(job.id));
      signal.removeEventListener('abort', end);
      this.#limits.onEnd(limited);
      run.end();
    };
    signal.addEventListener('abort', end);
    if (signal.aborted) end();
    return { ...run, end };
  }

  async #send({ life, workers, relays }: Instance, { job, sender, follower, cancel }: PlannedJob): Promise<void> {
    const [history, options] = [this.#history, sendOptionsOf(job)];
    const record = history.onSend(job);
    const send = async (): Promise<SentMessage | null> => {
      if (sender !== 'application')
        return (sender === 'sameType' ? workers : relays).get(`relay/${job.id % 4}`).forward(job);
      if (job.isFollowed) return workers.send(job.key, { ...options, follow: true })[job.method](job);
      return workers
        .send(job.key, options)
        [job.method](job)
        .then(() => null);
    };
    const message = await send().catch((error: StoreError) => {
      if (error.outcome === 'not-applied' && !life.isOver) record.send = 'refused';
      throw error;
    });
    [record.send, record.message] = ['acknowledged', message];
    if (message === null) return;
    this.#plan(0, follower, `result ${job.id}`, (instance) => this.#follow(instance, record, message));
    if (cancel === null) return;
    const operation: Operation = (instance) => this.#cancel(instance, record, message);
    const planCancel = (): void => this.#plan(cancel.afterMs, cancel.place, `cancel ${job.id}`, operation);
    if (cancel.awaitsStart && record.starts === 0) this.#atStart.set(job.id, planCancel);
    else planCancel();
  }

  async #follow({ life, workers }: Instance, record: JobRecord, message: SentMessage): Promise<void> {
    try {
      this.#history.onResult(record, await workers.result(message));
      this.counts.jobResults += 1;
    } catch (error) {
      if (life.isOver || !this.#history.onResultRejected(record, error as StoreError)) throw error;
    }
  }

  async #cancel({ workers }: Instance, record: JobRecord, message: SentMessage): Promise<boolean> {
    record.cancel = 'unknown';
    const isCanceled = await workers.cancel(message);
    this.#history.onCancelResolved(record, isCanceled);
    this.counts.canceledJobs += Number(isCanceled);
    return isCanceled;
  }

  async #erase(instance: Instance, key: string): Promise<void> {
    const onResolved = this.#history.onErase(key);
    await instance.workers.erase(key);
    const erased = onResolved();
    this.#world.note(instance.life.machine.place, 'has erased', `${key}: ${erased.map(({ id }) => id).join()}`);
    this.counts.erasures += 1;
    this.counts.erasedJobs += erased.length;
    await this.#checkRegisters(instance, erased);
  }

  /** The operation is skipped if its node is not running then. */
  #plan(delayMs: number, place: number, label: string, operation: Operation): void {
    const [world, open] = [this.#world, { label }];
    const site = world.sites[place] as Site;
    const perform = async (instance: Instance): Promise<void> => {
      world.note(place, 'begins', label);
      const outcome = await operation(instance).catch((error: StoreError) => {
        if (!EXPECTED_CODES.has(error.code) && !instance.life.isOver)
          this.#fail(`an unexpected error of ${label}: ${error.code}: ${error.stack}`);
        return error.code;
      });
      if (this.#open.delete(open)) world.note(place, 'has ended', `${label}: ${String(outcome ?? 'ok')}`);
    };
    this.#planned += 1;
    world.clockwork.after(delayMs, () => {
      const instance = this.#instanceAt(site);
      this.#planned -= 1;
      if (instance === null || site.isStopping) return;
      this.#open.set(open, instance.life);
      // A paused node starts the operation as soon as it resumes, when it may not know that its lease has expired.
      instance.life.do('', () => site.isStopping || instance.quorate.node.spawn(() => perform(instance)));
    });
  }

  #fail(violation: string): void {
    this.#world.fail(new Violation(violation));
  }
}
