/**
 * The clock and the timers that code on a simulated node has. Programs take them from Node, not from an `Env`: while
 * there is a simulated cluster, `setTimeout`, `Date` and their like ask who calls. On a node they are those of its
 * machine, and end with it; everywhere else, as in the test itself, they are what they were.
 *
 * JavaScript cannot be interrupted: of a program that crashed, promises still reject that nobody awaits. On a real
 * machine it would be gone, so nobody hears of them. One that runs would be ended by such a promise, which fails the
 * test.
 */
import type { Abortable } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import promises from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { presentEnv, realEnv } from '../../../runtime/internal.ts';

type Callback = (...args: unknown[]) => void;
type Replace = (object: object, name: string, replacement: unknown) => void;

/** Those whose number was asked for, from -2 down: above are Node's own, and what programs take for none. */
const numbered: NodeTimer[] = [];

/** Node makes 1 of anything longer. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/** A node may have an `env` of its own that only replaces the disk. */
const hasRealTime = (env: Env): boolean => env.setTimer === realEnv.setTimer;

/** Stands for what `setTimeout` returns. */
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
      const env = presentEnv();
      return hasRealTime(env) ? setTimeout(run, delayMs, ...args) : new NodeTimer(env, () => run(...args), delayMs);
    },
    setInterval: (run: Callback, delayMs?: number, ...args: unknown[]) => {
      const env = presentEnv();
      if (hasRealTime(env)) return setInterval(run, delayMs, ...args);
      const timer: NodeTimer = new NodeTimer(env, () => (timer.refresh(), run(...args)), delayMs);
      return timer;
    },
    setImmediate: (run: Callback, ...args: unknown[]) => {
      const env = presentEnv();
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

/** Those of `node:timers/promises`. */
function replacePromisedTimers(replace: Replace): void {
  const onNodes = (object: object, name: string, simulated: (env: Env, ...args: never[]) => unknown): void => {
    const real = Reflect.get(object, name) as Callback;
    replace(object, name, (...args: never[]) => {
      const env = presentEnv();
      return hasRealTime(env) ? real.apply(object, args) : simulated(env, ...args);
    });
  };
  onNodes(promises, 'setTimeout', sleepIn);
  onNodes(promises, 'setInterval', tickIn);
  onNodes(promises, 'setImmediate', (env, value, options) => sleepIn(env, 0, value, options));
  onNodes(promises.scheduler, 'wait', (env, delayMs, options) => sleepIn(env, delayMs, undefined, options));
  onNodes(promises.scheduler, 'yield', (env) => sleepIn(env, 0));
}

/** As in Node, who was slow gets the ticks that he has missed. */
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
    const env = presentEnv();
    if (!hasRealTime(env)) return env.systemTime();
    // who has put a stub there gives this function back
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
    const env = presentEnv();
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
    const env = presentEnv();
    if (args[0] !== 'unhandledRejection' || hasRealTime(env)) return emit(...args);
    onRejection(env, args[1]);
    return true;
  });
}

/** What a program on a node rejects and nobody awaits. */
type OnRejection = (env: Env, reason: unknown) => void;

/** Until the returned function is called. */
export function replaceGlobals(onRejection: OnRejection): () => void {
  const undo: (() => void)[] = [];
  const replace: Replace = (object, name, replacement) => {
    const former: unknown = Reflect.get(object, name);
    Reflect.set(object, name, replacement);
    undo.push(() => {
      // whoever has put something else there since then takes care of it himself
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
