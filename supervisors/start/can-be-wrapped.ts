/** A term may arrive within the limit of nesting, and be beyond it in an answer: that would end who gives it. */
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { isSendable } from '../../runtime/term/copy.ts';
import { tuple2 } from '../../runtime/term/tuple.ts';
import { ERROR } from '../atoms.ts';

/** Is there room for the levels that the servers of this folder put around it? */
export function canBeWrapped(term: unknown): boolean {
  return typeof term !== 'object' || isSendable([[[[[[[[term]]]]]]]]);
}

/** `{error, {Why, Given}}`. */
export function refusalOf(why: Atom, given: unknown): unknown {
  return tuple2(ERROR, tuple2(why, canBeWrapped(given) ? given : nameAtom('too_deep')));
}
