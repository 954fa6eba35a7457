/** The details of one actor: its state, timers, inbox, events and rows, and its repairs. */
import type { ComponentChildren, JSX } from 'preact';
import type { ActorMessage, ActorName, ObservedActor, ObservedRow, Paged } from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { pathOf } from '../client.ts';
import { NodeLink, Panel, Table, Value, type Column } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { until } from '../format.ts';
import { usePolled } from '../poll.ts';
import { Empty, Loaded, Pager, Truncated } from '../states.tsx';

const ACTOR_MS = 1000;
const ROWS_MS = 3000;

interface Address {
  readonly type: string;
  readonly id: string;
}

export function OneActor({ type, id }: Address): JSX.Element {
  const polled = usePolled<ObservedActor>(pathOf('actor', { type, id }), ACTOR_MS);
  const actor = polled.value;
  const title = actor === undefined ? type : `${type}(${JSON.stringify(actor.key)})`;
  return (
    <Panel
      title={title}
      note={actor && <Place node={actor.node} />}
      tools={actor && <Repairs type={type} id={id} title={title} actor={actor} />}
      closes={['actor', 'rows']}
    >
      <Loaded polled={polled}>{(value) => <Details type={type} id={id} actor={value} />}</Loaded>
      <h3>Rows</h3>
      <Rows type={type} id={id} />
    </Panel>
  );
}

export function Place({ node }: { readonly node: string | null }): JSX.Element {
  return node === null ? <span class="soft">not hosted</span> : <NodeLink node={node} />;
}

export function ActorLink({
  type,
  actor: { id, key },
}: {
  readonly type: string;
  readonly actor: ActorName;
}): JSX.Element {
  return <a href={useDashboard().linkHere({ type, actor: id, rows: '' })}>{key || '""'}</a>;
}

export function Cancel({
  type,
  of: { id, key, message, call },
}: {
  readonly type: string;
  readonly of: ActorMessage;
}): JSX.Element {
  return (
    <ActionButton
      action={{ kind: 'discard', type, id, message }}
      label="Cancel"
      question={`Cancel ${call} for ${type} ${key}? It is aborted if it is running, and will never run again.`}
    />
  );
}

export const errorColumn: Column<{ readonly error: string | null }> = {
  title: 'Error',
  className: 'long',
  cell: ({ error }) => error !== null && <span class="bad mono">{error}</span>,
};

function Repairs({
  type,
  id,
  title,
  actor: { state, exists, contentsEtag },
}: Address & { readonly title: string; readonly actor: ObservedActor }): JSX.Element {
  return (
    <>
      {state !== null && (
        <ActionButton
          action={{ kind: 'replace', type, id, etag: state.etag, json: state.json }}
          label="Edit"
          question={`Replace the state of ${title}, unless it changes meanwhile.`}
        />
      )}
      {exists && (
        <ActionButton
          action={{ kind: 'destroy', type, id, etag: contentsEtag }}
          label="Destroy"
          question={`Delete the state, the rows and the timers of ${title}? This cannot be undone.`}
        />
      )}
      <ActionButton
        action={{ kind: 'erase', type, id }}
        label="Erase"
        question={`Delete all that ${title} has stored by now, including its messages, tasks, events and results? This cannot be undone.`}
      />
    </>
  );
}

function Details({
  type,
  id,
  actor: { key, state, timers, inbox, hasMoreInbox, events },
}: Address & { readonly actor: ObservedActor }): JSX.Element {
  const { nowAtMs } = useDashboard().cluster;
  const due = ({ dueAtMs }: { readonly dueAtMs: number | null }): string =>
    dueAtMs === null ? '' : until(dueAtMs, nowAtMs);
  const oldest = events.at(-1)?.number ?? 1;
  return (
    <>
      <h3>State</h3>
      {state === null ? <Empty>No state is stored.</Empty> : <Value value={state} />}
      <Section
        title="Timers"
        rows={timers}
        keyOf={({ name }) => name}
        columns={[
          { title: 'Name', className: 'long', cell: ({ name }) => name },
          { title: 'Method', className: 'mono', cell: ({ method }) => `${method}()` },
          { title: 'Due', cell: due },
          { title: 'Failures', className: 'right', cell: ({ failures }) => failures || '–' },
          errorColumn,
        ]}
      />
      <Section
        title="Inbox"
        rows={inbox}
        keyOf={(message) => message.id}
        columns={[
          { title: 'Message', className: 'mono long', cell: ({ call }) => call },
          { title: 'Status', cell: ({ status }) => status },
          { title: 'Due', cell: due },
          { title: 'Progress', className: 'mono long', cell: ({ progress }) => progress },
          errorColumn,
          {
            title: '',
            className: 'right',
            cell: ({ id: message, call }) => <Cancel type={type} of={{ id, key, message, call }} />,
          },
        ]}
      >
        {hasMoreInbox && <Truncated>Only the first {inbox.length} messages are shown.</Truncated>}
      </Section>
      <Section
        title="Events"
        rows={events}
        keyOf={({ number }) => String(number)}
        columns={[
          { title: 'Number', className: 'narrow', cell: ({ number }) => number },
          { title: 'Event', className: 'mono long', cell: ({ text }) => text },
        ]}
      >
        {oldest > 1 && <Truncated>Only the newest {events.length} events are shown.</Truncated>}
      </Section>
    </>
  );
}

interface SectionProps<T> {
  readonly title: string;
  readonly rows: readonly T[];
  readonly keyOf: (row: T) => string;
  readonly columns: readonly Column<T>[];
  readonly children?: ComponentChildren;
}

function Section<T>({ title, children, ...table }: SectionProps<T>): JSX.Element {
  return (
    <section aria-label={title}>
      <h3>{title}</h3>
      {table.rows.length === 0 ? <Empty>None</Empty> : <Table {...table} isStacked />}
      {children}
    </section>
  );
}

function Rows({ type, id }: Address): JSX.Element {
  const polled = usePolled<Paged<ObservedRow>>(
    pathOf('rows', { type, id, cursor: useDashboard().chosen['rows'] }),
    ROWS_MS,
  );
  const columns: Column<ObservedRow>[] = [
    { title: 'Collection', cell: ({ collection }) => collection },
    { title: 'Key', className: 'mono long', cell: ({ key }) => key },
    { title: 'Value', className: 'mono long', cell: ({ value }) => value },
  ];
  return (
    <Loaded polled={polled}>
      {(page) => (
        <>
          {page.shown.length === 0 ? (
            <Empty>None</Empty>
          ) : (
            <Table rows={page.shown} keyOf={(row) => row.id} columns={columns} />
          )}
          <Pager page={page} parameter="rows" note="More rows follow." />
        </>
      )}
    </Loaded>
  );
}
