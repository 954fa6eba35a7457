/** The client of the JSON API. It polls only while the browser tab is visible. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Action, ActionResponse } from '../api-types.ts';

export interface Polled<T> {
  /** The last successful response. It is kept while later requests fail. */
  readonly value: T | null;
  /** The error of the last request, or null if it succeeded. */
  readonly problem: string | null;
}

const TIMEOUT_MS = 15_000;

/** Polls `path` unless it is null. After the path changes, the old value remains until the first new response. */
export function usePolled<T>(path: string | null, everyMs: number, onValue?: (value: T) => void): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({ value: null, problem: null });
  const callback = useRef(onValue);
  callback.current = onValue;
  useEffect(() => {
    if (path === null) return undefined;
    const ending = new AbortController();
    let timer = 0;
    const ask = async (): Promise<void> => {
      clearTimeout(timer);
      if (document.hidden) return;
      try {
        const value = await get<T>(path, ending.signal);
        if (ending.signal.aborted) return;
        callback.current?.(value);
        setPolled({ value, problem: null });
      } catch (error) {
        if (ending.signal.aborted) return;
        setPolled(({ value }) => ({ value, problem: (error as Error).message }));
      }
      clearTimeout(timer);
      timer = setTimeout(ask, everyMs);
    };
    const onVisible = (): void => void (document.hidden || ask());
    document.addEventListener('visibilitychange', onVisible);
    void ask();
    return () => {
      ending.abort();
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', onVisible);
    };
  }, [path, everyMs]);
  return polled;
}

/** Fetches JSON from the API. Rejects with an error whose message can be displayed. */
export async function get<T>(path: string, signal: AbortSignal): Promise<T> {
  const response = await fetch(`data/${path}`, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) });
  if (!response.ok) throw new Error((await response.text()).trim());
  return (await response.json()) as T;
}

/** Runs an action. A failure is returned as a result instead of a rejection. */
export async function act(action: Action): Promise<ActionResponse> {
  try {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch('do', { method: 'POST', headers, body: JSON.stringify(action) });
    if (!response.ok) return { ok: false, text: (await response.text()).trim() };
    return (await response.json()) as ActionResponse;
  } catch (error) {
    return { ok: false, text: (error as Error).message };
  }
}
