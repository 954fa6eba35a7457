/** What views are made of. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Action } from '../answers.ts';
import { act } from './poll.ts';
import { linkTo, replaceRoute, type View } from './route.ts';
import { useSeen, type Health } from './seen.ts';

interface CardProps {
  readonly title: string;
  /** Said beside the title, in a soft voice. */
  readonly note?: ComponentChildren;
  readonly wide?: 4 | 5 | 6 | 7 | 8 | 12;
  /** At the right end of the title. */
  readonly tools?: ComponentChildren;
  /** As high as its neighbour. */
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

/** A place where nothing is, and how something would get there. */
export function Empty({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <p class="empty">{children}</p>;
}

/** In the place of a view of what is agreed on, while that is not known: which is not the same as none. */
export function Unknown({ title }: { readonly title: string }): JSX.Element {
  const { workProblem } = useSeen();
  return <Card title={title}>{workProblem !== null && <p class="bad">{workProblem}</p>}</Card>;
}

export function NodeLink({ node }: { readonly node: string }): JSX.Element {
  const { short } = useSeen();
  return (
    <a class="node" href={linkTo('wire', { node })} title={node}>
      {short(node)}
    </a>
  );
}

export interface Column<T> {
  readonly title: string;
  readonly cell: (row: T) => ComponentChildren;
  /** `right`: numbers. `wide`: only where there is room. */
  readonly look?: string;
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
            {columns.map(({ title, look }) => (
              <th key={title} class={look} scope="col">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)} class={keyOf(row) === chosen ? 'chosen' : ''}>
              {columns.map(({ title, look, cell }) => (
                <td key={title} class={look}>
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

/** Narrows a list; what is typed is part of the address. */
export function Find({ view, what }: { readonly view: View; readonly what: string }): JSX.Element {
  const { chosen } = useSeen();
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

interface DoProps {
  readonly action: Action;
  readonly label: string;
  /** What it may cost, asked before it is done. */
  readonly sure?: string;
}

/** Does something after a second press, and says what became of it. */
export function Do({ action, label, sure }: DoProps): JSX.Element | null {
  const { cluster } = useSeen();
  const [phase, setPhase] = useState<'idle' | 'sure' | 'busy'>('idle');
  const [said, setSaid] = useState<{ readonly ok: boolean; readonly text: string } | null>(null);
  useEffect(() => {
    if (phase !== 'sure' && said === null) return undefined;
    const timer = setTimeout(() => (setPhase('idle'), setSaid(null)), 5000);
    return () => clearTimeout(timer);
  }, [phase, said]);
  if (!cluster.mayAct) return null;
  const onClick = async (): Promise<void> => {
    if (sure !== undefined && phase === 'idle') return setPhase('sure');
    setPhase('busy');
    setSaid(await act(action));
    setPhase('idle');
  };
  if (said !== null)
    return (
      <span role="status" class={said.ok ? 'soft' : 'bad'}>
        {said.text}
      </span>
    );
  return (
    <button
      type="button"
      class={phase === 'sure' ? 'sure' : ''}
      disabled={phase === 'busy'}
      onClick={onClick}
      title={sure}
    >
      {phase === 'sure' ? `${label}: sure?` : phase === 'busy' ? 'wait …' : label}
    </button>
  );
}

/** A command, to be taken along with one press. */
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

/** Says how much of a list is shown. */
export function Cut({ total, shown }: { readonly total: number; readonly shown: number }): JSX.Element | null {
  if (shown >= total) return null;
  return (
    <p class="soft cut">
      {shown} of {total.toLocaleString('en-US')} are shown. Type a part of a name to find the others.
    </p>
  );
}
