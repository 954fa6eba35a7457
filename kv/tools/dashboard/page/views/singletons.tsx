/** The singletons view: the node of each singleton, and the leader of each election with its value. */
import type { JSX } from 'preact';
import type { CoordinationResponse } from '../../api-types.ts';
import { Card, TruncationNote, ActionButton, Empty, Filter, Table, Unavailable } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { Holders, sinceText, Token } from './locks.tsx';

export function SingletonsView(): JSX.Element {
  const { work } = useDashboard();
  if (work === null) return <Unavailable title="Singletons" />;
  return (
    <>
      <Singletons work={work} />
      <Leaders work={work} />
    </>
  );
}

function Singletons({ work: { singletons, nowAtMs } }: { readonly work: CoordinationResponse }): JSX.Element {
  const { chosen } = useDashboard();
  return (
    <Card
      title="Singletons"
      note={`${singletons.total} running`}
      tools={<Filter view="singletons" what="Filter by name" />}
    >
      {singletons.total === 0 && (
        <Empty>
          {chosen['find'] !== undefined ? (
            `No singleton matches “${chosen['find']}”.`
          ) : (
            <>
              No singleton is running. <code>Paxtor.name('visits', Visits)</code> defines one, which starts on its first
              call.
            </>
          )}
        </Empty>
      )}
      {singletons.total > 0 && (
        <Table
          rows={singletons.shown}
          keyOf={({ id }) => id}
          columns={[
            { title: 'Name', className: 'name', cell: ({ name }) => name },
            { title: 'Node', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'Uptime', className: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            {
              title: 'Standbys',
              className: 'right wide',
              cell: ({ waiting }) => waiting || <span class="soft">–</span>,
            },
            {
              title: '',
              className: 'right',
              cell: ({ id }) => (
                <ActionButton
                  action={{ kind: 'move', id }}
                  label="Move"
                  warning="This stops the singleton and starts it on another node."
                />
              ),
            },
          ]}
        />
      )}
      <TruncationNote total={singletons.total} shown={singletons.shown.length} />
    </Card>
  );
}

function Leaders({ work: { leaders, nowAtMs } }: { readonly work: CoordinationResponse }): JSX.Element {
  const { chosen } = useDashboard();
  return (
    <Card title="Leaders" note={`${leaders.total} elected`}>
      {leaders.total === 0 && (
        <Empty>
          {chosen['find'] !== undefined ? (
            `No election matches “${chosen['find']}”.`
          ) : (
            <>
              No leader is elected. <code>leader.campaign('scheduler', &#123; url &#125;)</code> enters an election.
            </>
          )}
        </Empty>
      )}
      {leaders.total > 0 && (
        <Table
          rows={leaders.shown}
          keyOf={({ id }) => id}
          columns={[
            { title: 'Election', className: 'name', cell: ({ name }) => name },
            { title: 'Leader', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'Leader for', className: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            { title: 'Value', className: 'mono long', cell: ({ value }) => value ?? <span class="soft">–</span> },
            {
              title: 'Fencing token',
              className: 'wide',
              cell: ({ holders }) => <Token token={holders[0]?.token ?? null} />,
            },
            {
              title: 'Other candidates',
              className: 'right wide',
              cell: ({ waiting }) => waiting || <span class="soft">–</span>,
            },
          ]}
        />
      )}
    </Card>
  );
}
