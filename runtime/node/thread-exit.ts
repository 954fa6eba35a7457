/** A worker thread that exits must not depend on the program's listeners for that, nor on their order. */
import { logLine, stderrLogger, writeLog } from '../log.ts';
import { RUNTIME_LOG } from '../log-messages.ts';
import { describeValue } from '../term/describe-value.ts';

type Emit = (event: string, ...args: unknown[]) => boolean;

const duties: (() => void)[] = [];
const guards: WeakSet<Emit> = new WeakSet();

/** For this thread, from now on: a listener that throws would leave it half ended, with timers but without I/O. */
export function guardExit(): void {
  let { emit } = process as { emit: Emit };
  if (guards.has(emit)) return;
  emit = guarded(emit);
  // signal-exit puts one there that calls whichever it found when it was loaded
  Object.defineProperty(process, 'emit', {
    configurable: true,
    get: () => emit,
    set(other: Emit) {
      emit = guards.has(other) ? other : guarded(other);
    },
  });
}

function guarded(emit: Emit): Emit {
  const guard: Emit = (event, ...args) => {
    if (event !== 'exit') return emit.call(process, event, ...args);
    for (const duty of duties) duty();
    try {
      return emit.call(process, event, ...args);
    } catch (error) {
      writeLog(
        stderrLogger(),
        logLine(RUNTIME_LOG, '', { code: 'exit_listener_failed', detail: describeValue(error) }),
      );
      return true; // the exit is the cause of the end
    } finally {
      for (const duty of duties) duty();
    }
  };
  guards.add(guard);
  return guard;
}

/** Before the listeners, as one may hang, and again after them, as they may have sent something. */
export function aroundExit(duty: () => void): void {
  duties.push(duty);
}
