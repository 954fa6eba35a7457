/**
 * SIGTERM and SIGINT for programs that do not handle them: their nodes stop in order, and then the program ends as it
 * would have. So a plain `kill` of one node after the other costs no value, which it would if two died at once.
 */
import { constants } from 'node:os';
import { inspect } from 'node:util';
import { isMainThread } from 'node:worker_threads';
import { realEnv } from '../../runtime/env.ts';
import { hasCode } from '../../runtime/errors.ts';
import { writeOrLose } from '../../runtime/log.ts';
import { ECHO_MS, lastStops, type Stoppable } from '../../supervisors/application/last-stops.ts';

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
const OF_STOP = ['stopped', 'no_bucket', 'no_node'];
/** Of a container: the system drops the signals that it does not listen for. */
const IS_FIRST = process.pid === 1;
const running: Set<Stoppable> = new Set();
let hasSignalCome = false;
/** The library ends the program when the stops are over. */
let isEnding = false;
let stopCount = 0;
const held: unknown[] = [];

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
  if (hasSignalCome) realEnv.setTimer(ECHO_MS, () => forget(node), true);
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
  const afterEcho = (): void => {
    part();
    unlisten = endOnSignals();
  };
  realEnv.setTimer(ECHO_MS, afterEcho, true);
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

/**
 * What a stop aborts, the program may not catch. That ends it as it would have, but not in the middle of the hand-over:
 * the first error is thrown again when all stops are over. Against `process.exit` nothing helps: `onExit` can say so.
 */
export function holdErrorsUntil(stopped: Promise<void>, onExit: () => void): Promise<void> {
  if (!isMainThread) return stopped;
  process.on('exit', onExit);
  if (stopCount++ === 0 && process.listenerCount('uncaughtException') === 0) process.on('uncaughtException', hold);
  return stopped.finally(() => {
    process.off('exit', onExit);
    if (--stopCount > 0) return;
    process.off('uncaughtException', hold);
    const errors = held.splice(0);
    if (errors.length === 0) return;
    // who has waited for the stop goes first, and may end the program in his own way
    realEnv.yieldTurn(() => {
      throw errors[0];
    });
  });
}

/** From here on what the stop causes is not thrown again: the program is ended in order. */
export function noteEnding(): void {
  isEnding = true;
}

function hold(error: unknown): void {
  if (held.length === 0 && !(isEnding && isOfStop(error))) held.push(error);
  outlive(error);
}

/** What the stop has not caused is shown at once: the program may end without an error, as by the signal. */
function outlive(error: unknown): void {
  if (!isOfStop(error)) writeOrLose(`${inspect(error)}\n`);
}

function isOfStop(error: unknown): boolean {
  return [error, (error as Error | null)?.cause].some((one) => OF_STOP.some((code) => hasCode(one, code)));
}

/** Of `signal-exit` 3 and 4, as in execa and many others: like ours, they leave it to whoever else listens. */
function deferringListeners(): number {
  const countOf = (owner: object, name: PropertyKey): number =>
    (Reflect.get(owner, name) as { count?: number } | undefined)?.count ?? 0;
  return countOf(process, '__signal_exit_emitter__') + countOf(globalThis, Symbol.for('signal-exit emitter'));
}
