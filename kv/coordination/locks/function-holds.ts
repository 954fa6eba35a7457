/** The locks that functions of one thread hold. A request that waits long for one of them may be nested inside it. */
import type { TimerHandle } from '../../../runtime/index.ts';
import { describeValue, type Scheduler } from '../../../runtime/internal.ts';
import { nameInKey, type RegisterKey } from '../../backends/registers.ts';
import { KeyMap } from '../../key-map.ts';
import { log } from '../log-messages.ts';

interface FunctionHold {
  /** The timer of the warning about a waiting request. It stays set after it fires, so each hold warns at most once. */
  timer: TimerHandle | null;
}

const STUCK_MS = 10_000;

const holdsAt: WeakMap<Scheduler, Map<RegisterKey, FunctionHold>> = new WeakMap();

export function hasFunctionHolds(at: Scheduler): boolean {
  return (holdsAt.get(at)?.size ?? 0) > 0;
}

/** Records a hold until the returned function is called. Of several shared holds, only the first is recorded. */
export function noteFunctionHold(at: Scheduler, key: RegisterKey): () => void {
  const holds = holdsAt.get(at) ?? new KeyMap<FunctionHold>();
  if (holds.has(key)) return () => undefined;
  const hold: FunctionHold = { timer: null };
  holdsAt.set(at, holds.set(key, hold));
  return () => {
    hold.timer?.cancel();
    holds.delete(key);
  };
}

/** Logs a warning if the request is still waiting for a hold of this thread after `STUCK_MS`. */
export function warnIfStuck(at: Scheduler, key: RegisterKey, request: Promise<unknown>): void {
  const hold = holdsAt.get(at)?.get(key);
  if (hold?.timer !== null) return;
  const [origin, since] = [new Error('origin'), new Date(at.env.systemTime()).toISOString()];
  const warn = (): void =>
    log(at, { code: 'lock_wait_stuck', key: describeValue(nameInKey(key)), since, callSite: callSiteOf(origin) });
  const timer = (hold.timer = at.env.setTimer(STUCK_MS, warn, true));
  const cancel = (): void => {
    timer.cancel();
    hold.timer = null;
  };
  request.then(cancel, cancel);
}

/** The first stack frame outside of this library, which is the directory `kv` or, in the package, the file `kv.js`. */
function callSiteOf({ stack = '' }: Error): string {
  const frames = stack.split('\n').slice(1);
  const own = /[^\s(]*[\\/]kv(?=[\\/.])/.exec(frames[0] ?? '')?.[0] ?? '/kv/';
  const frame = frames.find((line) => /:\d+:\d+/.test(line) && !line.includes(own)) ?? frames.at(-1) ?? '';
  return frame.trim().replace(/^at /, '');
}
