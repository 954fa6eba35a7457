/**
 * The process `Paxtor.Locks`: queues tickets for the processes of its node, hands the lock on when one is given back
 * or its process ends, and tells those who wait when it is theirs. It speaks for the node to the members (beats), and
 * stops the holders here when no quorum has heard it for too long.
 */
import { isDown, type Pid, type Ref, type Self } from '../../runtime/index.ts';
import {
  CallError,
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type ChildSpec,
  type From,
  type InitResult,
} from '../../supervisors/index.ts';
import { callServer, replyTo } from '../../supervisors/server/call.ts';
import { Attachment } from '../bucket/attach.ts';
import { readBeaten } from '../bucket/beats.ts';
import { takePart, type BucketContext } from '../bucket/context.ts';
import { isViewCast, type ViewCast } from '../membership/view.ts';
import { takeOrDrop } from '../server/cast.ts';
import { isFlag, union, type Shape } from '../server/shape.ts';
import { StoreServer } from '../server/store-server.ts';
import { Holds } from './holds.ts';
import { isLockCast, isNoticeTerm, LOCK_SERVER, readNotice, type LockCast } from './messages.ts';
import type { LockTimes } from './times.ts';

/** How long code that works under a lock may take to finish when its node stops. */
const DRAIN_MS = 5000;

interface DrainRequest {
  readonly kind: 'drain';
  readonly isFinal: boolean;
}

interface LockServerArgs {
  readonly shared: BucketContext;
  readonly times: LockTimes;
}

const isAnyDown = isDown();

export class LockServer extends StoreServer<null, Call<DrainRequest, null>, LockCast | ViewCast, LockServerArgs> {
  protected override readonly asks: Shape = union({ drain: { isFinal: isFlag } });
  protected override readonly tells: Shape = (message) => isLockCast(message) || isViewCast(message);
  /** Processes with tickets and their clients, by pid; and what watches them. */
  readonly #watched: Map<string, Ref> = new Map();
  #holds!: Holds;
  #bucket = '';
  #attachment!: Attachment;

  protected override async begin({ shared, times }: LockServerArgs): Promise<InitResult<null>> {
    const { self } = this;
    this.#bucket = shared.bucket;
    self.trapExit(true);
    this.#holds = new Holds(shared, self, times);
    this.#attachment = new Attachment(self, shared, (view) => this.#holds.heartbeat.onView(view));
    await this.#attachment.attach();
    takePart(shared, 'locks', this.#holds, self.signal);
    self.signal.addEventListener('abort', () => this.#holds.close());
    return Next.ok(null);
  }

  protected override onCall({ isFinal }: DrainRequest, from: From<null>): CallResult<null, null> {
    this.#holds.drain(isFinal, () => replyTo(this.self, from, null));
    return Next.noreply(null);
  }

  protected override onCast(message: LockCast | ViewCast): CastResult<null> {
    switch (message.kind) {
      case 'view':
        this.#attachment.onView(message.view);
        break;
      case 'acquire':
        this.#watch(message.pid);
        this.#watch(message.client);
        this.#holds.acquire(message);
        break;
      case 'release':
        this.#holds.release(message);
        break;
      case 'worksFor':
        this.#watch(message.holder);
        this.#holds.losers.addWorker(message);
        break;
      case 'check':
        this.#holds.check(message.client);
        break;
    }
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (!this.#attachment.onMessage(message)) takeOrDrop(this.self, this.#bucket, () => this.#take(message));
    return Next.noreply(null);
  }

  override terminate(): Promise<void> {
    return this.#holds.stop();
  }

  #take(message: unknown): void {
    const beaten = readBeaten(message);
    if (beaten !== null) return this.#holds.heartbeat.onBeaten(beaten);
    if (isNoticeTerm(message)) return this.#holds.onNotice(readNotice(message));
    if (!isAnyDown(message)) return;
    const pid = message.object as Pid;
    this.#holds.losers.onEnded(pid);
    if (this.#watched.delete(pid.key)) this.#holds.onEnded(pid);
  }

  #watch(pid: Pid): void {
    if (!this.#watched.has(pid.key)) this.#watched.set(pid.key, this.self.monitor(pid));
  }
}

/** For a node that stops: resolves when the code that works under a lock now has finished, or time is up (drain.ts). */
export async function drainLocks(self: Self, isFinal = false): Promise<void> {
  try {
    await callServer(self, LOCK_SERVER, { kind: 'drain', isFinal } satisfies DrainRequest, DRAIN_MS);
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
  }
}

/** The last to start, and the first to end: it gives back what the node holds while the bucket still works. */
export function lockServerSpec(shared: BucketContext, times: LockTimes): ChildSpec {
  return { id: 'locks', start: (self) => LockServer.startLink({ shared, times }, { self, name: LOCK_SERVER }) };
}
