/** A shard on its host: whether it serves, and what runs in it. It moves only at a moment when nothing runs. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { Intake, type IntakeHost } from '../messages/intake.ts';
import { Quarantine, type WorkingShard } from '../messages/quarantine.ts';
import type { ShardRecord } from '../storage/shard-record.ts';

export interface ShardSite {
  readonly at: Scheduler;
  /** Aborts when the host has ended. */
  readonly signal: AbortSignal;
  readonly isStopping: boolean;
  /** Whether an operator has paused the type. */
  readonly isPaused: boolean;
  fail(error: unknown): void;
}

export class HostedShard implements WorkingShard {
  readonly record: ShardRecord;
  readonly intake: Intake;
  readonly quarantine: Quarantine;
  /** A paused shard starts only the calls that running methods make. A closed one is being released. */
  status: 'serving' | 'paused' | 'closed' = 'serving';
  /** False until its mailbox has been drained, and for a moment after a crash. */
  isReady = false;
  /** The requests that have arrived while it was not serving. */
  readonly waiting: (() => void)[] = [];
  /** When each piece of work began that is waiting for something, oldest first. */
  readonly running: Set<{ readonly sinceMs: number }> = new Set();
  readonly #site: ShardSite;

  constructor(site: ShardSite, intake: IntakeHost, record: ShardRecord, hasCrashed: boolean) {
    this.#site = site;
    this.record = record;
    this.intake = new Intake(intake, record, () => this.status === 'serving');
    this.quarantine = new Quarantine(site.at, hasCrashed ? site.at.env.systemTime() : -1, this);
  }

  get signal(): AbortSignal {
    return this.#site.signal;
  }

  get isStopping(): boolean {
    return this.#site.isStopping;
  }

  /** Whether it may start messages, tasks and timers. */
  get mayStartWork(): boolean {
    return this.status === 'serving' && this.isReady && !this.#site.isStopping && !this.#site.isPaused;
  }

  /** When the oldest work began that is still running, or Infinity. */
  get busySinceMs(): number {
    const [oldest] = this.running;
    return oldest?.sinceMs ?? Infinity;
  }

  /** Everything that may change the shard after a wait must be tracked. If it rejects, the host ends. */
  track(work: Promise<unknown>, onEnd?: () => void): void {
    const entry = { sinceMs: this.#site.at.env.now() };
    this.running.add(entry);
    work.then(() => (this.running.delete(entry), onEnd?.())).catch((error: unknown) => this.#site.fail(error));
  }
}
