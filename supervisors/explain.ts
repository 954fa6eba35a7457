/**
 * What the reasons of servers and supervisors say to people who write JavaScript: OTP's wrappings, such as `{shutdown,
 * {failed_to_start_child, Id, Why}}`, around what it all began with.
 */
import { nameAtom } from '../runtime/term/atom.ts';
import { describeValue, textOf } from '../runtime/term/describe-value.ts';
import { Exit } from '../runtime/term/exit-reason.ts';
import { nameOf, type Explained, type Explanation } from '../runtime/term/explain.ts';
import { isTagged, isTuple } from '../runtime/term/tuple.ts';
import { BAD_RETURN_VALUE, CHILD, FAILED_TO_START_CHILD, START_SPEC, TOO_MANY_RESTARTS } from './atoms.ts';

const DUPLICATE_CHILD = nameAtom('duplicate_child_name');
/** What a class did not implement: `[Class, Callback, Message]`. */
const CALLBACK = /^handle[A-Z]\w+$/;
const CALLS: ReadonlySet<unknown> = new Set([nameAtom('gen_server'), nameAtom('gen_statem')]);

const about = (what: string, why: Explained): Explained => ({ ...why, text: `${what}: ${why.text}` });

export const explainBehaviour: Explanation = (reason, explain) => {
  if (reason === TOO_MANY_RESTARTS) return 'its children had to be restarted more often than intensity allows';
  if (Array.isArray(reason) && reason.length === 3 && CALLBACK.test(textOf(reason[1])))
    return `${nameOf(reason[0])} has no ${textOf(reason[1])}, and got ${describeValue(reason[2])}`;
  if (isTagged(reason, FAILED_TO_START_CHILD, 3))
    return about(`child ${nameOf(reason[1])} did not start`, explain(reason[2]));
  if (!isTuple(reason) || reason.length !== 2) return undefined;
  const [first, second] = reason;
  if (first === BAD_RETURN_VALUE)
    return `a callback returned ${describeValue(second)}; it has to return what Next makes`;
  if (first === Exit.shutdown && second instanceof Error) return explain(second);
  if (!isTuple(second)) return undefined;
  if (first === START_SPEC && second[0] === DUPLICATE_CHILD)
    return `there are two children with the id ${nameOf(second[1])}`;
  if (first === Exit.shutdown && second[0] === FAILED_TO_START_CHILD) return explain(second);
  if (second[0] === CHILD) return about(`child ${nameOf(second[2])} did not start`, explain(first));
  if (second.length === 3 && CALLS.has(second[0]) && Array.isArray(second[2]))
    return { ...about(`call of ${nameOf(second[2][0])} failed`, explain(first)), root: reason };
  return undefined;
};
