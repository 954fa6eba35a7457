/**
 * Finding the calling process without being handed its `self`: one AsyncLocalStorage, entered once per process when it
 * starts. Nothing on the path of a message touches it. On Node 20 the first use of it slows every await of the thread;
 * a node or a process started with `implicitSelf: false` never turns it on.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import type { Self } from './self.ts';

const storage = new AsyncLocalStorage<Self>();

export function runAs<T>(self: Self, fn: (self: Self) => T): T {
  return storage.run(self, fn, self);
}

/** The context in which this module was loaded: nobody's request. */
const nobody = new AsyncResource('quorate');

/**
 * Runs `fn` where nothing is seen of what the present code keeps in an AsyncLocalStorage: a process outlives the
 * request that started it, and would keep all of that alive.
 */
export function runOutside(fn: () => void): void {
  nobody.runInAsyncScope(fn);
}

/** For a process that its caller waits for: `fn` finds there what the present code has in an AsyncLocalStorage. */
export function keepContext<T>(fn: (self: Self) => T): (self: Self) => T {
  const caller = new AsyncResource('quorate.run');
  return (self) => {
    const isImplicit = currentSelf() === self;
    return caller.runInAsyncScope(() => (isImplicit ? runAs(self, fn) : fn(self)));
  };
}

/** The process whose code runs now, if it was started with `implicitSelf`. */
export function currentSelf(): Self | undefined {
  return storage.getStore();
}

/** Whether a process's function goes on after it has returned. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function';
}
