/**
 * Keeps a process of a bucket subscribed to the cluster service, which sends it the current view of the members. The
 * service may start later than the bucket and may restart. Meanwhile the process continues with its last view.
 */
import { isDown, isTagged, type Atom, type Self } from '../../runtime/index.ts';
import { GEN_CAST, nameAtom } from '../../runtime/internal.ts';
import { isViewCast, type BucketView, type ViewCast } from '../membership/view.ts';
import { castTerm, CLUSTER } from '../servers/casts.ts';
import type { Needs } from './context.ts';

const ATTACH: Atom = nameAtom('$attach');
const RETRY_MS = 50;
/** The longest wait for the first view. The service may be busy saving its hard state or recovering its tables. */
const FIRST_VIEW_MS = 5000;

export class ViewSubscription {
  readonly #self: Self;
  readonly #shared: Needs<'bucket' | 'run'>;
  readonly #onView: (view: BucketView) => void;
  #isServiceDown: (message: unknown) => boolean = () => false;

  constructor(self: Self, shared: Needs<'bucket' | 'run'>, onView: (view: BucketView) => void) {
    this.#self = self;
    this.#shared = shared;
    this.#onView = onView;
  }

  /** Waits for the first view if the service is running. */
  async attach(): Promise<void> {
    if (!this.#subscribe()) return;
    const isAnswer = (message: unknown): message is unknown =>
      this.#isServiceDown(message) || (isTagged(message, GEN_CAST, 2) && isViewCast(message[1]));
    const message = await this.#self.receive(isAnswer, { timeoutMs: FIRST_VIEW_MS, otherwise: null });
    if (isTagged(message, GEN_CAST, 2)) this.onView((message[1] as ViewCast).view);
    else this.onMessage(message);
  }

  onView(view: BucketView): void {
    // A restart of the service must not make an ephemeral bucket look as if it had just started.
    if (view.config !== null) this.#shared.run.ephemeral = false;
    this.#onView(view);
  }

  /** Returns true if the message concerned the subscription and has been handled. */
  onMessage(message: unknown): boolean {
    if (message !== ATTACH && !this.#isServiceDown(message)) return false;
    this.#subscribe();
    return true;
  }

  #subscribe(): boolean {
    const self = this.#self;
    const service = self.whereis(CLUSTER);
    if (service === undefined) {
      self.sendAfter(RETRY_MS, self.pid, ATTACH);
      return false;
    }
    const { bucket, run } = this.#shared;
    this.#isServiceDown = isDown(self.monitor(service));
    self.send(service, castTerm({ kind: 'bucketUp', bucket, ...run }));
    self.send(service, castTerm({ kind: 'watchBucket', bucket, pid: self.pid }));
    return true;
  }
}
