/** The process `Paxtor.Names`, on the application's thread. It starts the singletons that other nodes place here. */
import type { Pid } from '../../../runtime/index.ts';
import { innerOf } from '../../../runtime/internal.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { STOPPING } from '../../server/cast.ts';
import type { Shape } from '../../server/shape.ts';
import { StoreServer } from '../../server/store-server.ts';
import { isServiceExpected } from '../service/client.ts';
import { isNamesRequest, type OfferRequest, type StartRequest } from './messages.ts';
import { spawnRunner } from './runner.ts';
import { countRunning } from './running.ts';
import { findStart, startFromSent } from './spec.ts';

type NamesCall = Call<OfferRequest, number | null> | Call<StartRequest, Pid | null>;

export class NamesServer extends StoreServer<null, NamesCall, never, null> {
  protected override readonly asks: Shape = isNamesRequest;
  protected override readonly tells: Shape = () => false;

  protected override begin(): InitResult<null> {
    return Next.ok(null);
  }

  protected override async onCall(request: RequestOf<NamesCall>): Promise<CallResult<null, number | Pid | null>> {
    const at = innerOf(this.self).scheduler;
    if (at.whereis(STOPPING) !== undefined || !isServiceExpected(at)) return Next.reply(null, null);
    if (request.kind === 'offer') return Next.reply(findStart(at, request) && countRunning(at), null);
    const { key, shutdown, idleMs, role, classId, module, exported, args, thread } = request;
    const sent = { module, exported, args, thread };
    const start = startFromSent(at, sent);
    const runner =
      start && spawnRunner(this.self, { key, start, shutdown, idleMs, classId, sent }, role).catch(() => null);
    return Next.reply(await runner, null);
  }

  protected override onCast(): CastResult<null> {
    return Next.noreply(null);
  }
}
