/** A worker thread that exits must not depend on the program's listeners for that, nor on their order. */
import { realEnv } from '../env.ts';

const duties: (() => void)[] = [];
let isGuarded = false;

/** For this thread, from now on: a listener that throws would leave it half ended, with timers but without I/O. */
export function guardExit(): void {
  if (isGuarded) return;
  isGuarded = true;
  const emitter = process as { emit: (event: string, ...args: unknown[]) => boolean };
  const { emit } = emitter;
  emitter.emit = (event, ...args) => {
    if (event !== 'exit') return emit.call(process, event, ...args);
    doDuties();
    try {
      return emit.call(process, event, ...args);
    } catch {
      return true; // the exit is the cause of the end
    } finally {
      doDuties();
    }
  };
  // signal-exit, when it was loaded first, goes round the above; the second exit calls no listener
  process.prependListener('exit', (code) => {
    realEnv.defer(() => process.exit(code));
    doDuties();
  });
}

/** Before the listeners, as one may hang, and again after them, as they may have sent something. */
export function aroundExit(duty: () => void): void {
  duties.push(duty);
}

function doDuties(): void {
  for (const duty of duties) duty();
}
