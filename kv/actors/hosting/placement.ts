/**
 * Decides which shards one host has: it recovers the logs of hosts that have left, acquires free shards, and hands
 * over those that belong elsewhere. A planned move waits for a moment at which nothing runs in the shard.
 */
import type { Pid } from '../../../runtime/index.ts';
import { afterTurn, onAbort } from '../../../runtime/internal.ts';
import { PROCESSES_MS } from '../../coordination/lock-server/drain-times.ts';
import { registersAt } from '../../coordination/registers.ts';
import { isTransient } from '../../coordination/retry.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { ALL_SHARDS, FREE } from '../../shards/shard-map.ts';
import { ShardOwner, type ShardHost } from '../../shards/shard-owner.ts';
import { pause, within } from '../../waiting.ts';
import { whenMigrated } from '../migration/gate.ts';
import { recoverLogs } from '../recovery/recovery.ts';
import { isRestoring } from '../recovery/restoring.ts';
import { Engine, type EngineHost } from './engine.ts';
import type { HostedShard } from './hosted-shard.ts';

export interface PlacedHost extends EngineHost, ShardHost {
  /** Whether a method is running on this thread. It may call an actor of any type. */
  readonly isThreadBusy: boolean;
}

/** Mailboxes are polled, because a sender may have crashed before it could tell the owner. */
const POLL_MS = 5000;
/** The time between two attempts to move shards. Callers also learn of a new member meanwhile. */
const MOVE_MS = 1000;
/** How long a shard that is to move starts nothing, while it waits for its running methods. */
const PAUSE_MS = 250;
const QUIET_POLL_MS = 5;
/** How long a stopping host continues with the calls that it had queued. The others go to its successor. */
const BACKLOG_MS = 1000;

export class Placement {
  /** Null until the type is in use. A host writes nothing before that, so that an empty store can be restored. */
  engine: Engine | null = null;
  /** When the host last began to wait for the store during its shutdown, or Infinity. */
  waitsSinceMs: number = Infinity;
  readonly #host: PlacedHost;
  /** By shard, what to call when the host has tried to acquire it. */
  #wanted = new Map<number, (() => void)[]>();
  #next = new AbortController();
  #moveAtMs = Infinity;

  constructor(host: PlacedHost) {
    this.#host = host;
    onAbort(host.signal, this.checkSoon);
  }

  /** Must be called when the members or the map have changed, and when the host begins to stop. */
  readonly checkSoon = (): void => this.#next.abort();

  /** Tries to acquire a shard that a request needs, wherever it would be placed. */
  want(shard: number, onTried: () => void): void {
    const wanted = this.#wanted.get(shard);
    if (wanted === undefined) this.#wanted.set(shard, [onTried]);
    else wanted.push(onTried);
    this.checkSoon();
  }

  /** Resolves when the host has stopped, and has given up its shards and its log. */
  async run(): Promise<void> {
    const host = this.#host;
    const { env } = host.at;
    for (let pollAtMs = 0; !host.isStopping && !host.signal.aborted;) {
      const next = (this.#next = new AbortController());
      const isPoll = env.now() >= pollAtMs;
      if (isPoll) pollAtMs = env.now() + POLL_MS;
      const isDone = await this.#check(isPoll);
      await this.#moveMisplaced();
      const untilMs = Math.min(pollAtMs, this.#moveAtMs, isDone ? Infinity : env.now() + MOVE_MS);
      if (!next.signal.aborted) await pause(env, untilMs - env.now(), next.signal);
      await afterTurn(env);
    }
    if (!host.signal.aborted) await this.#stop();
  }

  /** Resolves to false if the store is not available. */
  async #check(isPoll: boolean): Promise<boolean> {
    const host = this.#host;
    const wanted = this.#wanted;
    this.#wanted = new Map();
    try {
      const migrated = whenMigrated(host.at)?.catch(() => null);
      if (migrated !== undefined && (await within(migrated, host.at.env, MOVE_MS)) === null) return false;
      if (this.engine === null && !(await this.#isInUse(wanted.size > 0, isPoll))) return true;
      if (this.engine === null && (await isRestoring(host.at))) return false;
      if ([...wanted.keys()].some((shard) => host.map.current.owners[shard] !== FREE)) host.router.members.refresh();
      if (!host.isStopping) await recoverLogs(host, host.router.members);
      const { owners, versions } = host.map.current;
      const isPlacedHere = (shard: number): boolean =>
        owners[shard] === FREE && host.pid.equals(host.router.place(shard, versions[shard] as number)?.pid);
      const shards = [...wanted.keys(), ...(host.isStopping ? [] : ALL_SHARDS.filter(isPlacedHere))];
      if (shards.length > 0) await (this.engine ??= new Engine(host, await ShardOwner.join(host))).acquire(shards);
      if (isPoll) await this.engine?.poll();
      return true;
    } catch (error) {
      if (!isTransient(error) || host.signal.aborted) throw error;
      return false;
    } finally {
      for (const onTried of [...wanted.values()].flat()) onTried();
    }
  }

  async #isInUse(isWanted: boolean, isPoll: boolean): Promise<boolean> {
    const { at, type, map } = this.#host;
    if (isWanted || map.current.epoch > 0) return true;
    return isPoll && (await new Mailboxes(registersAt(at), type).shardsWithEntries()).length > 0;
  }

  async #moveMisplaced(): Promise<void> {
    const { at, pid, router } = this.#host;
    const { engine } = this;
    const belongsTo = ({ record }: HostedShard): Pid | undefined => {
      const member = router.place(record.number, record.version);
      return member?.status === 'up' ? member.pid : undefined;
    };
    const misplaced = [...(engine?.shards.values() ?? [])].filter((shard) => belongsTo(shard)?.equals(pid) === false);
    if (engine === null || misplaced.length === 0) return void (this.#moveAtMs = Infinity);
    if (this.#moveAtMs === Infinity) this.#moveAtMs = at.env.now() + MOVE_MS;
    if (at.env.now() < this.#moveAtMs) return;
    const isShort = ({ busySinceMs }: HostedShard): boolean => busySinceMs > at.env.now() - PAUSE_MS;
    // Most of the log is applied while the shards still serve.
    if (misplaced.some(isShort)) await engine.owner.rows.whenApplied();
    const nowMs = at.env.now();
    // Work that has been running for a while, such as a task, is unlikely to end during a pause.
    const paused = misplaced.filter(isShort);
    for (const shard of paused) shard.status = 'paused';
    while (!paused.every(isQuiet) && at.env.now() < nowMs + PAUSE_MS) await pause(at.env, QUIET_POLL_MS);
    const quiet = paused.filter(isQuiet);
    const released = quiet.length === 0 ? null : engine.release(quiet, false);
    engine.resume(paused.filter(({ status }) => status === 'paused'));
    await released;
    this.#moveAtMs = at.env.now() + MOVE_MS;
  }

  /**
   * A shard keeps serving calls for as long as it runs work from before the shutdown, so that a slow method or a task
   * delays no other actor. The host stays while any method on its thread is running, because that may call an actor.
   * Work that outlasts the shutdown is canceled, because a shard that is not released counts as crashed.
   */
  async #stop(): Promise<void> {
    const host = this.#host;
    const { env } = host.at;
    const stoppedMs = env.now();
    const waitFor = async (work: Promise<unknown> | undefined): Promise<void> => {
      this.waitsSinceMs = env.now();
      await work;
      this.waitsSinceMs = Infinity;
    };
    await waitFor(this.engine?.owner.rows.whenApplied());
    for (let isAnnounced = false; !host.signal.aborted; await pause(env, QUIET_POLL_MS)) {
      if (this.#wanted.size > 0 && host.isThreadBusy) await waitFor(this.#check(false));
      const { engine } = this;
      const shards = [...(engine?.shards.values() ?? [])];
      const actors = engine?.activations.inShards(new Set(shards)) ?? [];
      const queued = new Set(actors.flatMap((one) => (one.turns.isIdle ? [] : one.shard)));
      const [isBacklogOver, isOver] = [BACKLOG_MS, PROCESSES_MS].map((ms) => env.now() > stoppedMs + ms);
      for (const shard of shards)
        if (isOver || (shard.busySinceMs > stoppedMs && (isBacklogOver || !queued.has(shard)))) shard.status = 'paused';
      if (isOver) for (const actor of actors) actor.cancel();
      const quiet = shards.filter((shard) => shard.status === 'paused' && isQuiet(shard));
      if (quiet.length === shards.length && !host.isThreadBusy) return waitFor(engine?.release(quiet, true));
      if (engine === null || quiet.length === 0) continue;
      if (!isAnnounced) await waitFor(engine.owner.announceLeaving());
      else await waitFor(engine.release(quiet, false));
      isAnnounced = true;
    }
  }
}

function isQuiet({ running }: HostedShard): boolean {
  return running.size === 0;
}
