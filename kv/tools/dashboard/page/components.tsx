/** The components that the views share. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Action } from '../api-types.ts';
import { act } from './poll.ts';
import { linkTo, replaceRoute, type View } from './route.ts';
import { useDashboard, type Health } from './context.ts';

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

/** The placeholder for an empty list. */
export function Empty({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <p class="empty">{children}</p>;
}

/** Replaces a view while its data cannot be read. An empty list would wrongly suggest that there are no items. */
export function Unavailable({ title }: { readonly title: string }): JSX.Element {
  const { workProblem } = useDashboard();
  return <Card title={title}>{workProblem !== null && <p class="bad">{workProblem}</p>}</Card>;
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
}

export function Table<T>({ columns, rows, keyOf, chosen }: TableProps<T>): JSX.Element {
  return (
    <div class="scroll">
      <table>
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
                <td key={title} class={className}>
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

/** A field that filters a list. The search term is stored in the URL. */
export function Filter({ view, what }: { readonly view: View; readonly what: string }): JSX.Element {
  const { chosen } = useDashboard();
  const timer = useRef(0);
  const onInput = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void => {
    clearTimeout(timer.current);
    const find = currentTarget.value;
    timer.current = setTimeout(() => replaceRoute(view, { ...chosen, find }), 150);
  };
  return (
    <input
      type="search"
      class="find"
      value={chosen['find'] ?? ''}
      onInput={onInput}
      placeholder={what}
      aria-label={what}
    />
  );
}

interface ActionButtonProps {
  readonly action: Action;
  readonly label: string;
  /** A warning about the consequences. If it is set, the action needs a second click. */
  readonly warning?: string;
}

/** A button that runs an action and then shows its result. It is hidden on a read-only dashboard. */
export function ActionButton({ action, label, warning }: ActionButtonProps): JSX.Element | null {
  const { cluster } = useDashboard();
  const [phase, setPhase] = useState<'idle' | 'sure' | 'busy'>('idle');
  const [result, setResult] = useState<{ readonly ok: boolean; readonly text: string } | null>(null);
  useEffect(() => {
    if (phase !== 'sure' && result === null) return undefined;
    const timer = setTimeout(() => (setPhase('idle'), setResult(null)), 5000);
    return () => clearTimeout(timer);
  }, [phase, result]);
  if (!cluster.mayAct) return null;
  const onClick = async (): Promise<void> => {
    if (warning !== undefined && phase === 'idle') return setPhase('sure');
    setPhase('busy');
    setResult(await act(action));
    setPhase('idle');
  };
  if (result !== null)
    return (
      <span role="status" class={result.ok ? 'soft' : 'bad'}>
        {result.text}
      </span>
    );
  return (
    <button
      type="button"
      class={phase === 'sure' ? 'sure' : ''}
      disabled={phase === 'busy'}
      onClick={onClick}
      title={warning}
    >
      {phase === 'sure' ? `Confirm ${label.toLowerCase()}` : phase === 'busy' ? 'Working …' : label}
    </button>
  );
}

/** A shell command that a click copies to the clipboard. */
export function Command({ text }: { readonly text: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  const onClick = async (): Promise<void> => {
    await navigator.clipboard.writeText(text).catch(() => undefined);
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

/** A note below a truncated list. */
export function TruncationNote({
  total,
  shown,
}: {
  readonly total: number;
  readonly shown: number;
}): JSX.Element | null {
  if (shown >= total) return null;
  return (
    <p class="soft cut">
      Showing {shown} of {total.toLocaleString('en-US')}. Use the filter to find the others.
    </p>
  );
}
