/**
 * Turns an exit reason into a readable message and the Error that caused it. Reasons are terms in Erlang's conventions:
 * `{Error, Stack}` for a process that threw, possibly wrapped by a behavior such as `GenServer`
 * (supervisors/errors.ts).
 */
import { stringOf } from '../errors.ts';
import { nameAtom, type Atom } from './atom.ts';
import { describeValue } from './describe-value.ts';
import { Exit } from './exit-reason.ts';
import { isTagged, isTuple } from './tuple.ts';

export interface Explained {
  readonly text: string;
  /** The thrown value, if it was an Error. An error from another process is a copy and may have lost its class. */
  readonly error: Error | undefined;
  /** The exit reason of the process that failed first, without the wrappers that other processes added. */
  readonly root: unknown;
}

/** Explains a reason, or returns undefined if it does not recognize it. `explain` handles nested reasons. */
export type Explanation = (reason: unknown, explain: (inner: unknown) => Explained) => Explained | string | undefined;

const EXIT: Atom = nameAtom('EXIT');
const NOCATCH: Atom = nameAtom('nocatch');
const JS: Atom = nameAtom('js');
const explanations: Explanation[] = [];

/** Registers an explanation. Behaviors such as `GenServer` use it for the exit reasons that they define. */
export function addExplanation(explanation: Explanation): void {
  explanations.push(explanation);
}

export function explainReason(reason: unknown, levels = 10): Explained {
  const found = (text: string, error?: Error): Explained => ({ text, error, root: reason });
  if (reason instanceof Error) return found(stringOf(reason.message === '' ? reason.name : reason.message), reason);
  if (typeof reason === 'string') return found(stringOf(reason));
  if (levels === 0) return found(describeValue(reason));
  const explain = (inner: unknown): Explained => explainReason(inner, levels - 1);
  for (const explanation of explanations) {
    const result = explanation(reason, explain);
    if (result !== undefined) return typeof result === 'string' ? found(result) : result;
  }
  if (isTagged(reason, Exit.shutdown, 2) && typeof reason[1] === 'string')
    return found(`shutdown: ${stringOf(reason[1])}`);
  if (isTagged(reason, Exit.shutdown, 2) && reason[1] instanceof Error) return { ...explain(reason[1]), root: reason };
  if (isTagged(reason, NOCATCH, 2)) return found(`it threw ${describeValue(reason[1])}`);
  if (isTagged(reason, EXIT, 2)) return { ...explain(reason[1]), root: reason };
  if (isThrown(reason)) return { ...explain((reason as readonly unknown[])[0]), root: reason };
  return found(describeValue(reason));
}

/**
 * Extracts the Error from an exit reason, such as that of a `Down` message. The result is the error that the process
 * threw, or the error behind a failed start or call that made the process exit. Returns undefined if the reason
 * contains no Error.
 *
 * The error has the name, message, stack, cause and plain-data fields of the original, but may have lost its class.
 *
 * ```ts
 * const down = await self.receive(isDown(self.monitor(worker)));
 * console.log(errorOf(down.reason)?.message);
 * ```
 */
export function errorOf(reason: unknown): Error | undefined {
  return explainReason(reason).error;
}

/** Whether the reason is the `{Why, Stack}` of a JavaScript process that exited because of an uncaught exception. */
export function isThrown(reason: unknown): boolean {
  if (!isTuple(reason) || reason.length !== 2) return false;
  const stack = isTuple(reason[1]) ? undefined : (reason[1] as readonly unknown[] | undefined);
  if (!Array.isArray(stack)) return false;
  return stack.length === 0 ? reason[0] instanceof Error : isTagged(stack[0], JS, 4);
}

/** Formats a name for a message. Strings are not quoted. */
export function nameOf(value: unknown): string {
  return typeof value === 'string' ? stringOf(value) : describeValue(value);
}
