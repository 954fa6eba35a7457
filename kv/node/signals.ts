/**
 * SIGTERM and SIGINT for programs that do not handle them: their nodes stop in order, and then the program ends as it
 * would have. So a plain `kill` of one node after the other costs no value, which it would if two died at once.
 */
import { isMainThread } from 'node:worker_threads';
import { realEnv } from '../../runtime/env.ts';

interface Stoppable {
  /** `endsProgram`: what waits for the node need not hear of its end. */
  stop(how?: { readonly endsProgram: boolean }): Promise<void>;
}

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
const ECHO_MS = 1000;
const running: Set<Stoppable> = new Set();

/** Until `forget`. */
export function stopOnSignals(node: Stoppable): void {
  if (!isMainThread) return;
  // first of all: those who listen once are no longer there when they have been called
  if (running.size === 0) for (const signal of SIGNALS) process.prependListener(signal, onSignal);
  running.add(node);
}

export function forget(node: Stoppable): void {
  if (running.delete(node) && running.size === 0) for (const signal of SIGNALS) process.off(signal, onSignal);
}

function onSignal(signal: NodeJS.Signals): void {
  // the application, or its tools, end the program in their own way
  if (process.listenerCount(signal) > 1 + deferringListeners()) return;
  // Those are called next, and would end the program if they were alone. Nor may the same signal end it when it comes
  // once more, passed on by a parent in the same process group.
  const company = (): void => undefined;
  process.on(signal, company);
  realEnv.setTimer(ECHO_MS, () => process.off(signal, company), true);
  const stopped = Array.from(running, (node) => {
    // a later signal ends the program at once
    forget(node);
    return node.stop({ endsProgram: true });
  });
  void Promise.allSettled(stopped).then(() => process.off(signal, company).kill(process.pid, signal));
}

/** Of `signal-exit` 3 and 4, as in execa and many others: like ours, they leave it to whoever else listens. */
function deferringListeners(): number {
  const countOf = (owner: object, name: PropertyKey): number =>
    (Reflect.get(owner, name) as { count?: number } | undefined)?.count ?? 0;
  return countOf(process, '__signal_exit_emitter__') + countOf(globalThis, Symbol.for('signal-exit emitter'));
}
