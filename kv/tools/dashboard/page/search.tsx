/** The search field in the header. It finds keys, locks, actors, singletons, schedules, processes and nodes by name. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ActorsResponse, KeysResponse, ProcessesResponse, CoordinationResponse } from '../api-types.ts';
import { get } from './poll.ts';
import { linkTo, type View } from './route.ts';
import { useDashboard } from './context.ts';

interface Found {
  readonly what: string;
  readonly name: string;
  readonly to: string;
}

const EACH_MAX = 5;
const DEBOUNCE_MS = 200;

export function Search(): JSX.Element {
  const { cluster } = useDashboard();
  const [text, setText] = useState('');
  const [found, setFound] = useState<readonly Found[] | null>(null);
  const place = useRef<HTMLDivElement>(null);
  const nodes = useRef(cluster.nodes);
  nodes.current = cluster.nodes;
  useEffect(() => {
    if (text === '') return setFound(null);
    const ending = new AbortController();
    const timer = setTimeout(async () => {
      const named = nodes.current.filter(({ node }) => node.includes(text)).slice(0, EACH_MAX);
      const nodeResults = named.map(({ node }) => ({ what: 'node', name: node, to: linkTo('metrics', { node }) }));
      const others = await searchAll(text, ending.signal);
      if (!ending.signal.aborted) setFound([...nodeResults, ...others]);
    }, DEBOUNCE_MS);
    return () => (clearTimeout(timer), ending.abort());
  }, [text]);
  const close = (): void => setText('');
  const onKey = (event: KeyboardEvent): void => {
    if (event.key === 'Escape') {
      close();
      (document.activeElement as HTMLElement | null)?.blur();
    }
    const links = [...(place.current?.querySelectorAll<HTMLElement>('input, a') ?? [])];
    const step = event.key === 'ArrowDown' ? 1 : event.key === 'ArrowUp' ? -1 : 0;
    if (step === 0) return;
    event.preventDefault();
    links[links.indexOf(document.activeElement as HTMLElement) + step]?.focus();
  };
  const onLeave = (event: FocusEvent): void => {
    if (place.current?.contains(event.relatedTarget as Node | null) !== true) close();
  };
  return (
    <div class="find-all" ref={place} onKeyDown={onKey} onFocusOut={onLeave}>
      <input
        id="find-all"
        type="search"
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
        placeholder="Search keys, locks, processes  /"
        aria-label="Search by name"
        autocomplete="off"
      />
      {found !== null && text !== '' && (
        <ul class="found">
          {found.length === 0 && <li class="soft">No matches.</li>}
          {found.map(({ what, name, to }) => (
            <li key={to}>
              <a href={to} onClick={close}>
                <span class="soft">{what}</span> {name}
              </a>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}

async function searchAll(text: string, signal: AbortSignal): Promise<readonly Found[]> {
  const find = new URLSearchParams({ find: text }).toString();
  const ask = <T,>(path: string): Promise<T | null> => get<T>(`${path}?${find}`, signal).catch(() => null);
  const [work, actors, keys, processes] = await Promise.all([
    ask<CoordinationResponse>('work'),
    ask<ActorsResponse>('actors'),
    ask<KeysResponse>('keys'),
    ask<ProcessesResponse>('processes'),
  ]);
  const named = (what: string, view: View, all: readonly { readonly name: string }[] = []): Found[] =>
    all.slice(0, EACH_MAX).map(({ name }) => ({ what, name, to: linkTo(view, { find: name }) }));
  return [
    ...named('lock', 'locks', work?.locks.shown),
    ...(actors?.shown ?? [])
      .slice(0, EACH_MAX)
      .map(({ type, key }) => ({ what: type, name: key, to: linkTo('actors', { type, key }) })),
    ...named('singleton', 'singletons', work?.singletons.shown),
    ...named('leader', 'singletons', work?.leaders.shown),
    ...named('schedule', 'schedules', work?.schedules.shown),
    ...(keys?.shown ?? [])
      .slice(0, EACH_MAX)
      .map(({ id, name }) => ({ what: 'key', name, to: linkTo('store', { key: id }) })),
    ...(processes?.shown ?? []).slice(0, EACH_MAX).map(({ node, id, name, runs }) => ({
      what: 'process',
      name: name ?? runs,
      to: linkTo('processes', { node, process: id }),
    })),
  ];
}
