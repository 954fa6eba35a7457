/**
 * Handles SIGTERM and SIGINT for applications that do not. The nodes shut down gracefully, and then the signal is
 * raised again to end the OS process. So a plain `kill` hands off a node's work, instead of looking like a crash.
 */
import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import {
  afterDuplicateWindow,
  stopBeforeExit,
  logUnlessCausedByStop,
  type Stoppable,
} from '../../supervisors/application/shutdown.ts';

type ExitListener = (isAfterSignal: boolean) => void;

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
/** The kernel drops signals that have no handler if they are sent to pid 1, the first process of a container. */
const IS_PID_1 = process.pid === 1;
const running: Set<Stoppable> = new Set();
const exitListeners: Set<ExitListener> = new Set();
let hasReceivedSignal = false;

/**
 * Stops the node before an `Application` exits the OS process and, with `takesSignals`, before a signal ends it.
 * `unregister` undoes this.
 */
export function stopOnExit(node: Stoppable, takesSignals: boolean): void {
  stopBeforeExit.add(node);
  if (!isMainThread || !takesSignals) return;
  // This listener must run first. A `once` listener that ran before it would no longer be counted.
  if (running.size === 0) for (const signal of SIGNALS) process.prependListener(signal, onSignal);
  running.add(node);
}

/** Makes a signal end the OS process immediately, even as pid 1, until the returned function is called. */
export function exitOnSignals(): () => void {
  const nothing = { stop: () => Promise.resolve() };
  if (IS_PID_1) stopOnExit(nothing, true);
  return () => unregister(nothing);
}

/**
 * Unregisters a node when `stopped` settles, so that a signal waits for a shutdown that the application has started. If
 * the application has already handled a signal, only duplicates of that signal wait.
 */
export function unregisterAfter(node: Stoppable, stopped: Promise<void>): Promise<void> {
  if (hasReceivedSignal) afterDuplicateWindow(() => unregister(node));
  return stopped.finally(() => unregister(node));
}

export function unregister(node: Stoppable): void {
  stopBeforeExit.delete(node);
  if (running.delete(node) && running.size === 0) for (const signal of SIGNALS) process.off(signal, onSignal);
}

function onSignal(signal: NodeJS.Signals): void {
  hasReceivedSignal = true;
  // Another listener means that the application or its tooling handles the shutdown itself.
  if (process.listenerCount(signal) > 1 + deferringListeners()) return;
  // The listeners of `signal-exit` run next, and would end the OS process if they were the only ones. A duplicate
  // signal, which a parent in the same process group forwards, must not end it either.
  const placeholder = (): void => undefined;
  for (const one of SIGNALS) process.on(one, placeholder);
  const removePlaceholder = (): void => SIGNALS.forEach((one) => process.off(one, placeholder));
  let unlisten: (() => void) | undefined;
  afterDuplicateWindow(() => {
    removePlaceholder();
    unlisten = exitOnSignals();
  });
  if (process.listenerCount('uncaughtException') === 0) process.on('uncaughtException', logUnlessCausedByStop);
  const stopped = Array.from(running, (node) => {
    // A later signal ends the OS process immediately.
    unregister(node);
    return node.stop({ endsProgram: true });
  });
  void Promise.allSettled(stopped).then(() => {
    unlisten?.();
    removePlaceholder();
    process.off('uncaughtException', logUnlessCausedByStop).kill(process.pid, signal);
    if (IS_PID_1 && process.listenerCount(signal) === deferringListeners())
      process.exit(128 + constants.signals[signal]);
  });
}

/** Nothing can delay `process.exit`, but a node can report it. Returns a function that removes the listener. */
export function onExit(listener: ExitListener): () => void {
  if (exitListeners.size === 0) process.on('exit', notifyExitListeners);
  exitListeners.add(listener);
  return () => {
    if (exitListeners.delete(listener) && exitListeners.size === 0) process.off('exit', notifyExitListeners);
  };
}

function notifyExitListeners(): void {
  for (const listener of exitListeners) listener(hasReceivedSignal);
}

/**
 * Counts the listeners of `signal-exit` 3 and 4, which execa and many other packages use. Like ours, they do nothing
 * while there is another listener.
 */
function deferringListeners(): number {
  const countOf = (owner: object, name: PropertyKey): number =>
    (Reflect.get(owner, name) as { count?: number } | undefined)?.count ?? 0;
  return countOf(process, '__signal_exit_emitter__') + countOf(globalThis, Symbol.for('signal-exit emitter'));
}
