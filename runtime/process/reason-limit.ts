/** Prepares an exit reason for links and monitors, and truncates it if it is too large. */
import { TOO_LARGE } from '../codec/byte-writer.ts';
import { TermWriter } from '../codec/term-writer.ts';
import { isAtom } from '../term/atom.ts';
import { describeValue } from '../term/describe-value.ts';
import { fitError } from '../term/error-fields.ts';
import { Exit } from '../term/exit-reason.ts';
import type { Pid } from '../term/pid.ts';
import { isRef } from '../term/ref.ts';
import { isTuple, tuple2, tupleOf } from '../term/tuple.ts';
import { ERROR_BYTES_MAX } from './exit.ts';
import type { ProcessState } from './process-state.ts';

export const REASON_BYTES_MAX: number = 4 * 1024 * 1024;
/** Behaviors wrap an error in a few short tuples. */
const WRAPPERS_MAX = 4;

/**
 * Replaces an exit reason that is too large, or that cannot be sent, by its description, because every link and monitor
 * must receive its own copy. The tag of `{Tag, Detail}` is kept because supervisors act on it. If an error
 * is what makes the reason too large, the error only loses its large fields.
 */
export function truncateReason(reason: unknown): unknown {
  if (isAtom(reason)) return reason;
  // OTP's erpc returns the result of a call as the exit reason `{Ref, ...}`, and a result must arrive whole.
  const isReply = isTuple(reason) && isRef(reason[0]);
  if (tryEncode(reason, isReply ? Infinity : REASON_BYTES_MAX) === null) return reason;
  const fitted = withFittedErrors(reason, WRAPPERS_MAX);
  if (tryEncode(fitted, REASON_BYTES_MAX) === null) return fitted;
  return isTuple(reason) && reason.length === 2 && isAtom(reason[0])
    ? tuple2(reason[0], describeValue(reason[1]))
    : describeValue(reason);
}

function withFittedErrors(term: unknown, levels: number): unknown {
  if (term instanceof Error) return fitError(term, ERROR_BYTES_MAX);
  if (levels === 0 || !isTuple(term) || term.length > WRAPPERS_MAX) return term;
  return tupleOf(Array.from(term, (item) => withFittedErrors(item, levels - 1)));
}

/** Stops encoding at the limit, so the cost does not depend on the size of the term. */
export function isOversized(term: unknown): boolean {
  return tryEncode(term, REASON_BYTES_MAX) === TOO_LARGE;
}

/** Returns the encoder's error, or null if the term can be sent within `bytesMax`. */
function tryEncode(term: unknown, bytesMax: number): unknown {
  const writer = new TermWriter(512);
  writer.bytesMax = bytesMax;
  try {
    // The list stands for the EXIT or DOWN tuple that adds one level of nesting.
    writer.term([term]);
    return writer.position > bytesMax ? TOO_LARGE : null;
  } catch (error) {
    return error;
  }
}

/** Processes whose callers treat `noproc` as proof that a request never arrived, and resend it to a replacement. */
export const retriedOnNoproc: WeakSet<Pid> = new WeakSet();

/**
 * Returns the exit reason that links and monitors receive. A process in `retriedOnNoproc` can exit with `noproc` after
 * it has handled a request, for example by linking to a dead process. Its reason is wrapped so that callers do not
 * resend the request.
 */
export function reportedReason(process: ProcessState, reason: unknown): unknown {
  return reason === Exit.noproc && retriedOnNoproc.has(process.pid) ? tuple2(reason, process.pid) : reason;
}
