/** The current view and its parameters are stored in the URL fragment, like `#locks?find=invoices`, so links work. */
import { useEffect, useState } from 'preact/hooks';

export const VIEWS = [
  ['cluster', 'Cluster'],
  ['store', 'Store'],
  ['locks', 'Locks'],
  ['actors', 'Actors'],
  ['singletons', 'Singletons'],
  ['schedules', 'Schedules'],
  ['supervision', 'Supervision'],
  ['processes', 'Processes'],
  ['metrics', 'Metrics'],
] as const;

export type View = (typeof VIEWS)[number][0];
export type Params = Readonly<Record<string, string>>;

export interface Route {
  readonly view: View;
  readonly chosen: Params;
}

export function linkTo(view: View, chosen: Params = {}): string {
  const filled = Object.entries(chosen).filter(([, value]) => value !== '');
  return filled.length === 0 ? `#${view}` : `#${view}?${new URLSearchParams(filled).toString()}`;
}

export function readRoute(hash: string): Route {
  const [name = '', query = ''] = hash.slice(1).split('?', 2);
  const view = VIEWS.find(([known]) => known === name)?.[0] ?? 'cluster';
  return { view, chosen: Object.fromEntries(new URLSearchParams(query)) };
}

export function useRoute(): Route {
  const [route, setRoute] = useState(() => readRoute(location.hash));
  useEffect(() => {
    const onChange = (): void => setRoute(readRoute(location.hash));
    addEventListener('hashchange', onChange);
    return () => removeEventListener('hashchange', onChange);
  }, []);
  return route;
}

/** Navigates without adding a history entry, so that the Back button does not replay the typing in a search field. */
export function replaceRoute(changes: Params): void {
  const { view, chosen } = readRoute(location.hash);
  history.replaceState(null, '', linkTo(view, { ...chosen, ...changes }));
  dispatchEvent(new HashChangeEvent('hashchange'));
}
