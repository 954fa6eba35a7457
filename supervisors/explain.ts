/**
 * What the reasons of servers and supervisors say to people who write JavaScript: OTP's wrappings, such as `{shutdown,
 * {failed_to_start_child, Id, Why}}`, around what it all began with.
 */
import { describeCopies } from '../runtime/copies.ts';
import { ATOM_CHARACTERS_MAX, nameAtom } from '../runtime/term/atom.ts';
import { describeValue, textOf } from '../runtime/term/describe-value.ts';
import { Exit } from '../runtime/term/exit-reason.ts';
import { nameOf, type Explained, type Explanation } from '../runtime/term/explain.ts';
import { isTagged, isTuple } from '../runtime/term/tuple.ts';
import { BAD_RETURN, BAD_RETURN_VALUE, BAD_START_SPEC, CHILD, FAILED_TO_START_CHILD } from './atoms.ts';
import { START_SPEC, SUPERVISOR_DATA, TOO_MANY_RESTARTS } from './atoms.ts';

const DUPLICATE_CHILD = nameAtom('duplicate_child_name');
const UNKNOWN_FIELD = nameAtom('unknown_field');
const NEXT =
  'what Next makes for it (init: ok, ignore, fail; the others: noreply, stop; handleCall also reply, stopReply), ' +
  'with nothing after the state but { timeoutMs }, { continue } or { hibernate: true }';
/** What a class did not implement: `[Class, Callback, Message]`. */
const CALLBACK = /^handle[A-Z]\w+$/;
/** Of a reason that may be a peer's. */
const PARTS_MAX = 4;
const CALLS: ReadonlySet<unknown> = new Set([nameAtom('gen_server'), nameAtom('gen_statem')]);

/** OTP's reasons have no place for these words. */
const RIGHT_FLAGS: ReadonlyMap<string, string> = new Map([
  ['invalid_strategy', "it is 'oneForOne'; or, unless it is dynamic, 'oneForAll', 'restForOne' or 'simpleOneForOne'"],
  ['invalid_intensity', 'it is a whole number from 0'],
  ['invalid_period', 'periodMs is a number of milliseconds above 0'],
  ['invalid_auto_shutdown', "it is 'never', 'anySignificant' or 'allSignificant'"],
  ['invalid_max_children', 'it is a whole number from 0, or Infinity'],
  ['invalid_extra_arguments', 'they are a list, and not from another node'],
]);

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
    return `a callback returned or threw ${describeValue(second)}; it has to return ${NEXT}, or throw an Error${describeCopies()}`;
  if (first === Exit.shutdown && second instanceof Error) return explain(second);
  const refused = explainRefusedInit(first, second);
  if (refused !== undefined || !isTuple(second)) return refused;
  if (first === Exit.shutdown && second[0] === FAILED_TO_START_CHILD) return explain(second);
  if (second[0] === CHILD) return about(`child ${nameOf(second[2])} did not start`, explain(first));
  if (second.length === 3 && CALLS.has(second[0]) && Array.isArray(second[2]))
    return { ...about(`call of ${nameOf(second[2][0])} failed`, explain(first)), root: reason };
  return undefined;
};

/** Why a supervisor does not take what its init returned. */
function explainRefusedInit(tag: unknown, why: unknown): string | undefined {
  if (tag === BAD_START_SPEC) return "a 'simpleOneForOne' supervisor has exactly one child spec, its template";
  if (tag === BAD_RETURN && isTuple(why) && why.length === 3)
    return `a supervisor is given, or its init returns, { children: [...] }, not ${describeValue(why[2])}`;
  if (tag !== START_SPEC && tag !== SUPERVISOR_DATA) return undefined;
  if (isTagged(why, DUPLICATE_CHILD, 2)) return `there are two children with the id ${nameOf(why[1])}`;
  const what = tag === START_SPEC ? 'a child spec is wrong' : 'its flags are wrong';
  if (isTagged(why, UNKNOWN_FIELD, 2)) return `${what}: ${nameOf(why[1])}`;
  const [word, ...found] = isTuple(why) ? why.slice(0, PARTS_MAX) : [why];
  const text = [
    nameOf(word).slice(0, ATOM_CHARACTERS_MAX).replaceAll('_', ' '),
    ...found.map((part) => describeValue(part)),
  ].join(' ');
  if (tag === START_SPEC)
    return `${what}: ${text}; Supervisor.checkChildSpecs(children) says which, and what would be right`;
  const right = RIGHT_FLAGS.get(nameOf(word));
  return `${what}: ${text}${right === undefined ? '' : `; ${right}`}`;
}
