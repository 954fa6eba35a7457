/**
 * Shifts the system time of an OS process by `CLOCK_SHIFT_MS`. The fixtures are recorded and opened at fixed dates, so
 * that their TTLs, timers and idempotency keys have the same age in every year. Child processes preload it.
 */
const realNow = Date.now;

Date.now = () => realNow() + Number(process.env['CLOCK_SHIFT_MS'] ?? 0);

/** Sets the clock of this OS process, and of the child processes that it starts afterwards. */
export function setClock(timeMs: number): void {
  process.env['CLOCK_SHIFT_MS'] = String(timeMs - realNow());
}

export const WITH_CLOCK: readonly string[] = ['--import', import.meta.url];
