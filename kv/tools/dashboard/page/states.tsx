/** The states of data other than complete: loading, failed, stale, empty and truncated. */
import type { ComponentChildren, JSX } from 'preact';
import type { CoordinationResponse, Paged } from '../api-types.ts';
import { useDashboard } from './context.ts';
import { count, moment } from './format.ts';
import type { Polled } from './poll.ts';

interface LoadedProps<T> {
  readonly polled: Polled<T>;
  readonly children: (value: T) => ComponentChildren;
}

/** Shows its children only if there is data, so that a failure never looks like an empty list. */
export function Loaded<T>({ polled: { value, atMs, problem }, children }: LoadedProps<T>): JSX.Element {
  if (value === undefined)
    return problem === undefined ? (
      <p class="loading">Loading …</p>
    ) : (
      <p class="failed" role="alert">
        Cannot load this. {problem}
      </p>
    );
  return (
    <>
      {problem !== undefined && (
        <p class="stale" role="status">
          This data is stale. {problem} <AsOf atMs={atMs} />
        </p>
      )}
      <div class="loaded">{children(value)}</div>
    </>
  );
}

/** Says when a figure that is no longer current was true. */
export function AsOf({ atMs }: { readonly atMs: number | null | undefined }): JSX.Element | null {
  return atMs == null ? null : <span>As of {moment(atMs, Date.now())}.</span>;
}

/** The placeholder for an empty list. */
export function Empty({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <p class="empty">{children}</p>;
}

/** The placeholder for a list that is empty, or has no item that matches the filter. */
export function NoMatch({
  what,
  children,
}: {
  readonly what: string;
  readonly children: ComponentChildren;
}): JSX.Element {
  const { find, cursor } = useDashboard().chosen;
  if (cursor !== undefined) return <Empty>There is no further {what}.</Empty>;
  return <Empty>{find === undefined ? children : `No ${what} matches “${find}”.`}</Empty>;
}

export function Truncated({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <p class="truncated">{children}</p>;
}

interface PagerProps {
  readonly page: Paged<unknown>;
  /** The parameter of the URL that holds the cursor. */
  readonly parameter?: string;
  readonly note?: string;
}

export function Pager({
  page: { next },
  parameter = 'cursor',
  note = 'More may follow.',
}: PagerProps): JSX.Element | null {
  const { chosen, linkHere } = useDashboard();
  const isFirst = chosen[parameter] === undefined;
  if (isFirst && next === null) return null;
  return (
    <Truncated>
      {next === null ? 'This is the last page.' : note}
      {!isFirst && (
        <a class="button" href={linkHere({ [parameter]: '' })}>
          First page
        </a>
      )}
      {next !== null && (
        <a class="button" href={linkHere({ [parameter]: next })}>
          Next page
        </a>
      )}
    </Truncated>
  );
}

/** The pager of a list whose length is known. */
export function WorkPager({
  work: { from, pageSize },
  total,
}: {
  readonly work: CoordinationResponse;
  readonly total: number;
}): JSX.Element {
  const end = from + pageSize;
  return (
    <Pager
      page={{ shown: [], next: end < total ? String(end) : null }}
      note={`Showing ${count(from + 1)} to ${count(end)} of ${count(total)}.`}
    />
  );
}
