/** The locks view: the holders, fencing tokens and waiters of each lock. */
import type { JSX } from 'preact';
import type { CoordinationResponse, Holder, ObservedLock } from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { pathOf } from '../client.ts';
import { Card, Filter, NodeLink, Panel, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { clock, count, duration } from '../format.ts';
import { usePolled } from '../poll.ts';
import { Empty, Loaded, NoMatch, Truncated, WorkPager } from '../states.tsx';

const LOCK_MS = 1500;
/** A node keeps further waiters to itself. */
const QUEUED_MAX = 200;

export function LocksView(): JSX.Element {
  const { work, chosen } = useDashboard();
  const { lock } = chosen;
  const note = work.value && `${count(work.value.locks.total)} held, ${count(work.value.waiting)} waiting`;
  return (
    <>
      {lock !== undefined && <OneLock key={lock} id={lock} />}
      <Card title="Locks" note={note} tools={<Filter what="Filter by name" />}>
        <Loaded polled={work}>{(value) => <Locks work={value} />}</Loaded>
      </Card>
    </>
  );
}

function Locks({ work }: { readonly work: CoordinationResponse }): JSX.Element {
  const { chosen, linkHere } = useDashboard();
  const { locks, nowAtMs } = work;
  return (
    <>
      {locks.shown.length === 0 ? (
        <NoMatch what="lock">
          No lock is held. <code>withLock('invoices', fn)</code> acquires one.
        </NoMatch>
      ) : (
        <Table
          rows={locks.shown}
          keyOf={({ id }) => id}
          chosen={chosen['lock']}
          columns={[
            { title: 'Name', className: 'name', cell: ({ id, name }) => <a href={linkHere({ lock: id })}>{name}</a> },
            { title: 'Holder', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'Held for', className: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            { title: 'Fencing token', className: 'wide', cell: ({ holders }) => <Token holder={holders[0]} /> },
            { title: 'Waiters', className: 'right', cell: ({ waiting }) => waiting || <span class="soft">–</span> },
            { title: '', className: 'right wide', cell: (lock) => <Release lock={lock} /> },
          ]}
        />
      )}
      <WorkPager work={work} total={locks.total} />
    </>
  );
}

export function Holders({ holders }: { readonly holders: readonly Holder[] }): JSX.Element {
  const [first, ...more] = holders;
  if (first === undefined) return <span class="soft">being granted</span>;
  if (first.isRevocation) return <span class="soft">revoked by an operator</span>;
  return (
    <span>
      <NodeLink node={first.node} />
      {more.length > 0 && <span class="soft"> and {more.length} more</span>}
      {more.length === 0 && first.permits !== 1 && (
        <span class="soft">{first.permits === null ? ' shared' : ` 1 of ${first.permits} permits`}</span>
      )}
    </span>
  );
}

export const sinceText = ([first]: readonly Holder[], nowAtMs: number): string =>
  first === undefined ? '' : duration(nowAtMs - first.sinceAtMs);

export function Token({ holder }: { readonly holder: Holder | undefined }): JSX.Element {
  return <code class="soft">{holder?.isRevocation === false && holder.token}</code>;
}

function Release({ lock: { id, name, holders } }: { readonly lock: ObservedLock }): JSX.Element | null {
  const { short } = useDashboard();
  if (holders[0]?.isRevocation !== false) return null;
  const seen = holders.map(({ node, token }) => `${short(node)} (token ${token})`).join(', ');
  return (
    <ActionButton
      action={{ kind: 'release', id, tokens: holders.flatMap(({ token }) => token ?? []) }}
      label="Release"
      question={`Take the lock ${name} away from ${seen}? This interrupts the work under it.`}
    />
  );
}

/** The holders and the whole queue of the selected lock. */
function OneLock({ id }: { readonly id: string }): JSX.Element {
  const polled = usePolled<ObservedLock>(pathOf('lock', { id }), LOCK_MS);
  const lock = polled.value;
  return (
    <Panel
      title={lock?.name ?? 'Lock'}
      note={lock && `${count(lock.waiting)} waiting`}
      tools={lock && <Release lock={lock} />}
      closes={['lock']}
    >
      <Loaded polled={polled}>{(value) => <Queue lock={value} />}</Loaded>
    </Panel>
  );
}

function Queue({ lock: { holders, waiters } }: { readonly lock: ObservedLock }): JSX.Element {
  const { nowAtMs } = useDashboard().cluster;
  const rows = [
    ...holders.map((one) => ({ ...one, turn: one.isRevocation ? 'revoked' : 'holder' })),
    ...waiters.map((one, i) => ({ ...one, turn: `${i + 1}` })),
  ];
  if (rows.length === 0) return <Empty>This lock is free.</Empty>;
  return (
    <>
      <Table
        rows={rows}
        keyOf={({ node, request }) => `${node} ${request}`}
        columns={[
          { title: 'Position', className: 'narrow', cell: ({ turn }) => turn },
          { title: 'Node', cell: ({ node, isRevocation }) => !isRevocation && <NodeLink node={node} /> },
          {
            title: 'Request',
            className: 'mono',
            cell: ({ request, process }) => <span title={process}>#{request}</span>,
          },
          { title: 'Fencing token', className: 'wide', cell: (one) => <Token holder={one} /> },
          { title: 'Since', className: 'wide', cell: ({ sinceAtMs }) => clock(sinceAtMs) },
          { title: 'Duration', className: 'right', cell: ({ sinceAtMs }) => duration(nowAtMs - sinceAtMs) },
        ]}
      />
      {waiters.length >= QUEUED_MAX && <Truncated>Another node shows only its first {QUEUED_MAX} waiters.</Truncated>}
    </>
  );
}
