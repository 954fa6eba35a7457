/** How long the command of `quorate lock` gets to end, when `quorate` itself has stood still. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { endWhenLost } from '../../../kv/cli/lock-command.ts';
import { realEnv, type Env } from '../../../runtime/env.ts';

/** The hold had 100 ms left; then the two clocks go on by so much, there is a look, and the loss is told. */
function graceAfter(steadyMs: number, systemMs: number, isHeld = false): number {
  let [isLater, graceMs, look] = [false, Infinity, (): void => undefined];
  const env: Env = {
    ...realEnv,
    now: () => (isLater ? steadyMs : 0),
    systemTime: () => (isLater ? systemMs : 0),
    setTimer: (_ms, fn) => {
      look = fn;
      return { cancel: () => undefined };
    },
  };
  const lost = new AbortController();
  const program = { end: (ms: number) => Promise.resolve(void (graceMs = Math.min(graceMs, ms))) };
  const hold = { signal: lost.signal, remainingMs: () => (isLater && !isHeld ? 0 : 100) };
  endWhenLost(program, hold, { beatMs: 100, fenceMs: 600, stopMs: 380, takeoverMs: 1000 }, env);
  isLater = true;
  look();
  if (!isHeld) lost.abort();
  return graceMs;
}

test('a standstill beyond the end of the hold is taken from the time of the command', () => {
  assert.equal(graceAfter(400, 400), graceAfter(100, 100) - 300);
});

test('after a sleep of the machine it has none', () => {
  assert.equal(graceAfter(50, 5000), 0);
});

test('it goes on if the hold has lasted', () => {
  assert.equal(graceAfter(550, 550, true), Infinity);
});
