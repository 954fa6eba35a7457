/** Runs the limiter of a type for as long as this host has its shard, and connects it to the other hosts. */
import type { Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import type { HostReport } from '../host-report.ts';
import type { Grant, PermitRequest } from '../permit-request.ts';
import { Limiter, type LimiterHost } from '../limits/limiter.ts';
import type { Router } from '../routing/router.ts';
import type { HostedShard } from './hosted-shard.ts';

const OFFER_MS = 1000;

export class LimiterSite implements LimiterHost {
  readonly at: Scheduler;
  readonly rows: OwnedRows;
  readonly shard: HostedShard;
  readonly #router: Router;
  readonly #loaded: Promise<Limiter>;
  #limiter: Limiter | null = null;

  constructor(at: Scheduler, router: Router, rows: OwnedRows, shard: HostedShard) {
    this.at = at;
    this.#router = router;
    this.rows = rows;
    this.shard = shard;
    this.#loaded = Limiter.load(this).then((limiter) => (this.#limiter = limiter));
    shard.track(this.#loaded, () => this.dropDeparted());
  }

  get throttled(): HostReport['throttled'] {
    return (this.isOpen() ? this.#limiter?.throttled : null) ?? [];
  }

  isOpen(): boolean {
    return this.shard.status !== 'closed';
  }

  serve(request: PermitRequest, answer: (grants: Grant[] | null) => void): void {
    this.#withLimiter((limiter) => {
      const grants = this.isOpen() ? limiter.serve(request) : null;
      if (grants === null || grants.length === 0) answer(grants);
      else this.rows.after(this.rows.latest, () => answer(grants));
    });
  }

  offer(host: Pid, kind: PermitRequest['kind']): void {
    const { link, members } = this.#router;
    const again = (): void => void (this.isOpen() && members.has(host) && this.offer(host, kind));
    const timer = this.at.timers.add(OFFER_MS, again);
    void link.ask(host, 'offer', kind, 0, OFFER_MS).then((isTold) => isTold !== null && this.at.timers.drop(timer));
  }

  /** Frees the permits of the hosts that have left. */
  dropDeparted(): void {
    const { members } = this.#router;
    this.#withLimiter((limiter) => {
      limiter.poll();
      for (const host of limiter.hosts.filter((one) => !members.has(one)))
        members
          .isAlive(host)
          .then((isAlive) => isAlive || limiter.drop(host), ignoreStoreError)
          .catch((error: unknown) => this.rows.onError(error));
    });
  }

  #withLimiter(use: (limiter: Limiter) => void): void {
    this.#loaded.then(use).catch((error: unknown) => this.rows.onError(error));
  }
}
