/** One end is told to many, and none of them may see what another does to its message. */
import { hasCode } from '../../errors.ts';
import { isAtom } from '../../term/atom.ts';
import { copyTerm } from '../../term/copy.ts';
import { describeTerm } from '../../term/describe.ts';
import { describeValue } from '../../term/describe-value.ts';
import { Exit } from '../../term/exit-reason.ts';
import type { Pid } from '../../term/pid.ts';
import type { Signal } from '../../term/signal.ts';
import { isTuple, tuple2 } from '../../term/tuple.ts';
import type { ProcessState } from '../process-state.ts';
import type { Ways } from '../home.ts';
import { share, spend, type Tally } from '../large-reasons.ts';

/** The large reasons that are being told, also by those that a link ends with them. */
const telling: Map<unknown, { tally: Tally; short?: unknown }> = new Map();

/**
 * Those behind a gate are the library's: they change nothing, and must not pay for what a peer gave as a reason. A
 * large one is shared, or one message would cost its size for each who watches.
 */
export function reasonFor(receiver: ProcessState, reason: unknown): unknown {
  if (receiver.gate !== null || typeof reason !== 'object' || isAtom(reason) || share(reason) !== undefined)
    return reason;
  try {
    return copyTerm(reason);
  } catch (error) {
    // wrapped until it is too deep: the end has to be told all the same
    if (hasCode(error, 'not_sendable')) return reason;
    throw error;
  }
}

/** To another thread or node. An end has to be told, be it with words for a reason that cannot be sent. */
export function routeEnd(scheduler: Ways, signal: Extract<Signal, { kind: 'down' | 'linkExit' }>): void {
  try {
    scheduler.route(signal.to, isAtom(signal.reason) ? signal : { ...signal, reason: reasonAway(signal.reason) });
  } catch (error) {
    if (!hasCode(error, 'not_sendable')) throw error;
    scheduler.route(signal.to, { ...signal, reason: describeTerm(signal.reason) });
  }
}

/** Each is sent a copy: the last of many get the short one. */
function reasonAway(reason: unknown): unknown {
  let told = telling.get(reason);
  if (told === undefined) {
    const tally = share(reason);
    if (tally === undefined) return reason;
    telling.set(reason, (told = { tally }));
    void Promise.resolve().then(() => telling.delete(reason));
  }
  if (spend(told.tally.told, reason)) return reason;
  return (told.short ??= shortReason(reason));
}

/** What is told in place of a large reason: a description, under the tag that a supervisor looks at. */
export function shortReason(reason: unknown): unknown {
  return isTuple(reason) && reason.length === 2 && isAtom(reason[0])
    ? tuple2(reason[0], describeValue(reason[1]))
    : describeValue(reason);
}

/** Processes whose callers take `noproc` for a request that never arrived, and send that to the next one. */
export const revived: WeakSet<Pid> = new WeakSet();

/** Such a one may end with `noproc` after it has acted, as by a link to one that is gone. */
export function toldReason(process: ProcessState, reason: unknown): unknown {
  return reason === Exit.noproc && revived.has(process.pid) ? tuple2(reason, process.pid) : reason;
}
