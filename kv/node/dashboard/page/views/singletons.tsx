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
    <Card title="Singletons" note={`${singletons.total} run`} tools={<Find view="singletons" what="Find by name" />}>
      {singletons.total === 0 && (
        <Empty>
          {chosen['find'] !== undefined ? (
            `No singleton has “${chosen['find']}” in its name.`
          ) : (
            <>
              None runs. <code>Paxtor.name('visits', Visits)</code> is one; its first use starts it.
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
            { title: 'Runs on', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'For', look: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            { title: 'Stand by', look: 'right wide', cell: ({ waiting }) => waiting || <span class="soft">–</span> },
            {
              title: '',
              look: 'right',
              cell: ({ id }) => (
                <Do action={{ kind: 'move', id }} label="Move" sure="It ends here, and goes on elsewhere" />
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
            'None of that name.'
          ) : (
            <>
              No leader is elected. <code>leader.campaign('scheduler', &#123; url &#125;)</code> waits to be elected.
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
            { title: 'Led by', cell: ({ holders }) => <Holders holders={holders} /> },
            { title: 'For', look: 'right', cell: ({ holders }) => sinceText(holders, nowAtMs) },
            { title: 'Says', look: 'mono long', cell: ({ says }) => says ?? <span class="soft">nothing yet</span> },
            { title: 'Token', look: 'wide', cell: ({ holders }) => <Token token={holders[0]?.token ?? null} /> },
            {
              title: 'Candidates',
              look: 'right wide',
              cell: ({ waiting }) => waiting || <span class="soft">–</span>,
            },
          ]}
        />
      )}
    </Card>
  );
}
