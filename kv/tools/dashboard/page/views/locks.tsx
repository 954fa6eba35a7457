/** The locks view: the holders, fencing tokens and waiters of each lock. */
import type { JSX } from 'preact';
import type { Holder, ObservedLock } from '../../api-types.ts';
import { duration } from '../format.ts';
import { Card, TruncationNote, ActionButton, Empty, Filter, NodeLink, Table, Unavailable } from '../components.tsx';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';

export function LocksView(): JSX.Element {
  const { work, chosen } = useDashboard();
  if (work === null) return <Unavailable title="Locks" />;
  const { locks, waiting, nowAtMs } = work;
  const opened = locks.shown.find(({ id }) => id === chosen['lock']);
  const note = `${locks.total} held, ${waiting} waiting`;
  return (
    <>
      {opened !== undefined && <OneLock lock={opened} nowAtMs={nowAtMs} />}
      <Card title="Locks" note={note} tools={<Filter view="locks" what="Filter by name" />}>
        {locks.total === 0 && (
          <Empty>
            {chosen['find'] === undefined ? (
              <>
                No lock is held. <code>withLock('invoices', fn)</code> acquires one.
              </>
            ) : (
              `No lock matches “${chosen['find']}”.`
            )}
          </Empty>
        )}
        {locks.total > 0 && (
          <Table
            rows={locks.shown}
            keyOf={({ id }) => id}
            chosen={opened?.id}
            columns={[
              { title: 'Name', className: 'name', cell: (lock) => <Name lock={lock} isOpen={lock === opened} /> },
              { title: 'Holder', cell: ({ holders }) => <Holders holders={holders} /> },
              { title: 'Held for', className: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
              {
                title: 'Fencing token',
                className: 'wide',
                cell: ({ holders }) => <Token token={holders[0]?.token ?? null} />,
              },
              {
                title: 'Waiters',
                className: 'right',
                cell: ({ waiting: all }) => (all === 0 ? <span class="soft">–</span> : all),
              },
              { title: '', className: 'right wide', cell: (lock) => <Release lock={lock} /> },
            ]}
          />
        )}
        <TruncationNote total={locks.total} shown={locks.shown.length} />
      </Card>
    </>
  );
}

export function Holders({ holders }: { readonly holders: readonly Holder[] }): JSX.Element {
  const [first, ...more] = holders;
  if (first === undefined) return <span class="soft">being granted</span>;
  return (
    <span title={holders.map(({ process }) => process).join('\n')}>
      <NodeLink node={first.node} />
      {more.length > 0 && <span class="soft"> and {more.length} more</span>}
      {more.length === 0 && first.permits !== 1 && (
        <span class="soft">{first.permits === null ? ' shared' : ` 1 of ${first.permits} permits`}</span>
      )}
    </span>
  );
}

export const sinceText = (holders: readonly Holder[], nowAtMs: number): string => {
  const [first] = holders;
  return first === undefined ? '' : duration(nowAtMs - first.sinceAtMs);
};

export function Token({ token }: { readonly token: number | null }): JSX.Element {
  return <code class="soft">{token}</code>;
}

function Name({ lock, isOpen }: { readonly lock: ObservedLock; readonly isOpen: boolean }): JSX.Element {
  const { chosen } = useDashboard();
  return (
    <a href={linkTo('locks', { ...chosen, lock: isOpen ? '' : lock.id })} aria-expanded={isOpen}>
      {lock.name}
    </a>
  );
}

function Release({ lock: { id, holders } }: { readonly lock: ObservedLock }): JSX.Element | null {
  if (holders.length === 0) return null;
  return (
    <ActionButton action={{ kind: 'release', id }} label="Release" warning="This interrupts the work of the holder." />
  );
}

/** The holders and the queue of the selected lock. */
function OneLock({ lock, nowAtMs }: { readonly lock: ObservedLock; readonly nowAtMs: number }): JSX.Element {
  const held = lock.holders.map((one) => ({ ...one, turn: 'holder' }));
  const rows = [...held, ...lock.waiters.map((one, i) => ({ ...one, turn: `${i + 1}` }))];
  const { chosen } = useDashboard();
  const tools = (
    <>
      <Release lock={lock} />
      <a class="button" href={linkTo('locks', { ...chosen, lock: '' })}>
        Close
      </a>
    </>
  );
  return (
    <Card title={lock.name} note={lock.waiting === 0 ? 'no waiters' : `${lock.waiting} waiting`} tools={tools}>
      <Table
        rows={rows}
        keyOf={({ turn, process, sinceAtMs }) => `${turn} ${process} ${sinceAtMs}`}
        columns={[
          { title: 'Position', className: 'narrow', cell: ({ turn }) => turn },
          { title: 'Node', cell: ({ node }) => <NodeLink node={node} /> },
          { title: 'Process', className: 'wide mono soft', cell: ({ process }) => process },
          { title: 'Fencing token', className: 'mono soft long', cell: ({ token }) => token ?? '' },
          { title: 'Duration', className: 'right', cell: ({ sinceAtMs }) => duration(nowAtMs - sinceAtMs) },
        ]}
      />
    </Card>
  );
}
