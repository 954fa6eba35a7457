/**
 * Finds the process of a singleton, and starts it if no node runs it. All callers on a thread share one lookup, and the
 * result is cached until the process exits or its lock has another holder.
 */
import { hasCode, isDown, isPid, isTagged, isTuple, type Pid, type Self } from '../../../runtime/index.ts';
import {
  afterTurn,
  describeValue,
  GEN_CALL,
  innerOf,
  isReplyTo,
  nameAtom,
  onAbort,
  tuple2,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { StartError } from '../../../supervisors/index.ts';
import { sendRequestTo } from '../../../supervisors/server/call.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import type { StoreError } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';
import { STOPPING } from '../../servers/casts.ts';
import { sleepInProcess } from '../../servers/processes.ts';
import { within } from '../../waiting.ts';
import { coordinationError } from '../error-messages.ts';
import { clientAt, currentHolder, type ClientEvent } from '../lock-server/client.ts';
import type { HolderEvent } from '../lock-server/messages.ts';
import type { QueueEntry } from '../lock-server/queue.ts';
import { askOrNull, ERROR, LOCATE, MOVE, OK, RECALL, WHERE } from './messages.ts';
import { chooseNode, chooseOtherNode, startRunnerOn, type SingletonPlacement } from './placement.ts';
import { spawnRunner } from './runner.ts';
import type { SingletonJob } from './spec.ts';

export interface SingletonRef extends SingletonJob {
  readonly lockKey: RegisterKey;
  readonly placement: SingletonPlacement | undefined;
  readonly timeoutMs: number;
  readonly waitingMax: number;
}

interface Location {
  readonly pid: Pid;
  readonly token: number;
  readonly classId: string | null;
}

interface Lookup {
  readonly done: Promise<Location>;
  location: Location | null;
  waiting: number;
  /** One error for all calls beyond `waitingMax`. */
  overload?: StoreError;
}

const RETRY_MS_MIN = 2;
const RETRY_MS_MAX = 1000;

const lookupsAt: WeakMap<Scheduler, Map<RegisterKey, Lookup>> = new WeakMap();

/**
 * Returns the pid of a singleton, from the cache or by a lookup. `exited` is a pid that the caller has seen exit, which
 * the cache may not know yet.
 */
export function findSingleton(at: Scheduler, ref: SingletonRef, exited?: Pid): Pid | Promise<Pid> {
  const lookups = lookupsAt.get(at) ?? new KeyMap<Lookup>();
  lookupsAt.set(at, lookups);
  let lookup = lookups.get(ref.lockKey);
  const cached = lookup?.location?.pid;
  if (lookup === undefined || (cached !== undefined && (cached.equals(exited) || !isReachable(at, cached))))
    lookup = startLookup(at, ref, lookups);
  if (lookup.location !== null && isSameClass(ref, lookup.location.classId)) return lookup.location.pid;
  if (lookup.location === null && ++lookup.waiting > ref.waitingMax) {
    lookup.overload ??= coordinationError('singleton_overloaded', 'not-applied', {
      name: describeValue(ref.key),
      limit: ref.waitingMax,
    });
    return Promise.reject(lookup.overload);
  }
  return lookup.done.then((location) => checkedPid(ref, location));
}

/** Resolves to undefined if no node runs the singleton, or if that node is unreachable. */
export async function lookUpSingleton(self: Self, ref: SingletonRef): Promise<Pid | undefined> {
  const holder = await holderWithin(self, ref, innerOf(self).scheduler.env.now() + ref.timeoutMs);
  const location = holder && locationIn(await askOrNull(self, holder.pid, WHERE, ref.timeoutMs));
  return location === null ? undefined : checkedPid(ref, location);
}

/** Resolves to the process that runs after the move. */
export async function moveSingleton(self: Self, ref: SingletonRef, mayRepeat = true): Promise<Pid> {
  const at = innerOf(self).scheduler;
  const holder = await holderWithin(self, ref, at.env.now() + ref.timeoutMs);
  if (holder !== null) {
    assertSameClass(ref, holder.data as string | null);
    await askOrNull(self, holder.pid, tuple2(MOVE, null), ref.timeoutMs);
  }
  lookupsAt.get(at)?.delete(ref.lockKey);
  const pid = await findSingleton(at, ref);
  // A standby on the same node may have been next in the queue. A second move sends it to the end of the queue.
  return mayRepeat && pid.node === holder?.pid.node ? moveSingleton(self, ref, false) : pid;
}

function isReachable(at: Scheduler, pid: Pid): boolean {
  return pid.nodeAtom === at.nodeName ? at.isAlive(pid) : at.outside.nodes().includes(pid.nodeAtom);
}

function isSameClass({ classId }: SingletonRef, running: string | null): boolean {
  return classId === null || running === null || classId === running;
}

/** @throws `invalid_value` */
function assertSameClass(ref: SingletonRef, running: string | null): void {
  if (isSameClass(ref, running)) return;
  const fields = { name: describeValue(ref.key), running: running ?? '', requested: ref.classId ?? '' };
  throw coordinationError('singleton_class_differs', 'not-applied', fields);
}

function checkedPid(ref: SingletonRef, { pid, classId }: Location): Pid {
  assertSameClass(ref, classId);
  return pid;
}

function startLookup(at: Scheduler, ref: SingletonRef, lookups: Map<RegisterKey, Lookup>): Lookup {
  const done = new Promise<Location>((resolve, reject) => {
    at.spawn(async (self) => {
      innerOf(self).duty = 'service';
      const forget = (): boolean => lookups.get(ref.lockKey) === lookup && lookups.delete(ref.lockKey);
      onAbort(
        self.signal,
        () =>
          forget() && lookup.location === null && reject(coordinationError('lock_service_ended', 'not-applied', {})),
      );
      try {
        const locator = new Locator(self, ref);
        resolve((lookup.location = await locator.locate()));
        await locator.untilInvalid(lookup.location);
        forget();
        // The exit tells the runner that all casts have been sent, including those that waited for this lookup.
        await afterTurn(at.env);
      } catch (error) {
        forget();
        reject(error as Error);
      }
    });
  });
  // The rejection may be unhandled if only casts are waiting for the lookup.
  done.catch(() => undefined);
  const lookup: Lookup = { done, location: null, waiting: 0 };
  lookups.set(ref.lockKey, lookup);
  return lookup;
}

/** The process of one lookup. Changes of the lock's holder arrive in its mailbox. */
class Locator {
  readonly #self: Self;
  readonly #at: Scheduler;
  readonly #ref: SingletonRef;
  readonly #deadlineMs: number;

  constructor(self: Self, ref: SingletonRef) {
    const at = (this.#at = innerOf(self).scheduler);
    this.#self = self;
    this.#ref = ref;
    this.#deadlineMs = at.env.now() + ref.timeoutMs;
    const forward = (event: ClientEvent): void => at.send(self.pid, self.pid, event);
    onAbort(self.signal, clientAt(at).subscribe({ kind: 'watchHolder', key: ref.lockKey }, forward));
  }

  async locate(): Promise<Location> {
    let event = await this.#nextEvent(Infinity);
    for (let waitMs = RETRY_MS_MIN; ; waitMs = Math.min(2 * waitMs, RETRY_MS_MAX)) {
      const holder = event === null ? await holderWithin(this.#self, this.#ref, this.#deadlineMs) : event.holder;
      const runner = holder?.pid ?? (await this.#startRunner());
      const answer = runner === null ? null : await this.#askWhere(runner);
      const location = locationIn(answer);
      if (location !== null) return location;
      if (isTagged(answer, ERROR, 2))
        throw new StartError(describeValue(this.#ref.key), answer[1], answer[1] === nameAtom('ignore'));
      event = isHolderEvent(answer) ? answer : await this.#nextEvent(waitMs);
    }
  }

  /**
   * Resolves when a cached location is no longer valid. A node that is paused stays connected for a while, so the
   * monitor alone would not reveal a takeover.
   */
  async untilInvalid({ pid, token }: Location): Promise<void> {
    const isExited = isDown(this.#self.monitor(pid));
    for (;;) {
      const message = await this.#self.receive();
      if (isExited(message) || isClosed(message) || message === RECALL) return;
      if (
        isHolderEvent(message) &&
        message.holder?.token !== token &&
        (message.version === 0 || message.version >= token)
      )
        return;
    }
  }

  /** Resolves to null after `waitMs`. Rejects at the deadline of the lookup. */
  async #nextEvent(waitMs: number): Promise<HolderEvent | null> {
    const timeoutMs = Math.min(waitMs, this.#remainingMs());
    const event = await this.#self.receive((message) => isHolderEvent(message) || isClosed(message), {
      timeoutMs,
      otherwise: null,
    });
    if (isClosed(event)) throw coordinationError('lock_service_ended', 'not-applied', {});
    if (event === null && timeoutMs < waitMs) throw timeoutError(this.#ref);
    return event as HolderEvent | null;
  }

  /** Resolves to the runner's answer, to an event that names another holder, or to null if the runner is gone. */
  async #askWhere(runner: Pid): Promise<unknown> {
    const self = this.#self;
    const request = sendRequestTo(self, runner, GEN_CALL, LOCATE);
    const isOtherHolder = (message: unknown): boolean => isHolderEvent(message) && !runner.equals(message.holder?.pid);
    const isRelevant = (message: unknown): boolean => isReplyTo(request, message) || isOtherHolder(message);
    const message = await self.receive(isRelevant, { timeoutMs: this.#remainingMs(), otherwise: null });
    self.demonitor(request, { flush: true });
    return isTuple(message) ? (message.length === 2 ? message[1] : null) : message;
  }

  async #startRunner(): Promise<Pid | null> {
    const [self, ref] = [this.#self, this.#ref];
    let node = await within(chooseNode(self, ref, ref.placement), this.#at.env, this.#remainingMs());
    if (node === null) throw timeoutError(ref);
    if (node === self.node && self.whereis(STOPPING) !== undefined) node = await chooseOtherNode(self, ref);
    if (node === null) throw coordinationError('singleton_nowhere', 'not-applied', { name: describeValue(ref.key) });
    return node === self.node ? spawnRunner(self, jobOf(ref), 'onDemand') : startRunnerOn(self, node, ref, 'onDemand');
  }

  #remainingMs(): number {
    return Math.max(0, this.#deadlineMs - this.#at.env.now());
  }
}

/** Returns the job without the fields that cannot be sent to another thread. */
export function jobOf({ key, start, shutdown, classId, sent, idleMs, isPinned }: SingletonRef): SingletonJob {
  return { key, start, shutdown, classId, sent, idleMs, isPinned };
}

/** Reads the holder of the singleton's lock, and waits for a quorum until the deadline. */
async function holderWithin(self: Self, ref: SingletonRef, deadlineMs: number): Promise<QueueEntry | null> {
  const at = innerOf(self).scheduler;
  for (; at.env.now() < deadlineMs; await sleepInProcess(self, RETRY_MS_MAX / 10)) {
    const read = currentHolder(at, ref.lockKey).then(
      (holder) => ({ holder }),
      (error: unknown) => (hasCode(error, 'no_quorum') ? null : Promise.reject(error as Error)),
    );
    const found = await within(read, at.env, deadlineMs - at.env.now());
    if (found !== null) return found.holder;
  }
  throw timeoutError(ref);
}

function locationIn(answer: unknown): Location | null {
  if (!isTagged(answer, OK, 4) || !isPid(answer[1])) return null;
  return { pid: answer[1], token: answer[2] as number, classId: answer[3] as string | null };
}

function isHolderEvent(message: unknown): message is HolderEvent {
  return (message as ClientEvent | null)?.kind === 'holder';
}

function isClosed(message: unknown): boolean {
  return (message as ClientEvent | null)?.kind === 'closed';
}

function timeoutError({ key, timeoutMs }: SingletonRef): StoreError {
  return coordinationError('singleton_timeout', 'not-applied', { name: describeValue(key), timeoutMs });
}
