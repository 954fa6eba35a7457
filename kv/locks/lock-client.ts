/**
 * The way from a thread to the lock server of its node: one process per thread, whose own tickets are those of code
 * that runs in no process. It ends with the server, and then nobody on this thread has a lock any more.
 */
import { isDown, type Down, type Env, type Pid, type Ref, type Self, type TimerHandle } from '../../runtime/index.ts';
import { innerOf, pidThread, type ProcessState, type Resident, type Scheduler } from '../../runtime/internal.ts';
import { castTerm } from '../server/cast.ts';
import { createTicket } from '../bucket/wire.ts';
import { aborted, noBucket, noQuorum, stopped, StoreError, unknownOutcome } from '../errors.ts';
import { accepted, encodeKey } from '../key.ts';
import { pause } from '../server/waiting.ts';
import type { Key } from '../paxos/messages.ts';
import type { Manner } from '../paxos/tickets.ts';
import { tellStandIn } from './deaf.ts';
import { TicketHold, type HoldWish, type Tidings } from './hold.ts';
import {
  isHoldTerm,
  LOCK_BUCKET,
  LOCK_SERVER,
  LOCK_STAND_IN,
  type HoldEvent,
  type LockCast,
  type Silence,
} from './messages.ts';
import { markInternal } from '../server/processes.ts';

export interface Wanted extends HoldWish {
  /** Whose end releases the lock; null: only the end of this thread does. */
  readonly owner: Pid | null;
  /**
   * Whose code works under it without being its owner. Who is ended by force may never come to give it back; who ends
   * in order may leave others at work.
   */
  readonly worker?: ProcessState | undefined;
  readonly manner: Manner;
  readonly isFenced: boolean;
  /** Who asks, if not a piece of the program's work. */
  readonly role?: 'leader' | 'singleton' | 'schedule' | undefined;
  readonly isNested?: boolean;
  /** Only to be known by the server: it is the caller who gives up. */
  readonly timeoutMs?: number | undefined;
}

/** A lock that was asked for. */
export interface Asked {
  /** Null: it was not to be had at once. Rejects when the lock service ends. */
  readonly hold: Promise<TicketHold | null>;
  /** Whether it waits or is held: it is given back. */
  cancel(): void;
}

interface Known {
  readonly wanted: Wanted;
  readonly pid: Pid;
  readonly settle: (hold: TicketHold | null) => void;
  readonly fail: (error: StoreError) => void;
  hold: TicketHold | null;
  /** The last word on its time. */
  told?: HoldEvent | undefined;
  /** Of its worker. */
  readonly monitor: Ref | null;
  /** Gets to know when it is given back; null while nobody has given it up. */
  onReleased: (() => void) | null;
  /** The same wish at the next server, when this one has ended while it waited. */
  again: Asked | null;
}

const clients: WeakMap<Scheduler, LockClient> = new WeakMap();

const ending: WeakSet<Scheduler> = new WeakSet();

/** The program ends when this node has stopped. Its code that waits for a lock is not to end it sooner, by an error. */
export function leaveWaiting(at: Scheduler): void {
  ending.add(at);
}

const nodeStops = (): StoreError =>
  new StoreError('stopped', 'not-applied', 'this node stops, and takes no more locks');

/** How often a server that comes back is looked for. */
const BACK_MS = 20;

/** Now, or when the thread of its store is back. */
export function keepsLocks(at: Scheduler): boolean {
  return (at.whereis(LOCK_SERVER) ?? at.whereis(LOCK_STAND_IN)) !== undefined;
}

/** @throws `no_bucket`, `invalid_value`; `no_quorum` when it is wanted at once and there is nobody to ask */
export function askForLock(of: string, at: Scheduler, wanted: Wanted): Asked {
  const key = accepted(of, encodeKey(wanted.key));
  const server = at.whereis(LOCK_SERVER);
  if (server === undefined) {
    if (!keepsLocks(at)) throw noBucket(LOCK_BUCKET);
    if (wanted.manner === 'ifAvailable') throw noQuorum(LOCK_BUCKET);
    return askWhenBack(of, at, wanted);
  }
  let client = clients.get(at);
  if (client === undefined || client.isClosed || !client.server.equals(server))
    clients.set(at, (client = new LockClient(at, server)));
  return client.ask(key, wanted);
}

function askWhenBack(of: string, at: Scheduler, wanted: Wanted): Asked {
  let asked: Asked | null = null;
  let isWanted = true;
  const ask = async (): Promise<TicketHold | null> => {
    while (isWanted && at.whereis(LOCK_SERVER) === undefined) {
      if (!keepsLocks(at)) throw stopped(LOCK_BUCKET, 'not-applied');
      await pause(at.env, BACK_MS);
    }
    return isWanted ? (asked = askForLock(of, at, wanted)).hold : null;
  };
  const cancel = (): void => {
    isWanted = false;
    asked?.cancel();
  };
  return { hold: ask(), cancel };
}

const isAnyDown = isDown();

/** How often a thread that has locks looks whether it stood still, and how late it may be. */
const LOOK_MS = 50;
const LOOKS_MISSED = 3;

class LockClient implements Tidings {
  readonly env: Env;
  silence: Tidings['silence'] = null;
  readonly server: Pid;
  isClosed = false;
  readonly #scheduler: Scheduler;
  readonly #known: Map<number, Known> = new Map();
  readonly #pid: Pid;
  readonly #process: Resident;
  /** Which ticket a monitor is for. */
  readonly #workers: Map<string, number> = new Map();
  /** The first is a secret: only who was told of a ticket can speak of it. */
  #ids: number;
  #heldCount = 0;
  /** System time: then all that was told was true. Also the time of a sleep shows there. */
  #toldMs = 0;
  /** Less where the times of locks are short: a pause that is not noticed must not outlast them. */
  #lookMs = LOOK_MS;
  /** For each `check` that is under way, who waits for it. */
  readonly #checks: (() => void)[] = [];
  #look: TimerHandle | null = null;
  #fence: TimerHandle | null = null;

  constructor(scheduler: Scheduler, server: Pid) {
    this.#scheduler = scheduler;
    this.env = scheduler.env;
    this.server = server;
    this.#ids = createTicket(scheduler.env);
    this.#pid = scheduler.spawn((self) => this.#live(self));
    this.#process = scheduler.find(this.#pid) as Resident;
  }

  ask(key: Key, wanted: Wanted): Asked {
    const id = (this.#ids = (this.#ids + 1) % 2 ** 53);
    const pid = wanted.owner ?? this.#pid;
    const monitor = wanted.worker === undefined ? null : this.#process.monitor(wanted.worker.pid);
    if (monitor !== null) this.#workers.set(monitor.key, id);
    let known: Known;
    const hold = new Promise<TicketHold | null>((settle, fail) => {
      known = { wanted, pid, settle, fail, hold: null, monitor, onReleased: null, again: null };
      this.#known.set(id, known);
    });
    const { permits, manner, isFenced, role, isNested = false, timeoutMs = Infinity } = wanted;
    const isRole = role !== undefined;
    this.#cast({
      kind: 'acquire',
      client: this.#pid,
      id,
      pid,
      key,
      permits,
      manner,
      askedMs: this.env.systemTime(),
      timeoutMs,
      isFenced,
      isRole,
      isNested,
    });
    const giveUp = (): void => void (known.hold?.release() ?? this.#release(id));
    return { hold, cancel: () => (known.again === null ? giveUp() : known.again.cancel()) };
  }

  ageMs(): number {
    const ageMs = Math.abs(this.env.systemTime() - this.#toldMs);
    return ageMs > LOOKS_MISSED * this.#lookMs ? ageMs : 0;
  }

  catchUp(): Promise<void> {
    this.#cast({ kind: 'check', client: this.#pid });
    return new Promise((resolve) => this.#checks.push(resolve));
  }

  readonly #onLook = (): void => {
    this.#look = null;
    if (this.ageMs() > 0) void this.catchUp();
    else this.#toldMs = this.env.systemTime();
    this.#lookAgain();
  };

  #lookAgain(): void {
    if (this.#known.size > 0) this.#look ??= this.env.setTimer(this.#lookMs, this.#onLook, true);
  }

  #release(id: number): Promise<void> {
    const known = this.#known.get(id);
    if (known === undefined) return Promise.resolve();
    return new Promise((resolve) => {
      known.onReleased = resolve;
      this.#cast({ kind: 'release', id, pid: known.pid });
    });
  }

  #cast(cast: LockCast): void {
    this.#scheduler.send(this.#pid, this.server, castTerm(cast));
  }

  async #live(self: Self): Promise<void> {
    markInternal(self);
    innerOf(self).duty = 'servant';
    self.signal.addEventListener('abort', () => this.#close());
    const isGone = isDown(self.monitor(this.server));
    for (;;) {
      const message = await self.receive();
      if (isGone(message)) return this.#askAgain();
      if (isAnyDown(message)) this.#onWorkerEnd(message);
      else if (isHoldTerm(message)) this.#onEvent(message[1], message[2]);
    }
  }

  #onWorkerEnd({ ref }: Down): void {
    const id = this.#workers.get(ref.key);
    const known = id === undefined ? undefined : this.#known.get(id);
    if (id === undefined || known?.wanted.worker?.isCutShort !== true || known.onReleased !== null) return;
    if (known.hold === null) known.fail(aborted('not-applied'));
    known.hold?.onEvent({ kind: 'lost', reason: 'ended' });
    void this.#release(id);
  }

  #forget(id: number): void {
    const { monitor = null, hold = null } = this.#known.get(id) ?? {};
    this.#known.delete(id);
    if (hold !== null && --this.#heldCount === 0) tellStandIn(this.#scheduler, this.#pid, this.server, false);
    if (monitor === null) return;
    this.#workers.delete(monitor.key);
    this.#process.demonitor(monitor);
  }

  #onSilence(silence: Silence | null): void {
    this.silence = silence && { ...silence, toldMs: this.env.now() };
    this.#fence?.cancel();
    this.#fence = null;
    if (silence !== null) this.#armFence(silence.untilMs - silence.nowMs);
  }

  #armFence(leftMs: number): void {
    const { silence } = this;
    if (silence !== null) this.#fence = this.#keepTime(leftMs, () => this.silence === silence && this.#onFence());
  }

  /** The server tells when a lock is lost, unless its thread stands still while this one goes on. */
  #keepTime(leftMs: number, look: () => void): TimerHandle | null {
    if (pidThread(this.server) === pidThread(this.#pid)) return null;
    // if it was this one that stood still, what was told meanwhile comes first
    return this.env.setTimer(leftMs, () => this.env.yieldTurn(look), true);
  }

  #onFence(): void {
    this.#fence = null;
    let nextMs = Infinity;
    for (const { hold } of this.#known.values()) {
      if (hold === null || hold.state === 'lost' || hold.state === 'released') continue;
      const leftMs = hold.endBySilence() - this.env.now();
      if (leftMs > 0) nextMs = Math.min(nextMs, leftMs, hold.remainingMs());
      else hold.loseBySilence();
    }
    if (nextMs < Infinity) this.#armFence(nextMs);
  }

  #onEvent(id: number, event: HoldEvent): void {
    if (event.kind === 'checked') {
      this.#toldMs = event.atMs;
      this.#checks.shift()?.();
    }
    if (event.kind === 'silence') this.#onSilence(event.silence);
    const known = this.#known.get(id);
    if (known === undefined) return;
    known.told = event.kind === 'ending' ? known.told : event;
    const { wanted, settle } = known;
    switch (event.kind) {
      case 'held':
        if (known.onReleased !== null) return; // it was given up meanwhile
        this.#lookMs = Math.min(LOOK_MS, Math.ceil(event.leastMs / 2));
        if (this.#look === null) this.#toldMs = event.atMs;
        this.#lookAgain();
        if (this.#fence === null) this.#armFence(event.leastMs);
        if (known.hold === null && this.#heldCount++ === 0) tellStandIn(this.#scheduler, this.#pid, this.server, true);
        known.hold = new TicketHold(wanted, event, this, () => this.#release(id));
        return settle(known.hold);
      case 'unavailable':
        this.#forget(id);
        if (event.why === 'taken') return settle(null);
        return known.fail(event.why === 'unknown' ? unknownOutcome(LOCK_BUCKET) : noQuorum(LOCK_BUCKET));
      case 'released':
        this.#forget(id);
        // without its asking for that: the node stops
        if (known.hold === null && !this.#isLeftWaiting(wanted)) this.env.yieldTurn(() => known.fail(nodeStops()));
        return known.onReleased?.();
      case 'doubtful':
        this.#keepTime(event.leftMs, () => known.told === event && known.hold?.loseBySilence());
        return known.hold?.onEvent(event);
      default:
        // it has crossed the release, which is not answered before there is a quorum
        if (event.kind === 'lost') known.onReleased?.();
        return known.hold?.onEvent(event);
    }
  }

  /** Not work that may have another lock, which it has to give back; nor a schedule, which gives back its tick. */
  #isLeftWaiting({ owner, role }: Wanted): boolean {
    const isIdle = role === undefined && owner === null && this.#heldCount === 0;
    return ending.has(this.#scheduler) && (role === 'leader' || isIdle);
  }

  /** Who waits goes on with that if the server comes back with its thread. */
  #askAgain(): void {
    const at = this.#scheduler;
    this.isClosed = true;
    if (at.whereis(LOCK_STAND_IN) === undefined) return;
    for (const [id, known] of this.#known) {
      if (known.hold !== null || known.wanted.manner === 'ifAvailable' || known.onReleased !== null) continue;
      this.#known.delete(id);
      known.again = askWhenBack('lock', at, known.wanted);
      known.again.hold.then(known.settle, known.fail);
    }
  }

  /** Whoever waits is told, and whoever holds has lost: nobody speaks for this thread any more. */
  #close(): void {
    this.isClosed = true;
    this.#look?.cancel();
    this.#fence?.cancel();
    for (const { hold, fail, onReleased } of this.#known.values()) {
      if (hold === null) fail(stopped(LOCK_BUCKET, 'not-applied'));
      else hold.onEvent({ kind: 'lost', reason: 'stopped' });
      onReleased?.();
    }
    this.#known.clear();
    for (const resolve of this.#checks.splice(0)) resolve();
  }
}
