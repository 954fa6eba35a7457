/** What the page shows comes from here: asked for again and again, while somebody can see it. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Action, ActionAnswer } from '../answers.ts';

export interface Polled<T> {
  /** The last that came, also while nothing comes any more. */
  readonly value: T | null;
  /** Why nothing came the last time. */
  readonly problem: string | null;
}

const ANSWER_MS = 15_000;

/** Null: nothing is asked for. What came for another path stays until the new one has come. */
export function usePolled<T>(path: string | null, everyMs: number, onValue?: (value: T) => void): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({ value: null, problem: null });
  const told = useRef(onValue);
  told.current = onValue;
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
        told.current?.(value);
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

/** Rejects with a message for people. */
export async function get<T>(path: string, signal: AbortSignal): Promise<T> {
  const response = await fetch(`data/${path}`, { signal: AbortSignal.any([signal, AbortSignal.timeout(ANSWER_MS)]) });
  if (!response.ok) throw new Error((await response.text()).trim());
  return (await response.json()) as T;
}

/** Never rejects. */
export async function act(action: Action): Promise<ActionAnswer> {
  try {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch('do', { method: 'POST', headers, body: JSON.stringify(action) });
    if (!response.ok) return { ok: false, text: (await response.text()).trim() };
    return (await response.json()) as ActionAnswer;
  } catch (error) {
    return { ok: false, text: (error as Error).message };
  }
}
