/** The singletons view: the node of each singleton, and the leader of each election with its value. */
import type { JSX } from 'preact';
import type { WorkAnswer } from '../../answers.ts';
import { Card, Cut, Do, Empty, Find, Table, Unknown } from '../parts.tsx';
import { useSeen } from '../seen.ts';
import { Holders, sinceText, Token } from './locks.tsx';

export function SingletonsView(): JSX.Element {
  const { work } = useSeen();
  if (work === null) return <Unknown title="Singletons" />;
  return (
    <>
      <Singletons work={work} />
      <Leaders work={work} />
    </>
  );
}

function Singletons({ work: { singletons, nowAtMs } }: { readonly work: WorkAnswer }): JSX.Element {
  const { chosen } = useSeen();
  return (
    <Card
      title="Singletons"
      note={`${singletons.total} running`}
      tools={<Find view="singletons" what="Filter by name" />}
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
            { title: 'Name', look: 'name', cell: ({ name }) => name },
            { title: 'Node', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'Uptime', look: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            { title: 'Standbys', look: 'right wide', cell: ({ waiting }) => waiting || <span class="soft">–</span> },
            {
              title: '',
              look: 'right',
              cell: ({ id }) => (
                <Do
                  action={{ kind: 'move', id }}
                  label="Move"
                  sure="This stops the singleton and starts it on another node."
                />
              ),
            },
          ]}
        />
      )}
      <Cut total={singletons.total} shown={singletons.shown.length} />
    </Card>
  );
}

function Leaders({ work: { leaders, nowAtMs } }: { readonly work: WorkAnswer }): JSX.Element {
  const { chosen } = useSeen();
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
            { title: 'Election', look: 'name', cell: ({ name }) => name },
            { title: 'Leader', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'Leader for', look: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            { title: 'Value', look: 'mono long', cell: ({ value }) => value ?? <span class="soft">–</span> },
            {
              title: 'Fencing token',
              look: 'wide',
              cell: ({ holders }) => <Token token={holders[0]?.token ?? null} />,
            },
            {
              title: 'Other candidates',
              look: 'right wide',
              cell: ({ waiting }) => waiting || <span class="soft">–</span>,
            },
          ]}
        />
      )}
    </Card>
  );
}
