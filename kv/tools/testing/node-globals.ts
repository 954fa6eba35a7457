/**
 * Replaces the global timers and clock while a simulated cluster exists, because applications use those instead of an
 * `Env`. Called on a simulated node, `setTimeout`, `Date` and similar functions use that node's machine, and their
 * timers end with the node. Called anywhere else, such as in the test itself, they behave as usual.
 *
 * Unhandled rejections on simulated nodes are intercepted too. They are ignored if the node has crashed, because a real
 * OS process would no longer exist. On a running node they fail the test, because they would end a real process.
 */
import type { Abortable } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import promises from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { currentEnv, realEnv } from '../../../runtime/internal.ts';

type Callback = (...args: unknown[]) => void;
type Replace = (object: object, name: string, replacement: unknown) => void;

/** The timers that were converted to a number. Their ids count down from -2, to avoid real ids, 0 and -1. */
const numbered: NodeTimer[] = [];

/** Node.js treats a longer delay as 1 ms. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/** A node may have an `env` of its own that only replaces the disk. */
const hasRealTime = (env: Env): boolean => env.setTimer === realEnv.setTimer;

/** A simulated `Timeout` object, as `setTimeout` returns it. */
class NodeTimer {
  readonly #env: Env;
  readonly #run: () => void;
  readonly #delayMs: number;
  #timer: TimerHandle;
  #number: number | undefined;
  #isClosed = false;

  constructor(env: Env, run: () => void, delayMs: unknown) {
    this.#env = env;
    this.#run = run;
    this.#delayMs = Number(delayMs) >= 1 && Number(delayMs) <= DELAY_MS_MAX ? Number(delayMs) : 1;
    this.#timer = env.setTimer(this.#delayMs, this.#run);
  }

  [Symbol.toPrimitive](): number {
    return (this.#number ??= -numbered.push(this) - 1);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return true;
  }

  refresh(): this {
    if (this.#isClosed) return this;
    this.#timer.cancel();
    this.#timer = this.#env.setTimer(this.#delayMs, this.#run);
    return this;
  }

  close(): this {
    this.#isClosed = true;
    this.#timer.cancel();
    return this;
  }
}

function replaceTimers(replace: Replace): void {
  const { setTimeout, setInterval, setImmediate } = globalThis;
  const replacements: Record<string, unknown> = {
    setTimeout: (run: Callback, delayMs?: number, ...args: unknown[]) => {
      const env = currentEnv();
      return hasRealTime(env) ? setTimeout(run, delayMs, ...args) : new NodeTimer(env, () => run(...args), delayMs);
    },
    setInterval: (run: Callback, delayMs?: number, ...args: unknown[]) => {
      const env = currentEnv();
      if (hasRealTime(env)) return setInterval(run, delayMs, ...args);
      const timer: NodeTimer = new NodeTimer(env, () => (timer.refresh(), run(...args)), delayMs);
      return timer;
    },
    setImmediate: (run: Callback, ...args: unknown[]) => {
      const env = currentEnv();
      return hasRealTime(env) ? setImmediate(run, ...args) : new NodeTimer(env, () => run(...args), 0);
    },
  };
  for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'] as const) {
    const clear = globalThis[name] as (timer: unknown) => void;
    replacements[name] = (given: unknown) => {
      const timer = (typeof given !== 'object' && numbered[-Number(given) - 2]) || given;
      return timer instanceof NodeTimer ? void timer.close() : clear(timer);
    };
  }
  for (const name of ['setTimeout', 'setImmediate'] as const)
    Object.defineProperty(replacements[name], promisify.custom, { value: promises[name] });
  for (const [name, replacement] of Object.entries(replacements)) {
    replace(globalThis, name, replacement);
    replace(timers, name, replacement);
  }
}

/** Replaces the functions of `node:timers/promises`. */
function replacePromisedTimers(replace: Replace): void {
  const onNodes = (object: object, name: string, simulated: (env: Env, ...args: never[]) => unknown): void => {
    const real = Reflect.get(object, name) as Callback;
    replace(object, name, (...args: never[]) => {
      const env = currentEnv();
      return hasRealTime(env) ? real.apply(object, args) : simulated(env, ...args);
    });
  };
  onNodes(promises, 'setTimeout', sleepIn);
  onNodes(promises, 'setInterval', tickIn);
  onNodes(promises, 'setImmediate', (env, value, options) => sleepIn(env, 0, value, options));
  onNodes(promises.scheduler, 'wait', (env, delayMs, options) => sleepIn(env, delayMs, undefined, options));
  onNodes(promises.scheduler, 'yield', (env) => sleepIn(env, 0));
}

/** A simulated `setInterval` iterator. As in Node.js, a slow consumer receives the ticks that it has missed. */
async function* tickIn(env: Env, delayMs: unknown, value: unknown, options?: Abortable): AsyncGenerator {
  for (let dueMs = env.now(); ;) {
    dueMs += Number(delayMs) || 0;
    yield await sleepIn(env, dueMs - env.now(), value, options);
  }
}

function sleepIn(env: Env, delayMs: unknown, value?: unknown, { signal }: Abortable = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = new NodeTimer(env, () => (signal?.removeEventListener('abort', abort), resolve(value)), delayMs);
    const abort = (): void => {
      timer.close();
      const error = new Error('The operation was aborted', { cause: signal?.reason });
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
    };
    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });
}

function replaceClock(replace: Replace): void {
  const { Date } = globalThis;
  const { now: realNow } = Date;
  const { timeout } = AbortSignal;
  const now = (): number => {
    const env = currentEnv();
    if (!hasRealTime(env)) return env.systemTime();
    // Respect a stub on the real `Date.now`. Restoring that stub may put this function there, which must not recurse.
    return Date.now === now ? realNow() : Date.now();
  };
  const clock = new Proxy(Date, {
    apply: () => new Date(now()).toString(),
    construct: (target, args: unknown[], made) =>
      Reflect.construct(target, args.length === 0 ? [now()] : args, made) as object,
    get: (target, name) => (name === 'now' ? now : (Reflect.get(target, name) as unknown)),
  });
  replace(globalThis, 'Date', clock);
  replace(Date.prototype, 'constructor', clock);
  replace(AbortSignal, 'timeout', (delayMs: number) => {
    const env = currentEnv();
    if (hasRealTime(env)) return timeout.call(AbortSignal, delayMs);
    const controller = new AbortController();
    const error = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
    void new NodeTimer(env, () => controller.abort(error), delayMs);
    return controller.signal;
  });
}

function replaceEmit(replace: Replace, onRejection: OnRejection): void {
  const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;
  replace(process, 'emit', (...args: unknown[]) => {
    const env = currentEnv();
    if (args[0] !== 'unhandledRejection' || hasRealTime(env)) return emit(...args);
    onRejection(env, args[1]);
    return true;
  });
}

/** Receives an unhandled rejection on a simulated node. */
type OnRejection = (env: Env, reason: unknown) => void;

/** Installs the replacements, and returns a function that restores the originals. */
export function replaceGlobals(onRejection: OnRejection): () => void {
  const undo: (() => void)[] = [];
  const replace: Replace = (object, name, replacement) => {
    const former: unknown = Reflect.get(object, name);
    Reflect.set(object, name, replacement);
    undo.push(() => {
      // If other code has replaced the value since, that code is responsible for restoring it.
      if (Reflect.get(object, name) === replacement) Reflect.set(object, name, former);
    });
  };
  replacePromisedTimers(replace);
  replaceTimers(replace);
  replaceClock(replace);
  replaceEmit(replace, onRejection);
  syncBuiltinESMExports();
  return () => {
    for (const one of undo) one();
    numbered.length = 0;
    syncBuiltinESMExports();
  };
}
