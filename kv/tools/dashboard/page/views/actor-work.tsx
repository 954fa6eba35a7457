/** The background work of one actor type: what is failing, parked or running, and the backlogs of its groups. */
import type { JSX } from 'preact';
import type {
  ActorMessage,
  Listed,
  ObservedFailing,
  ObservedGroup,
  ObservedParked,
  ObservedTask,
  Paged,
  TasksResponse,
} from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { pathOf } from '../client.ts';
import { Card, NodeLink, Pill, Table, type Column } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { count, duration, until } from '../format.ts';
import { plural } from '../health.ts';
import { usePolled } from '../poll.ts';
import { Empty, Loaded, Pager, Truncated } from '../states.tsx';
import { ActorLink, Cancel, errorColumn } from './actor.tsx';

const WORK_MS = 2000;

interface TypeProps {
  readonly type: string;
}

function Messages<T extends ActorMessage>({
  type,
  rows,
  columns,
}: TypeProps & { readonly rows: readonly T[]; readonly columns: readonly Column<T>[] }): JSX.Element {
  if (rows.length === 0) return <Empty>None</Empty>;
  return (
    <Table
      rows={rows}
      keyOf={({ id, message }) => `${id} ${message}`}
      isStacked
      columns={[
        { title: 'Actor', className: 'name', cell: (actor) => <ActorLink type={type} actor={actor} /> },
        { title: 'Message', className: 'mono long', cell: ({ call }) => call },
        ...columns,
      ]}
    />
  );
}

export function Failing({ type }: TypeProps): JSX.Element {
  const { chosen, cluster } = useDashboard();
  const polled = usePolled<Paged<ObservedFailing>>(pathOf('failing', { type, cursor: chosen['failing'] }), WORK_MS);
  const columns: Column<ObservedFailing>[] = [
    errorColumn,
    {
      title: 'Next attempt',
      cell: ({ retryAtMs, attempts }) => `${until(retryAtMs, cluster.nowAtMs)}, after ${plural(attempts, 'failure')}`,
    },
    {
      title: '',
      className: 'right',
      cell: (one) => <Cancel type={type} of={one} />,
    },
  ];
  return (
    <Card title="Failing messages and timers" note={`of ${type}`}>
      <Loaded polled={polled}>
        {(page) => (
          <>
            <Messages type={type} rows={page.shown} columns={columns} />
            <Pager page={page} parameter="failing" note="More are failing." />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Parked({ type }: TypeProps): JSX.Element {
  const { chosen, cluster } = useDashboard();
  const polled = usePolled<Paged<ObservedParked>>(pathOf('parked', { type, cursor: chosen['parked'] }), WORK_MS);
  const actions = ({ id, key, message, call }: ObservedParked): JSX.Element => (
    <div class="tools">
      <ActionButton
        action={{ kind: 'retry', type, id, message }}
        label="Retry"
        question={`Deliver ${call} to ${type} ${key} again?`}
      />
      <ActionButton
        action={{ kind: 'discard', type, id, message }}
        label="Discard"
        question={`Discard ${call} for ${type} ${key}? It will never run.`}
      />
    </div>
  );
  const parked = ({ parkedAtMs, attempts, isBlocking }: ObservedParked): JSX.Element => (
    <>
      {duration(cluster.nowAtMs - parkedAtMs)} ago, after {plural(attempts, 'attempt')}
      {isBlocking && <div class="bad">Later messages wait.</div>}
    </>
  );
  const columns: Column<ObservedParked>[] = [
    errorColumn,
    { title: 'Parked', className: 'long', cell: parked },
    { title: '', className: 'right', cell: actions },
  ];
  return (
    <Card title="Parked messages" note={`of ${type}`}>
      <Loaded polled={polled}>
        {(page) => (
          <>
            <Messages type={type} rows={page.shown} columns={columns} />
            <Pager page={page} parameter="parked" note="More messages are parked." />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Tasks({ type }: TypeProps): JSX.Element {
  const { cluster, short } = useDashboard();
  const polled = usePolled<TasksResponse>(pathOf('tasks', { type }), WORK_MS);
  const running = ({ node, startedAtMs, attempt }: ObservedTask): JSX.Element => (
    <>
      on <NodeLink node={node} /> for {duration(cluster.nowAtMs - startedAtMs)}
      {attempt > 1 && `, attempt ${attempt}`}
    </>
  );
  const columns: Column<ObservedTask>[] = [
    { title: 'Progress', className: 'mono long', cell: ({ progress }) => progress },
    { title: 'Running', className: 'long', cell: running },
    { title: '', className: 'right', cell: (one) => <Cancel type={type} of={one} /> },
  ];
  return (
    <Card title="Running tasks" note={`of ${type}`}>
      <Loaded polled={polled}>
        {({ shown, total, unresponsive }) => (
          <>
            {unresponsive.length > 0 && (
              <p class="stale">The tasks on {unresponsive.map(short).join(', ')} are unknown.</p>
            )}
            <Messages type={type} rows={shown} columns={columns} />
            {total > shown.length && <Truncated>These have run longest of {count(total)} tasks.</Truncated>}
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Groups({ type }: TypeProps): JSX.Element {
  const polled = usePolled<Listed<ObservedGroup>>(pathOf('groups', { type }), WORK_MS);
  const columns: Column<ObservedGroup>[] = [
    { title: 'Group', className: 'name', cell: ({ group }) => group || <span class="soft">no group</span> },
    { title: 'Messages', className: 'right', cell: ({ messages }) => count(messages) },
    { title: 'Tasks', className: 'right', cell: ({ tasks }) => count(tasks) },
    {
      title: 'Throttled by',
      cell: ({ throttledBy }) => throttledBy !== null && <Pill health="warning">{throttledBy}</Pill>,
    },
  ];
  return (
    <Card title="Backlogs by group" note={`of ${type}`} wide={7}>
      <Loaded polled={polled}>
        {({ shown, total }) => (
          <>
            {total === 0 ? (
              <Empty>No group has a backlog.</Empty>
            ) : (
              <Table rows={shown} keyOf={({ group }) => group} columns={columns} isStacked />
            )}
            {total > shown.length && <Truncated>These are the largest of {count(total)} groups.</Truncated>}
          </>
        )}
      </Loaded>
    </Card>
  );
}
