/** The processes of this node that are told of the cluster, or of one bucket. */
import { samePid, type Pid, type Self } from '../../runtime/index.ts';
import { equalTerms } from '../../runtime/internal.ts';
import { castTerm } from '../server/cast.ts';
import type { ClusterNews } from './calls.ts';
import type { BucketView, ViewCast } from './messages/view.ts';
import type { ClusterState } from './state.ts';
import { viewOf } from './view-of.ts';

const EARLY_LINES_MAX = 100;

export class Subscribers {
  readonly #self: Self;
  /** By their monitors. `bucket` null: it watches the cluster. */
  readonly #all: Map<string, { readonly pid: Pid; readonly bucket: string | null }> = new Map();
  /** What they were told last of each bucket. */
  readonly #views: Map<string, BucketView> = new Map();
  /** Lines that were logged before anybody watched. */
  #early: ClusterNews[] | null = [];

  constructor(self: Self) {
    this.#self = self;
  }

  /** Once: whoever got no answer in time asks again. */
  add(pid: Pid, bucket: string | null): void {
    // it is given the present one, which the others may never have been told
    if (bucket !== null) this.#views.delete(bucket);
    for (const known of this.#all.values()) if (known.bucket === bucket && samePid(known.pid, pid)) return;
    this.#all.set(this.#self.monitor(pid).key, { pid, bucket });
    if (bucket !== null) return;
    for (const news of this.#early ?? []) this.#tell(null, news);
    this.#early = null;
  }

  onDown(ref: string): void {
    this.#all.delete(ref);
  }

  /** Those that have changed. */
  tellViews(state: ClusterState): void {
    for (const bucket of new Set([...this.#all.values()].map((one) => one.bucket))) {
      if (bucket === null) continue;
      const view = viewOf(state, bucket);
      if (equalTerms(view, this.#views.get(bucket))) continue;
      this.#views.set(bucket, view);
      this.#tell(bucket, { kind: 'view', view });
    }
  }

  tellNews(news: ClusterNews): void {
    if (news.kind === 'log' && this.#early !== null && this.#early.length < EARLY_LINES_MAX) this.#early.push(news);
    this.#tell(null, news);
  }

  #tell(of: string | null, what: ClusterNews | ViewCast): void {
    for (const { pid, bucket } of this.#all.values()) if (bucket === of) this.#self.send(pid, castTerm(what));
  }
}
