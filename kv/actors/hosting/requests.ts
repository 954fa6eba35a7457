/** Serves the requests that reach a host, and sends the answers while its lease is valid. */
import type { Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import type { LockHold } from '../../coordination/locks/hold.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { SORTABLE_BYTES } from '../../shards/bytes.ts';
import type { ChangesRequest } from '../../shards/committed-rows.ts';
import type { Row } from '../../shards/pages.ts';
import { labelOf } from '../address.ts';
import { callOf, PROBE, refused, REPAIR, RETRY, type ActorAnswer, type ActorCall, type SentCall } from '../call.ts';
import { capacityAt, type CallBudget } from '../capacity.ts';
import { POLL_MS } from '../client/watch.ts';
import { actorError } from '../error-messages.ts';
import { LIMITER_SHARD, type PermitRequest } from '../permit-request.ts';
import { returned } from '../outcome.ts';
import { Batches, CHANGED, EMITTED, type Answer, type Exchanges, type Requests } from '../routing/link.ts';
import type { Router } from '../routing/router.ts';
import { stateTooNew } from '../state/opened-state.ts';
import type { ClassProfile } from '../state/profile.ts';
import { stateVersionOf } from '../storage/head.ts';
import { EVENTS } from '../storage/row-keys.ts';
import type { Activation } from './activation.ts';
import type { Engine } from './engine.ts';
import type { HostedShard } from './hosted-shard.ts';
import type { HostMetrics } from './metrics.ts';
import type { Placement } from './placement.ts';
import { reportOf } from './report.ts';

export interface ServingHost {
  readonly at: Scheduler;
  readonly pid: Pid;
  readonly hold: LockHold;
  readonly router: Router;
  readonly profile: ClassProfile;
  readonly placement: Placement;
  readonly isStopping: boolean;
  readonly metrics: HostMetrics;
}

type Followers = Map<string, Map<string, Pid>>;

export class RequestServer {
  readonly #host: ServingHost;
  readonly #answers: Batches<Answer>;
  readonly #budget: CallBudget;
  /** The calls that have no answer yet. They give their bytes back to the budget when the host ends. */
  readonly #calls = new Set<ActorCall>();
  /** The threads that want to hear of the next change of a row, or of all events of an actor. They keep asking. */
  #followers: readonly [recent: Followers, older: Followers] = [new Map(), new Map()];
  #followersSinceMs = 0;

  constructor(host: ServingHost) {
    this.#host = host;
    this.#budget = capacityAt(host.at).accepted;
    this.#answers = new Batches(host.at, (to, answers) => this.#sendWhileOwner(to, answers));
  }

  onRequests([from, session, requests]: Requests): void {
    const nowMs = this.#host.at.env.now();
    for (const [id, kind, body] of requests) {
      const answer = (value: unknown, bytes = 0): void => this.#answers.add(from, [id, value], bytes);
      if (kind === 'call') this.#onCall(session, body, nowMs, answer);
      else if (kind === 'mail') this.#onMail(body, answer);
      else if (kind === 'changes') this.#onChanges(from, body, answer);
      else if (kind === 'events') answer((this.#follow(body, from), true));
      else if (kind === 'permits') this.#onPermits(body, answer);
      else if (kind === 'offer') answer((this.#host.placement.engine?.onOffer(body), true));
      else if (kind === 'flush') this.#onFlush(body, answer);
      else if (kind === 'report') answer(reportOf(this.#host.placement.engine, this.#host.metrics.current, body));
      else if (kind === 'map')
        void this.#host.router.map
          .read()
          .catch(ignoreStoreError)
          .then((map) => answer(map !== undefined));
      else answer((this.#host.metrics.onParkedCounts(body), true));
    }
  }

  onCommit(changes: readonly Row<string | null>[]): void {
    this.#forgetSilentFollowers();
    for (const followers of this.#followers) {
      if (followers.size === 0) continue;
      for (const [key, row] of changes) {
        if (key.startsWith(EVENTS) && row !== null) this.#sendEvent(followers, key.slice(0, -SORTABLE_BYTES), row);
        for (const pid of followers.get(key)?.values() ?? []) this.#answers.add(pid, [CHANGED, key], key.length);
        followers.delete(key);
      }
    }
  }

  /** Sends the answers that are ready. */
  flush(): void {
    this.#answers.flush();
  }

  /** Must be called when the host has ended. */
  stop(): void {
    for (const call of this.#calls) this.#budget.giveBack(call);
    this.#calls.clear();
  }

  #sendEvent(followers: Followers, prefix: string, row: string): void {
    for (const pid of followers.get(prefix)?.values() ?? [])
      this.#answers.add(pid, [EMITTED, [prefix, row]], row.length);
  }

  /** A call that wrote nothing has seen the latest state only if no other host can have taken over yet. */
  #sendWhileOwner(to: Pid, answers: readonly Answer[]): void {
    const { at, pid, hold } = this.#host;
    if (hold.remainingMs() > 0) at.send(pid, to, answers);
    else if (hold.isUnconfirmed) void hold.nextVerdict().then(() => this.#sendWhileOwner(to, answers));
  }

  /** Calls `serve` when the shard can take the request, or with null if this host does not get the shard. */
  #route(number: number, isNested: boolean, serve: (shard: HostedShard | null) => void, hasTried = false): void {
    const { placement, isStopping } = this.#host;
    const shard = placement.engine?.shards.get(number);
    if (shard?.status === 'serving' || (shard?.status === 'paused' && isNested)) return serve(shard);
    // A shard that has been released is acquired again only for a method that is finishing on a stopping host.
    if (shard !== undefined) shard.waiting.push(() => this.#route(number, isNested, serve, !this.#host.isStopping));
    else if (hasTried || (isStopping && !isNested)) serve(null);
    else placement.want(number, () => this.#route(number, isNested, serve, true));
  }

  #onCall(session: string, sent: SentCall, nowMs: number, answer: (answer: ActorAnswer, bytes: number) => void): void {
    const host = this.#host;
    const call: ActorCall = callOf(session, sent, nowMs, (given) => {
      if (this.#calls.delete(call)) this.#budget.giveBack(call);
      if (typeof given === 'string') answer(given, given.length);
      else answer(given.kind === 'retry' ? { ...given, isStopping: host.isStopping } : given, 0);
    });
    if (call.method === PROBE) {
      const actor = host.placement.engine?.activations.find(call.key);
      return actor === undefined ? call.reply(returned(PROBE, null)) : actor.enqueue(call);
    }
    if (this.#budget.isExhausted) return this.#refuse(call);
    this.#calls.add(call);
    this.#budget.take(call);
    const isNested = call.path !== undefined;
    this.#route(shardOfActor(call.key), isNested, (shard) => {
      if (shard === null) call.reply(RETRY);
      else (host.placement.engine as Engine).use(shard, call.key, isNested, (actor) => this.#enqueue(call, actor));
    });
  }

  #enqueue(call: ActorCall, actor: Activation | null): void {
    if (actor === null) return this.#refuse(call);
    const { router, profile } = this.#host;
    const [version, known] = [stateVersionOf(actor.record), profile.definition.stateVersion];
    if (version <= known || call.method === REPAIR) return actor.enqueue(call);
    // The shard is about to move to a host that knows the version.
    if (router.members.all.some((member) => member.version >= version)) return call.reply(RETRY);
    call.reply(refused(stateTooNew(labelOf(router.type, call.key), version, known)));
  }

  #refuse(call: ActorCall): void {
    call.reply(refused(actorError('actor_calls_overloaded', 'not-applied', { node: this.#host.pid.node })));
  }

  #onMail([number, stream, mustDrain, parcels]: Exchanges['mail'][0], answer: (isStored: boolean) => void): void {
    this.#routeAtOnce(number, (shard) => {
      if (shard === null) return answer(false);
      const { intake, record } = shard;
      const { rows } = (this.#host.placement.engine as Engine).owner;
      // A duplicate is acknowledged only when its original is durable.
      const acknowledge = (isStored: boolean): void => rows.after(record.group, () => answer(isStored));
      const accept = (): boolean | Promise<boolean> => intake.accept(stream, parcels);
      const accepted = mustDrain ? intake.drain().then((isDrained) => isDrained && accept()) : accept();
      if (accepted instanceof Promise) shard.track(accepted.then(acknowledge));
      else acknowledge(accepted);
    });
  }

  /** For requests that never wait for a release. The release waits for this host's own messages and tasks. */
  #routeAtOnce(number: number, serve: (shard: HostedShard | null) => void): void {
    const own = this.#host.placement.engine?.shards.get(number);
    if (own === undefined) this.#route(number, false, serve);
    else serve(own.status === 'closed' ? null : own);
  }

  #onPermits(request: PermitRequest, answer: (grants: Exchanges['permits'][1]) => void): void {
    this.#routeAtOnce(LIMITER_SHARD, (shard) =>
      shard === null ? answer(null) : (this.#host.placement.engine as Engine).limiterIn(shard).serve(request, answer),
    );
  }

  #onFlush([log, mustClear]: Exchanges['flush'][0], answer: (isDone: boolean) => void): void {
    const { engine } = this.#host.placement;
    if (engine?.owner.log !== log) return answer(false);
    const { rows } = engine.owner;
    const flushed = engine.whenSent().then(() => (mustClear ? rows.clear() : undefined));
    flushed.then(
      () => answer(true),
      (error: unknown) => rows.onError(error),
    );
  }

  #onChanges(
    from: Pid,
    request: ChangesRequest,
    answer: (changes: Exchanges['changes'][1], bytes?: number) => void,
  ): void {
    const { engine } = this.#host.placement;
    if (engine === null) return answer(null);
    engine.owner.serveChanges(request, (changes) => {
      if (changes === null) return answer(null);
      if (request.follows) this.#follow(request.range.from, from);
      answer(
        changes,
        changes.rows.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0),
      );
    });
  }

  #forgetSilentFollowers(): void {
    const nowMs = this.#host.at.env.now();
    if (nowMs > this.#followersSinceMs + 2 * POLL_MS)
      [this.#followers, this.#followersSinceMs] = [[new Map(), this.#followers[0]], nowMs];
  }

  #follow(key: string, pid: Pid): void {
    this.#forgetSilentFollowers();
    const [recent, older] = this.#followers;
    older.get(key)?.delete(pid.key);
    recent.set(key, (recent.get(key) ?? new Map<string, Pid>()).set(pid.key, pid));
  }
}
