/** Repeats a request while the browser tab is visible. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { get } from './client.ts';

/** Without a value or a problem, the data is loading. With only a problem it has failed, and with both it is stale. */
export interface Polled<T> {
  /** The last response to this path. It is kept while later requests fail. */
  readonly value?: T | undefined;
  /** When the value was true, by the browser's clock. */
  readonly atMs?: number | undefined;
  /** Why the last request has failed, that it is overdue, or that its answer was already old. */
  readonly problem?: string | undefined;
}

const OVERDUE_MS = 4000;
const REFRESH = 'refresh';

/** Repeats all polls at once, because an action has changed something. */
export function refreshAll(): void {
  document.dispatchEvent(new Event(REFRESH));
}

export function usePolled<T>(path: string, everyMs: number, onValue?: (value: T) => void): Polled<T> {
  const [polled, setPolled] = useState<Polled<T> & { readonly path: string }>({ path });
  const callback = useRef(onValue);
  callback.current = onValue;
  useEffect(() => {
    let [timer, latest] = [0, new AbortController()];
    const fail = (problem: string): void => setPolled((old) => ({ ...(old.path === path && old), path, problem }));
    const onOverdue = (): void =>
      setPolled((old) =>
        old.value === undefined ? old : { ...old, problem: old.problem ?? 'The answer is overdue.' },
      );
    const ask = async (): Promise<void> => {
      clearTimeout(timer);
      latest.abort();
      if (document.hidden) return;
      const { signal } = (latest = new AbortController());
      timer = setTimeout(onOverdue, OVERDUE_MS);
      const [result] = await Promise.allSettled([get<T>(path, signal)]);
      if (signal.aborted) return;
      if (result.status === 'rejected') fail((result.reason as Error).message);
      else {
        const { value, ageMs } = result.value;
        callback.current?.(value);
        setPolled({
          path,
          value,
          atMs: Date.now() - ageMs,
          problem: ageMs > OVERDUE_MS ? 'Reading it is slow.' : undefined,
        });
      }
      clearTimeout(timer);
      timer = setTimeout(ask, everyMs);
    };
    const listening = new AbortController();
    for (const name of ['visibilitychange', REFRESH])
      document.addEventListener(name, ask, { signal: listening.signal });
    void ask();
    return () => {
      listening.abort();
      latest.abort();
      clearTimeout(timer);
    };
  }, [path, everyMs]);
  return polled.path === path ? polled : {};
}
