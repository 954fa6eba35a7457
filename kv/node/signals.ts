/**
 * SIGTERM and SIGINT for programs that do not handle them: their nodes stop in order, and then the program ends as it
 * would have. So a plain `kill` of one node after the other costs no value, which it would if two died at once.
 */
import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import { afterEcho, lastStops, outlive, type Stoppable } from '../../supervisors/application/shutdown.ts';

type ExitListener = (isAfterSignal: boolean) => void;

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
/** Of a container: the system drops the signals that it does not listen for. */
const IS_FIRST = process.pid === 1;
const running: Set<Stoppable> = new Set();
const exitListeners: Set<ExitListener> = new Set();
let hasSignalCome = false;

/** Before an `Application` ends the program, and before a signal does if it `takesSignals`. Until `forget`. */
export function stopAtEnd(node: Stoppable, takesSignals: boolean): void {
  lastStops.add(node);
  if (!isMainThread || !takesSignals) return;
  // first of all: those who listen once are no longer there when they have been called
  if (running.size === 0) for (const signal of SIGNALS) process.prependListener(signal, onSignal);
  running.add(node);
}

/** Until the result is called a signal ends the program at once, also as the first of a container. */
export function endOnSignals(): () => void {
  const nothing = { stop: () => Promise.resolve() };
  if (IS_FIRST) stopAtEnd(nothing, true);
  return () => forget(nothing);
}

/** A signal waits for a stop that the program has begun; after one that the program has handled, only its echo. */
export function forgetAfter(node: Stoppable, stopped: Promise<void>): Promise<void> {
  if (hasSignalCome) afterEcho(() => forget(node));
  return stopped.finally(() => forget(node));
}

export function forget(node: Stoppable): void {
  lastStops.delete(node);
  if (running.delete(node) && running.size === 0) for (const signal of SIGNALS) process.off(signal, onSignal);
}

function onSignal(signal: NodeJS.Signals): void {
  hasSignalCome = true;
  // the application, or its tools, end the program in their own way
  if (process.listenerCount(signal) > 1 + deferringListeners()) return;
  // Those are called next, and would end the program if they were alone. Nor may a signal end it that comes
  // right after, passed on by a parent in the same process group.
  const company = (): void => undefined;
  for (const one of SIGNALS) process.on(one, company);
  const part = (): void => SIGNALS.forEach((one) => process.off(one, company));
  let unlisten: (() => void) | undefined;
  afterEcho(() => {
    part();
    unlisten = endOnSignals();
  });
  if (process.listenerCount('uncaughtException') === 0) process.on('uncaughtException', outlive);
  const stopped = Array.from(running, (node) => {
    // a later signal ends the program at once
    forget(node);
    return node.stop({ endsProgram: true });
  });
  void Promise.allSettled(stopped).then(() => {
    unlisten?.();
    part();
    process.off('uncaughtException', outlive).kill(process.pid, signal);
    if (IS_FIRST && process.listenerCount(signal) === deferringListeners())
      process.exit(128 + constants.signals[signal]);
  });
}

/** Nothing can delay `process.exit`, but a node can report it. Returns a function that removes the listener. */
export function onExit(listener: ExitListener): () => void {
  if (exitListeners.size === 0) process.on('exit', tellExitListeners);
  exitListeners.add(listener);
  return () => {
    if (exitListeners.delete(listener) && exitListeners.size === 0) process.off('exit', tellExitListeners);
  };
}

function tellExitListeners(): void {
  for (const listener of exitListeners) listener(hasSignalCome);
}

/** Of `signal-exit` 3 and 4, as in execa and many others: like ours, they leave it to whoever else listens. */
function deferringListeners(): number {
  const countOf = (owner: object, name: PropertyKey): number =>
    (Reflect.get(owner, name) as { count?: number } | undefined)?.count ?? 0;
  return countOf(process, '__signal_exit_emitter__') + countOf(globalThis, Symbol.for('signal-exit emitter'));
}
