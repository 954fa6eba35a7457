/** The components that the views share. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { FullValue } from '../api-types.ts';
import { bytes } from './format.ts';
import { linkTo, replaceRoute, type Params } from './route.ts';
import { useDashboard } from './context.ts';
import type { Health } from './health.ts';

interface CardProps {
  readonly title: string;
  /** Secondary text beside the title. */
  readonly note?: ComponentChildren;
  readonly wide?: 4 | 5 | 6 | 7 | 8 | 12;
  /** Controls at the right end of the title row. */
  readonly tools?: ComponentChildren;
  /** Stretches the card to the height of its row. */
  readonly isEven?: boolean;
  readonly children: ComponentChildren;
}

export function Card({ title, note, wide = 12, tools, isEven = false, children }: CardProps): JSX.Element {
  return (
    <section class={`card c${wide} ${isEven ? 'even' : ''}`} aria-label={title}>
      <header>
        <h2>{title}</h2>
        <span class="soft">{note}</span>
        {tools !== undefined && <div class="tools">{tools}</div>}
      </header>
      {children}
    </section>
  );
}

export function Pill({
  health,
  children,
}: {
  readonly health: Health;
  readonly children: ComponentChildren;
}): JSX.Element {
  return <span class={`pill ${health}`}>{children}</span>;
}

interface PanelProps extends Omit<CardProps, 'isEven'> {
  /** The parameters of the URL that closing the panel removes. */
  readonly closes: readonly string[];
}

/** The details of a selected item. It takes the focus when it opens, and gives it back when it closes. */
export function Panel({ closes, tools, wide = 12, ...card }: PanelProps): JSX.Element {
  const panel = useRef<HTMLDivElement>(null);
  const closed = useDashboard().linkHere(Object.fromEntries(closes.map((name) => [name, ''])) as Params);
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    const element = panel.current;
    element?.focus({ preventScroll: true });
    element?.scrollIntoView({ block: 'start' });
    return () => void (element?.contains(document.activeElement) === true && opener?.focus());
  }, []);
  return (
    <div class={`panel c${wide}`} ref={panel} tabIndex={-1}>
      <Card
        {...card}
        tools={
          <>
            {tools}
            <a class="button" href={closed}>
              Close
            </a>
          </>
        }
      />
    </div>
  );
}

export function Value({ value }: { readonly value: FullValue }): JSX.Element {
  return (
    <>
      <pre class="value" tabIndex={0}>
        {value.fullText}
      </pre>
      <p class="soft">{bytes(value.bytes)} in the store</p>
    </>
  );
}

/** An element loses the focus when a poll moves it within a list. */
export function useKeptFocus(): void {
  const focused = document.activeElement as HTMLElement | null;
  useLayoutEffect(() => {
    if (document.activeElement === document.body && focused?.isConnected === true)
      focused.focus({ preventScroll: true });
  });
}

export function NodeLink({ node }: { readonly node: string }): JSX.Element {
  const { short } = useDashboard();
  return (
    <a class="node" href={linkTo('metrics', { node })} title={node}>
      {short(node)}
    </a>
  );
}

export interface Column<T> {
  readonly title: string;
  readonly cell: (row: T) => ComponentChildren;
  /** CSS classes. `right` aligns numbers, and `wide` hides the column on narrow screens. */
  readonly className?: string;
}

interface TableProps<T> {
  readonly columns: readonly Column<T>[];
  readonly rows: readonly T[];
  readonly keyOf: (row: T) => string;
  readonly chosen?: string | undefined;
  /** On a narrow screen, each row becomes a list of its cells, so that none is off the screen. */
  readonly isStacked?: boolean;
}

export function Table<T>({ columns, rows, keyOf, chosen, isStacked = false }: TableProps<T>): JSX.Element {
  useKeptFocus();
  return (
    <div class="scroll">
      <table class={isStacked ? 'stacked' : ''}>
        <thead>
          <tr>
            {columns.map(({ title, className }) => (
              <th key={title} class={className} scope="col">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)} class={keyOf(row) === chosen ? 'chosen' : ''}>
              {columns.map(({ title, className, cell }) => (
                <td key={title} class={className} data-title={title}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** A field that filters a list. The search term is stored in the URL, but what the user is typing comes first. */
export function Filter({ what }: { readonly what: string }): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  const applied = useRef('');
  const find = useDashboard().chosen['find'] ?? '';
  useLayoutEffect(() => {
    if (input.current !== null && find !== applied.current) input.current.value = applied.current = find;
  }, [find]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const apply = (): void => {
    applied.current = input.current?.value ?? '';
    replaceRoute({ find: applied.current, cursor: '' });
  };
  const onInput = (): void => {
    clearTimeout(timer.current);
    timer.current = setTimeout(apply, 150);
  };
  return <input ref={input} type="search" class="find" onInput={onInput} placeholder={what} aria-label={what} />;
}

/** A shell command that a click copies to the clipboard. */
export function Command({ text }: { readonly text: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  const onClick = async (): Promise<void> => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return (
    <button type="button" class="command" onClick={onClick} title="Copy">
      <code>{text}</code>
      <span class="soft">{isCopied ? 'copied' : 'copy'}</span>
    </button>
  );
}
