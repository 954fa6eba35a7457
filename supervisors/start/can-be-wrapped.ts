/**
 * No server of this folder ends by its own answer: not when that has a term which arrived within the limit of nesting,
 * and is beyond it now; nor when it has something of the application's that is no term.
 */
import { isSendable } from '../../runtime/term/copy.ts';
import { describeValue } from '../../runtime/term/describe-value.ts';
import { kindOf } from '../../runtime/term/kind.ts';
import { struct } from '../../runtime/term/opaque.ts';
import { isTuple, tupleOf } from '../../runtime/term/tuple.ts';

const LEVELS = 4;

/** Can it be sent within the levels that an answer puts around it? */
export function canBeWrapped(term: unknown): boolean {
  try {
    return typeof term === 'string' || isSendable([[[[[[[[term]]]]]]]]);
  } catch {
    return false; // a getter
  }
}

/** The answer, with words in the place of those parts that cannot be sent. */
export function madeSendable(term: unknown, levels: number = LEVELS): unknown {
  if (canBeWrapped(term)) return term;
  const made = (part: unknown): unknown => madeSendable(part, levels - 1);
  if (levels > 0 && Array.isArray(term))
    return isTuple(term) ? tupleOf(Array.from(term, made)) : Array.from(term, made);
  if (levels > 0 && typeof term === 'object' && kindOf(term as object) === 'struct')
    return struct(Object.fromEntries(Object.entries(term as object).map(([name, part]) => [name, made(part)])));
  return describeValue(term, 200);
}
