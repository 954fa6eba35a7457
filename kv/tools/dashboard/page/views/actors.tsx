/** The actors view: all types, and the background work and the actors of one type. */
import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import type { ListedActor, Paged } from '../../api-types.ts';
import { pathOf } from '../client.ts';
import { Card, Filter, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { hasFailures } from '../health.ts';
import { usePolled } from '../poll.ts';
import { Loaded, NoMatch, Pager } from '../states.tsx';
import { Pause, Shards, Types } from './actor-types.tsx';
import { Failing, Groups, Parked, Tasks } from './actor-work.tsx';
import { ActorLink, OneActor, Place } from './actor.tsx';

const ACTORS_MS = 3000;

export function ActorsView(): JSX.Element {
  const { chosen, actorTypes } = useDashboard();
  const types = actorTypes.value ?? [];
  // The view must not switch to another type while the operator is reading it.
  const initial = useRef<string | undefined>(undefined);
  const { type = (initial.current ??= (types.find(hasFailures) ?? types[0])?.type), actor } = chosen;
  const status = types.find((one) => one.type === type);
  return (
    <>
      {type !== undefined && actor !== undefined && <OneActor key={`${type} ${actor}`} type={type} id={actor} />}
      <Card title="Actor types" tools={status && <Pause type={status} />}>
        <Loaded polled={actorTypes}>{(all) => <Types types={all} chosen={type} />}</Loaded>
      </Card>
      {status !== undefined && (
        <>
          {status.failing.count > 0 && <Failing type={status.type} />}
          {status.parked.count > 0 && <Parked type={status.type} />}
          {status.tasks > 0 && <Tasks type={status.type} />}
          <Groups type={status.type} />
          <Shards status={status} />
        </>
      )}
      {type !== undefined && <Actors type={type} />}
    </>
  );
}

function Actors({ type }: { readonly type: string }): JSX.Element {
  const { find, cursor, actor } = useDashboard().chosen;
  const polled = usePolled<Paged<ListedActor>>(pathOf('actors', { type, find, cursor }), ACTORS_MS);
  return (
    <Card title="Actors" note={`of ${type}`} tools={<Filter what="Filter by key" />}>
      <Loaded polled={polled}>
        {(page) => (
          <>
            {page.shown.length === 0 && page.next === null && (
              <NoMatch what="actor">No actor of this type has a state, a timer or a message.</NoMatch>
            )}
            {page.shown.length > 0 && (
              <Table
                rows={page.shown}
                keyOf={({ id }) => id}
                chosen={actor}
                columns={[
                  { title: 'Key', className: 'name', cell: (one) => <ActorLink type={type} actor={one} /> },
                  { title: 'Host', cell: ({ node }) => <Place node={node} /> },
                  {
                    title: 'State',
                    className: 'mono long wide',
                    cell: ({ state }) => state ?? <span class="soft">initial</span>,
                  },
                  {
                    title: 'Messages',
                    className: 'right',
                    cell: ({ messages }) => messages || <span class="soft">–</span>,
                  },
                  {
                    title: 'Timers',
                    className: 'right wide',
                    cell: ({ timers }) => timers || <span class="soft">–</span>,
                  },
                ]}
              />
            )}
            <Pager
              page={page}
              note={find === undefined ? 'More actors follow.' : 'Not all actors have been searched yet.'}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}
