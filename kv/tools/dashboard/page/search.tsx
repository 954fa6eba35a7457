/** The search field in the header. It finds keys, locks, actors, singletons, schedules, processes and nodes by name. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { useDashboard } from './context.ts';
import { searchAll, type Results } from './search-all.ts';

const DEBOUNCE_MS = 200;

export function Search(): JSX.Element {
  const { cluster } = useDashboard();
  const [typed, setTyped] = useState('');
  const [isOpen, setOpen] = useState(false);
  const [answer, setAnswer] = useState<readonly [text: string, Results] | null>(null);
  const place = useRef<HTMLDivElement>(null);
  /** Enter was pressed before the results had arrived. */
  const isEntered = useRef(false);
  const text = typed.trim();
  const results = answer?.[0] === text ? answer[1] : null;
  const close = (): void => (setTyped(''), setAnswer(null), void (isEntered.current = false));
  const openFirst = ({ found: [first] }: Results): void => {
    isEntered.current = false;
    if (first === undefined) return;
    location.hash = first.to;
    close();
  };
  useEffect(() => {
    const ending = new AbortController();
    const search = async (): Promise<void> => {
      const found = await searchAll(text, cluster, ending.signal);
      if (ending.signal.aborted) return;
      setAnswer([text, found]);
      if (isEntered.current) openFirst(found);
    };
    const timer = text === '' ? 0 : setTimeout(search, DEBOUNCE_MS);
    return () => (clearTimeout(timer), ending.abort());
  }, [text]);
  const onKey = (event: KeyboardEvent): void => {
    const stops = [...(place.current?.querySelectorAll<HTMLElement>('input, a') ?? [])];
    const position = stops.indexOf(document.activeElement as HTMLElement);
    if (event.key === 'Escape') {
      close();
      stops[position]?.blur();
    } else if (event.key === 'Enter' && position === 0) {
      isEntered.current = true;
      if (results !== null) openFirst(results);
    } else if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
      event.preventDefault();
      stops[position + (event.key === 'ArrowDown' ? 1 : -1)]?.focus();
    }
  };
  const onLeave = (event: FocusEvent): void =>
    setOpen(place.current?.contains(event.relatedTarget as Node | null) === true);
  return (
    <div class="find-all" ref={place} onKeyDown={onKey} onFocusIn={() => setOpen(true)} onFocusOut={onLeave}>
      <input
        id="find-all"
        type="search"
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        placeholder="Search keys, locks, actors  /"
        aria-label="Search by name"
        autocomplete="off"
      />
      {isOpen && text !== '' && <Found results={results} onChosen={close} />}
    </div>
  );
}

function Found({
  results,
  onChosen,
}: {
  readonly results: Results | null;
  readonly onChosen: () => void;
}): JSX.Element {
  const isEmpty = results !== null && results.found.length + results.problems.length === 0;
  return (
    <ul class="found">
      {results === null && <li class="loading">Searching …</li>}
      {isEmpty && <li class="empty">No matches.</li>}
      {results?.found.map(({ what, name, to }) => (
        <li key={`${what} ${to}`}>
          <a href={to} onClick={onChosen}>
            <span class="soft">{what}</span> {name}
          </a>
        </li>
      ))}
      {results?.problems.map((problem) => (
        <li key={problem} class="failed">
          {problem}
        </li>
      ))}
    </ul>
  );
}
