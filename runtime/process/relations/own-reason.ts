/** One end is told to many, and none of them may see what another does to its message. */
import { hasCode } from '../../errors.ts';
import { isAtom } from '../../term/atom.ts';
import { copyTerm } from '../../term/copy.ts';
import { describeTerm } from '../../term/describe.ts';
import { isLarge } from '../../term/is-large.ts';
import type { Signal } from '../../term/signal.ts';
import type { ProcessState } from '../process-state.ts';
import type { Ways } from '../home.ts';
const PARTS_MAX = 10_000;

/**
 * Those behind a gate are the library's: they change nothing, and must not pay for what a peer gave as a reason. A
 * large one is shared, or one message would cost its size for each who watches.
 */
export function reasonFor(receiver: ProcessState, reason: unknown): unknown {
  if (receiver.gate !== null || isAtom(reason) || isLarge(reason, PARTS_MAX)) return reason;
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
    scheduler.route(signal.to, signal);
  } catch (error) {
    if (!hasCode(error, 'not_sendable')) throw error;
    scheduler.route(signal.to, { ...signal, reason: describeTerm(signal.reason) });
  }
}
