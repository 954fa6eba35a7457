/** One end is told to many, and none of them may see what another does to its message. */
import { hasCode } from '../../errors.ts';
import { copyTerm } from '../../term/copy.ts';
import type { ProcessState } from '../process-state.ts';

/** Those behind a gate are the library's: they change nothing, and must not pay for what a peer gave as a reason. */
export function reasonFor(receiver: ProcessState, reason: unknown): unknown {
  if (receiver.gate !== null) return reason;
  try {
    return copyTerm(reason);
  } catch (error) {
    // wrapped until it is too deep: the end has to be told all the same
    if (hasCode(error, 'not_sendable')) return reason;
    throw error;
  }
}
