/** The processes on this node that subscribe to the cluster or to one bucket. Each is notified only of changes. */
import type { Pid, Self } from '../../runtime/index.ts';
import { equalTerms } from '../../runtime/internal.ts';
import { castTerm } from '../servers/casts.ts';
import type { ClusterNews } from './calls.ts';
import type { ClusterStatus } from './status.ts';
import type { BucketView } from './view.ts';

interface Subscriber {
  readonly pid: Pid;
  /** Null for a subscriber of the cluster status. */
  readonly bucket: string | null;
  last: unknown;
}

export class Subscribers {
  readonly #self: Self;
  /** The subscribers, by the key of their pid. */
  readonly #all: Map<string, Subscriber> = new Map();

  constructor(self: Self) {
    this.#self = self;
  }

  /**
   * Subscribes a process to the cluster status or to the view of a bucket. `known` is the status that the process
   * already has.
   */
  add(pid: Pid, bucket: string | null, known: unknown = null): void {
    if (!this.#all.has(pid.key)) this.#self.monitor(pid);
    this.#all.set(pid.key, { pid, bucket, last: known });
  }

  onDown({ key }: Pid): void {
    this.#all.delete(key);
  }

  /** Notifies each subscriber whose status or view has changed. `viewOf` is null if no bucket subscribes. */
  update(status: ClusterStatus, viewOf: ((bucket: string) => BucketView) | null): void {
    for (const subscriber of this.#all.values()) {
      const view = subscriber.bucket === null || viewOf === null ? null : viewOf(subscriber.bucket);
      if (equalTerms(view ?? status, subscriber.last)) continue;
      subscriber.last = view ?? status;
      this.#self.send(subscriber.pid, castTerm(view === null ? { kind: 'status', status } : { kind: 'view', view }));
    }
  }

  publish(news: ClusterNews): void {
    for (const { pid, bucket } of this.#all.values()) if (bucket === null) this.#self.send(pid, castTerm(news));
  }
}
