/**
 * What an exit reason says to people who write JavaScript. Reasons are terms, as Erlang's processes read them: `{Error,
 * Stack}` of a process that threw, and what behaviours wrap around it (supervisors/errors.ts). Here they are a
 * sentence, and the Error that it all began with.
 */
import { nameAtom, type Atom } from './atom.ts';
import { describeValue } from './describe-value.ts';
import { Exit } from './exit-reason.ts';
import { isTagged, isTuple } from './tuple.ts';

export interface Explained {
  readonly text: string;
  /** What was thrown, if it was an Error: of another process a copy, whose class may be lost. */
  readonly error: Error | undefined;
  /** The exit reason of the process that failed first, without what others wrapped around it. */
  readonly root: unknown;
}

/** What a reason says, if it is one that this function knows; `explain` is for the reasons within it. */
export type Explanation = (reason: unknown, explain: (inner: unknown) => Explained) => Explained | string | undefined;

const EXIT: Atom = nameAtom('EXIT');
const NOCATCH: Atom = nameAtom('nocatch');
const JS: Atom = nameAtom('js');
const explanations: Explanation[] = [];

/** For those who make behaviours of processes: they know what their reasons say. */
export function addExplanation(explanation: Explanation): void {
  explanations.push(explanation);
}

export function explainReason(reason: unknown, levels = 10): Explained {
  const found = (text: string, error?: Error): Explained => ({ text, error, root: reason });
  if (reason instanceof Error) return found(reason.message === '' ? reason.name : reason.message, reason);
  if (typeof reason === 'string') return found(reason);
  if (levels === 0) return found(describeValue(reason));
  const explain = (inner: unknown): Explained => explainReason(inner, levels - 1);
  for (const explanation of explanations) {
    const said = explanation(reason, explain);
    if (said !== undefined) return typeof said === 'string' ? found(said) : said;
  }
  if (isTagged(reason, Exit.shutdown, 2) && typeof reason[1] === 'string') return found(`shutdown: ${reason[1]}`);
  if (isTagged(reason, Exit.shutdown, 2) && reason[1] instanceof Error) return { ...explain(reason[1]), root: reason };
  if (isTagged(reason, NOCATCH, 2)) return found(`it threw ${describeValue(reason[1])}`);
  if (isTagged(reason, EXIT, 2)) return { ...explain(reason[1]), root: reason };
  if (isThrown(reason)) return { ...explain((reason as readonly unknown[])[0]), root: reason };
  return found(describeValue(reason));
}

/**
 * The Error in an exit reason, such as that of a DOWN: what the process threw, or what made the start or the call fail
 * that it ended for. Undefined when it ended otherwise. It has the name, message, stack, cause and plain fields of what
 * was thrown; its class may be lost.
 *
 * ```ts
 * const down = await self.receive(isDown(self.monitor(worker)));
 * console.log(errorOf(down.reason)?.message);
 * ```
 */
export function errorOf(reason: unknown): Error | undefined {
  return explainReason(reason).error;
}

/** Whether a process of ours ended with that reason because something was thrown that nobody caught: `{Why, Stack}`. */
export function isThrown(reason: unknown): boolean {
  if (!isTuple(reason) || reason.length !== 2) return false;
  const stack = isTuple(reason[1]) ? undefined : (reason[1] as readonly unknown[] | undefined);
  if (!Array.isArray(stack)) return false;
  return stack.length === 0 ? reason[0] instanceof Error : isTagged(stack[0], JS, 4);
}

/** As people call it: without quotes. */
export function nameOf(value: unknown): string {
  return typeof value === 'string' ? value : describeValue(value);
}
