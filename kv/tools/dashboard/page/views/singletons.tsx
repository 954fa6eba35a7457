/** The singletons view: the node of each singleton, and the leader of each election with its value. */
import type { JSX } from 'preact';
import type { CoordinationResponse, ObservedLock } from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { Card, Filter, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { Loaded, NoMatch, WorkPager } from '../states.tsx';
import { Holders, sinceText, Token } from './locks.tsx';

interface WorkProps {
  readonly work: CoordinationResponse;
}

export function SingletonsView(): JSX.Element {
  const { work } = useDashboard();
  return (
    <>
      <Card
        title="Singletons"
        note={work.value && `${work.value.singletons.total} running`}
        tools={<Filter what="Filter by name" />}
      >
        <Loaded polled={work}>
          {(value) => (
            <>
              <Singletons work={value} />
              <WorkPager work={value} total={value.singletons.total} />
            </>
          )}
        </Loaded>
      </Card>
      <Card title="Leaders" note={work.value && `${work.value.leaders.total} elected`}>
        <Loaded polled={work}>
          {(value) => (
            <>
              <Leaders work={value} />
              <WorkPager work={value} total={value.leaders.total} />
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

const others = ({ waiting }: ObservedLock): number | JSX.Element => waiting || <span class="soft">–</span>;

function Singletons({ work: { singletons, nowAtMs } }: WorkProps): JSX.Element {
  if (singletons.shown.length === 0)
    return (
      <NoMatch what="singleton">
        No singleton is running. <code>Paxtor.name('visits', Visits)</code> defines one, which starts on its first call.
      </NoMatch>
    );
  return (
    <Table
      rows={singletons.shown}
      keyOf={({ id }) => id}
      columns={[
        { title: 'Name', className: 'name', cell: ({ name }) => name },
        { title: 'Node', cell: ({ holders }) => <Holders holders={holders} /> },
        { title: 'Uptime', className: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
        { title: 'Standbys', className: 'right wide', cell: others },
        { title: '', className: 'right', cell: (singleton) => <Move singleton={singleton} /> },
      ]}
    />
  );
}

function Move({
  singleton: {
    id,
    name,
    holders: [holder],
  },
}: {
  readonly singleton: ObservedLock;
}): JSX.Element | null {
  const { short } = useDashboard();
  if (holder?.token == null) return null;
  const question = `Stop the singleton ${name} on ${short(holder.node)}, and start it on another node?`;
  return <ActionButton action={{ kind: 'move', id, token: holder.token }} label="Move" question={question} />;
}

function Leaders({ work: { leaders, nowAtMs } }: WorkProps): JSX.Element {
  if (leaders.shown.length === 0)
    return (
      <NoMatch what="election">
        No leader is elected. <code>leader.campaign('scheduler', &#123; url &#125;)</code> enters an election.
      </NoMatch>
    );
  return (
    <Table
      rows={leaders.shown}
      keyOf={({ id }) => id}
      columns={[
        { title: 'Election', className: 'name', cell: ({ name }) => name },
        { title: 'Leader', cell: ({ holders }) => <Holders holders={holders} /> },
        { title: 'Leader for', className: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
        { title: 'Value', className: 'mono long', cell: ({ value }) => value ?? <span class="soft">–</span> },
        { title: 'Fencing token', className: 'wide', cell: ({ holders }) => <Token holder={holders[0]} /> },
        { title: 'Other candidates', className: 'right wide', cell: others },
      ]}
    />
  );
}
