/** A host's client of the limiter: it asks for permits, and reports what has become of them (PROTOCOL.md, 11.23). */
import type { Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import type { Definition } from '../definition.ts';
import type { Router } from '../routing/router.ts';
import { LIMITER_SHARD, type Amount, type Grant, type Holding, type PermitRequest } from '../permit-request.ts';

export interface PermitsHost {
  readonly at: Scheduler;
  readonly pid: Pid;
  readonly router: Router;
  readonly definition: Definition;
  /** Aborts when the host has ended. */
  readonly signal: AbortSignal;
}

export interface PermitUser {
  /** Must use or release all that was granted. */
  onGranted(group: string, granted: Amount): void;
  /** Must lead to a call of `flush`. */
  flushSoon(): void;
}

interface Share extends Record<'held' | 'wanted', Amount> {
  returned: number;
  /** When it last used a start, or when it was created. */
  usedMs: number;
}

const ANSWER_MS = 2000;
const RETRY_MS = 100;

/** What lets one actor run under the limits of its type. */
export class Permit {
  readonly group: string;
  /** The messages or tasks that may still begin. */
  starts: number;
  readonly #permits: Permits;
  #isReleased = false;

  constructor(permits: Permits, group: string, starts: number) {
    this.#permits = permits;
    this.group = group;
    this.starts = starts;
  }

  /** Must be called when a method begins. */
  use(): void {
    this.starts -= 1;
    this.#permits.giveBack(this.group, [0, 1], 0);
  }

  /** Returns the starts beyond these. It must be called before any wait, so that they hold up no other actor. */
  keep(starts: number): void {
    const spare = this.starts - starts;
    if (spare <= 0) return;
    this.starts = starts;
    this.#permits.giveBack(this.group, [0, spare], spare);
  }

  /** It may be called again. */
  release(): void {
    if (!this.#isReleased) this.#permits.giveBack(this.group, [1, this.starts], this.starts);
    [this.starts, this.#isReleased] = [0, true];
  }
}

export class Permits {
  /** A request is in flight, or the next one must wait. */
  isBusy = false;
  readonly #host: PermitsHost;
  readonly #kind: PermitRequest['kind'];
  readonly #user: PermitUser;
  readonly #shares = new Map<string, Share>();
  readonly #changed = new Set<string>();
  /** Those of the latest request. They outlast a definition without limits, so that permits can be returned. */
  #limits: Definition['limits'] = null;
  #number = 0;
  #isWhole = true;
  #isDue = false;

  constructor(host: PermitsHost, kind: PermitRequest['kind'], user: PermitUser) {
    this.#host = host;
    this.#kind = kind;
    this.#user = user;
  }

  /** Replaces what is wanted for a group beyond what is held. It must not be called while `isBusy`. */
  want(group: string, wanted: Amount): void {
    const share = this.#shareOf(group);
    if (share.wanted[0] === wanted[0] && share.wanted[1] === wanted[1]) return;
    this.#shares.set(group, Object.assign(share, { wanted }));
    this.#changed.add(group);
  }

  /** Of the starts, `unused` have begun no method. */
  giveBack(group: string, [permits, starts]: Amount, unused: number): void {
    const share = this.#shares.get(group) as Share;
    share.held = [share.held[0] - permits, share.held[1] - starts];
    share.returned += unused;
    if (starts > unused) share.usedMs = this.#host.at.env.now();
    this.#changed.add(group);
    this.#user.flushSoon();
  }

  /** Must be called when the limiter has grants for this client. */
  onOffer(): void {
    this.#isDue = true;
    this.#user.flushSoon();
  }

  /** Must be called when the limiter may have moved, or an offer may have been lost. */
  onRoutesChanged(): void {
    this.#isWhole = true;
    if (this.#shares.size > 0) this.onOffer();
  }

  /** Sends a request if there is anything to tell or to collect. */
  flush(): void {
    const { pid, router, definition, signal } = this.#host;
    const limits = (this.#limits = definition.limits ?? this.#limits);
    if (this.isBusy || (this.#changed.size === 0 && !this.#isDue) || limits === null || signal.aborted) return;
    const [isWhole, to] = [this.#isWhole, router.hostFor(LIMITER_SHARD)];
    this.isBusy = true;
    if (to === null) return this.#onAnswer(null);
    const holdings = Array.from(isWhole ? this.#shares.keys() : this.#changed, (group) => this.#report(group));
    this.#changed.clear();
    this.#isWhole = this.#isDue = false;
    const [kind, number, slots] = [this.#kind, ++this.#number, definition.concurrency];
    const request: PermitRequest = { host: pid, kind, number, limits, slots, isWhole, holdings };
    void router.link.ask(to, 'permits', request, 0, ANSWER_MS).then((grants) => this.#onAnswer(grants));
  }

  #shareOf(group: string): Share {
    return this.#shares.get(group) ?? { held: [0, 0], wanted: [0, 0], returned: 0, usedMs: this.#host.at.env.now() };
  }

  #report(group: string): Holding {
    const share = this.#shares.get(group) as Share;
    const { held, wanted, returned, usedMs } = share;
    share.returned = 0;
    if (held[0] + held[1] + wanted[0] === 0) this.#shares.delete(group);
    return [group, held, wanted, returned, Math.floor(this.#host.at.env.now() - usedMs)];
  }

  #onAnswer(grants: readonly Grant[] | null): void {
    const { at, router, signal } = this.#host;
    const resume = (): void => ((this.isBusy = false), this.#user.flushSoon());
    if (signal.aborted) return;
    if (grants === null) {
      this.#isWhole = this.#isDue = true;
      router.refresh();
      return void at.timers.add(RETRY_MS, resume);
    }
    for (const [group, granted] of grants) {
      const { held, wanted, returned, usedMs } = this.#shareOf(group);
      this.#shares.set(group, {
        held: [held[0] + granted[0], held[1] + granted[1]],
        wanted: [Math.max(0, wanted[0] - granted[0]), Math.max(0, wanted[1] - granted[1])],
        returned,
        usedMs,
      });
      this.#user.onGranted(group, granted);
    }
    resume();
  }
}
