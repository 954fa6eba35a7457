/**
 * Tracks the current process in an AsyncLocalStorage, so that code can find it without being passed `self`. The storage
 * is entered once, when a process starts, and message delivery never uses it.
 *
 * On Node.js 20, the first use of AsyncLocalStorage slows down every await on the thread. A node or a process that is
 * started with `implicitSelf: false` does not use it.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import type { Self } from './self.ts';

const storage = new AsyncLocalStorage<Self>();

export function runAs<T>(self: Self, fn: (self: Self) => T): T {
  return storage.run(self, fn, self);
}

/** The async context in which this module was loaded. It belongs to no request. */
const rootContext = new AsyncResource('quorate');

/**
 * Runs `fn` without the caller's AsyncLocalStorage values. A process outlives the request that started it, and would
 * otherwise keep those values from being garbage collected.
 */
export function runOutside(fn: () => void): void {
  rootContext.runInAsyncScope(fn);
}

/** Wraps a process function so that it sees the caller's AsyncLocalStorage values. Use it when the caller awaits it. */
export function keepContext<T>(fn: (self: Self) => T): (self: Self) => T {
  const caller = new AsyncResource('quorate.run');
  return (self) => {
    const isImplicit = currentSelf() === self;
    return caller.runInAsyncScope(() => (isImplicit ? runAs(self, fn) : fn(self)));
  };
}

/** Returns the current process, or undefined outside a process and in a process with `implicitSelf: false`. */
export function currentSelf(): Self | undefined {
  return storage.getStore();
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function';
}
