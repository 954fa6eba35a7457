/** The process `Paxtor.Names`, on the application's thread. It starts the singletons that other nodes place here. */
import type { Pid } from '../../../runtime/index.ts';
import { innerOf, type Scheduler } from '../../../runtime/internal.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { STOPPING } from '../../servers/casts.ts';
import type { Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { isServiceExpected } from '../lock-server/client.ts';
import { classKey, isNamesRequest, type Offer, type OfferRequest, type StartRequest } from './messages.ts';
import { keepBalanced } from './rebalance.ts';
import { spawnRunner } from './runner.ts';
import { runningOn } from './running.ts';
import { findStart, startFromSent } from './spec.ts';

type NamesCall = Call<OfferRequest, Offer | null> | Call<StartRequest, Pid | null>;

export class NamesServer extends StoreServer<null, NamesCall, never, null> {
  protected override readonly callShape: Shape = isNamesRequest;
  protected override readonly castShape: Shape = () => false;
  /** The time of this node's first offer, by class. */
  readonly #firstOfferMs = new Map<string, number>();

  protected override begin(): InitResult<null> {
    keepBalanced(this.self);
    return Next.ok(null);
  }

  protected override async onCall(request: RequestOf<NamesCall>): Promise<CallResult<null, Offer | Pid | null>> {
    const at = innerOf(this.self).scheduler;
    if (at.whereis(STOPPING) !== undefined || !isServiceExpected(at)) return Next.reply(null, null);
    if (request.kind === 'offer') return Next.reply(findStart(at, request) && this.#offer(at, classKey(request)), null);
    const { key, shutdown, idleMs, isPinned, role, classId, module, exported, args, thread } = request;
    const sent = { module, exported, args, thread };
    const start = startFromSent(at, sent);
    const job = start && { key, start, shutdown, idleMs, isPinned, classId, sent };
    return Next.reply(job && (await spawnRunner(this.self, job, role).catch(() => null)), null);
  }

  protected override onCast(): CastResult<null> {
    return Next.noreply(null);
  }

  #offer(at: Scheduler, key: string): Offer {
    const firstMs = this.#firstOfferMs.get(key) ?? at.env.now();
    this.#firstOfferMs.set(key, firstMs);
    return { running: runningOn(at).size, ageMs: at.env.now() - firstMs };
  }
}
